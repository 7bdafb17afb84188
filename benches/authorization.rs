//! Checks whether a client may write to a topic, with 10,000 ACLs of several kinds.

use arc_swap::ArcSwap;
use criterion::{Criterion, criterion_group, criterion_main};
use klamm::internal::config::AuthorizerConfig;
use klamm::internal::metadata::AccessControlEntryRecord;
use klamm::internal::metadata::{Acl, ClusterImage, Operation, PatternType, Permission, ResourceType};
use klamm::internal::security::{Authorizer, Principal, Resource};
use klamm::internal::types::{ClusterId, TimestampMs, TopicId};
use std::hint::black_box;
use std::sync::Arc;

const ACLS: usize = 10_000;

/// An authorizer with 10,000 ACLs. `shape` returns the topic, pattern type and principal of each.
fn authorizer(shape: impl Fn(usize) -> (String, PatternType, String)) -> Authorizer {
    let records = (0..ACLS).map(|number| {
        let (resource_name, pattern_type, principal) = shape(number);
        let acl = Acl {
            resource_type: ResourceType::Topic,
            resource_name,
            pattern_type,
            principal,
            host: "*".into(),
            operation: Operation::Write,
            permission: Permission::Allow,
        };
        AccessControlEntryRecord { id: TopicId::random().0, acl }.into()
    });
    let mut image = ClusterImage::new(ClusterId("bench".into()));
    image.apply(TimestampMs(0), &records.collect::<Vec<_>>()).expect("the records are valid");
    Authorizer::new(Some(&AuthorizerConfig::default()), Arc::new(ArcSwap::from_pointee(image)))
}

fn bench(criterion: &mut Criterion) {
    use PatternType::{Literal, Prefixed};
    let topic = "team-7777.orders.created";
    let user = Principal::user("user-7777");
    let host = "10.0.0.1".parse().expect("an address");
    let cases = [
        ("a topic each", authorizer(|n| (format!("team-{n}.orders.created"), Literal, "User:user-7777".into()))),
        ("a prefix each", authorizer(|n| (format!("team-{n}."), Prefixed, format!("User:user-{n}")))),
        ("prefixes of many lengths", authorizer(|n| (format!("{topic:.0$}{n}", n % 24), Prefixed, "User:*".into()))),
        ("a user each", authorizer(|n| (topic.into(), Literal, format!("User:user-{n}")))),
    ];
    for (name, authorizer) in &cases {
        let check = || authorizer.allows(black_box(&user), host, Operation::Write, Resource::Topic(black_box(topic)));
        println!("{name}: allowed {}", check());
        criterion.bench_function(name, |bencher| bencher.iter(check));
    }
    let off = Authorizer::off();
    let check = || off.allows(black_box(&user), host, Operation::Write, Resource::Topic(black_box(topic)));
    criterion.bench_function("no authorizer", |bencher| bencher.iter(check));
}

criterion_group!(benches, bench);
criterion_main!(benches);

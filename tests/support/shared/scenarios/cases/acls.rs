//! DescribeAcls, CreateAcls and DeleteAcls, for brokers without an authorizer.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use crate::scenarios::scenario::Run;
use crate::support::requests::text;

const ANY: i8 = 1;
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const READ: i8 = 3;
const ALLOW: i8 = 3;

/// The value UNKNOWN of Kafka's enums, and values that they do not have.
const UNKNOWN: [i8; 3] = [0, -1, 100];

pub fn describe(run: &mut Run) {
    let of = |numbers: [i8; 4]| {
        let [resource, pattern, operation, permission] = numbers;
        DescribeAclsRequest::default()
            .with_resource_type_filter(resource)
            .with_pattern_type_filter(pattern)
            .with_operation(operation)
            .with_permission_type(permission)
    };
    let all = of([ANY; 4]);
    run.step("all", &all);
    run.step("those of a user on a topic", &{
        let named = of([TOPIC, LITERAL, READ, ALLOW]).with_resource_name_filter(Some(text("t")));
        named.with_principal_filter(Some(text("User:u"))).with_host_filter(Some(text("*")))
    });
    run.step("the highest known values", &of([7, 4, 15, 3]));
    for (field, number, numbers) in with_unknown_values() {
        run.outcome(&format!("{field} {number}"), &of(numbers));
    }
    run.outcome("above the highest known values", &of([8, LITERAL, READ, ALLOW]));
    run.outcome("above the highest operation", &of([TOPIC, LITERAL, 16, ALLOW]));
}

pub fn create(run: &mut Run) {
    let acl = |numbers: [i8; 4]| {
        let [resource, pattern, operation, permission] = numbers;
        AclCreation::default()
            .with_resource_type(resource)
            .with_resource_name(text("t"))
            .with_resource_pattern_type(pattern)
            .with_principal(text("User:u"))
            .with_host(text("*"))
            .with_operation(operation)
            .with_permission_type(permission)
    };
    let of = |acls: Vec<AclCreation>| CreateAclsRequest::default().with_creations(acls);
    let good = acl([TOPIC, LITERAL, READ, ALLOW]);
    run.step("one", &of(vec![good.clone()]));
    run.step("two, of which one has no name", &of(vec![good.clone(), good.clone().with_resource_name(text(""))]));
    run.step("for anything", &of(vec![acl([ANY; 4])]));
    run.step("none", &of(vec![]));
    for (field, number, numbers) in with_unknown_values() {
        run.outcome(&format!("{field} {number}"), &of(vec![good.clone(), acl(numbers)]));
    }
}

pub fn delete(run: &mut Run) {
    let filter = |numbers: [i8; 4]| {
        let [resource, pattern, operation, permission] = numbers;
        DeleteAclsFilter::default()
            .with_resource_type_filter(resource)
            .with_pattern_type_filter(pattern)
            .with_operation(operation)
            .with_permission_type(permission)
    };
    let of = |filters: Vec<DeleteAclsFilter>| DeleteAclsRequest::default().with_filters(filters);
    let named = filter([TOPIC, LITERAL, READ, ALLOW]).with_resource_name_filter(Some(text("t")));
    run.step("all", &of(vec![filter([ANY; 4])]));
    run.step("by two filters", &of(vec![named.clone(), filter([ANY; 4])]));
    run.step("by none", &of(vec![]));
    for (field, number, numbers) in with_unknown_values() {
        run.outcome(&format!("{field} {number}"), &of(vec![named.clone(), filter(numbers)]));
    }
}

/// Returns resource type, pattern type, operation and permission, with one unknown value in each case.
fn with_unknown_values() -> impl Iterator<Item = (&'static str, i8, [i8; 4])> {
    let fields = ["type of resource", "type of pattern", "operation", "permission"];
    let each = fields.into_iter().enumerate().flat_map(|field| UNKNOWN.map(|number| (field, number)));
    each.map(|((at, field), number)| {
        let mut numbers = [TOPIC, LITERAL, READ, ALLOW];
        numbers[at] = number;
        (field, number, numbers)
    })
}

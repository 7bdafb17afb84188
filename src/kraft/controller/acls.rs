//! Creation and deletion of ACLs.
//!
//! Invariant: each ACL exists only once, however often it is created. Source: Kafka's `AclControlManager`.

use super::Decision;
use crate::metadata::records::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};
use crate::metadata::{Acl, ClusterImage, Operation, PatternType, Permission, ResourceType};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use uuid::Uuid;

/// The maximum number of filter results that list the same ACL. Without it, a response grows with the product of filters and ACLs.
const LISTINGS_MAX: usize = 16;

/// Selects ACLs; `None` matches anything (`AclBindingFilter`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    /// The type of the resource.
    pub resource_type: Option<ResourceType>,
    /// The name of the resource.
    pub resource_name: Option<String>,
    /// How resource names are matched.
    pub pattern: PatternFilter,
    /// The principal.
    pub principal: Option<String>,
    /// The host.
    pub host: Option<String>,
    /// The operation.
    pub operation: Option<Operation>,
    /// Whether the ACL allows or denies.
    pub permission: Option<Permission>,
}

/// How resource names are matched (`PatternType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternFilter {
    /// Patterns of any type with exactly this name.
    Any,
    /// Patterns that apply to a resource with this name.
    Match,
    /// Patterns of this type with exactly this name.
    Only(PatternType),
}

impl AclFilter {
    /// Whether the filter selects an ACL.
    pub fn matches(&self, acl: &Acl) -> bool {
        fn is<T: PartialEq>(wanted: Option<&T>, found: &T) -> bool {
            wanted.is_none_or(|wanted| wanted == found)
        }
        is(self.resource_type.as_ref(), &acl.resource_type)
            && self.matches_name(acl)
            && is(self.principal.as_ref(), &acl.principal)
            && is(self.host.as_ref(), &acl.host)
            && is(self.operation.as_ref(), &acl.operation)
            && is(self.permission.as_ref(), &acl.permission)
    }

    fn matches_name(&self, acl: &Acl) -> bool {
        let is_wanted = |name: &String| match (self.pattern, acl.pattern_type) {
            (PatternFilter::Match, PatternType::Prefixed) => name.starts_with(&acl.resource_name),
            (PatternFilter::Match, PatternType::Literal) => *name == acl.resource_name || acl.resource_name == "*",
            (PatternFilter::Any | PatternFilter::Only(_), _) => *name == acl.resource_name,
        };
        let is_of_type = match self.pattern {
            PatternFilter::Any | PatternFilter::Match => true,
            PatternFilter::Only(pattern_type) => pattern_type == acl.pattern_type,
        };
        is_of_type && self.resource_name.as_ref().is_none_or(is_wanted)
    }
}

/// For each filter, the ACLs that it deleted.
pub type DeletedAcls = Vec<Vec<Arc<Acl>>>;

/// Decides which ACLs are created. `new_id` generates their ids.
pub(super) fn decide_creation(image: &ClusterImage, acls: &[Acl], mut new_id: impl FnMut() -> Uuid) -> Decision<()> {
    let new: BTreeSet<&Acl> = acls.iter().filter(|acl| image.acls.id(acl).is_none()).collect();
    (new.into_iter().map(|acl| AccessControlEntryRecord { id: new_id(), acl: acl.clone() }.into()).collect(), ())
}

pub(super) fn decide_deletion(image: &ClusterImage, filters: &[AclFilter]) -> Decision<DeletedAcls> {
    let lookup = Lookup::new(of_named_resources(image, filters).unwrap_or_else(|| image.acls.iter().collect()));
    let mut listings = HashMap::<*const Acl, usize>::new();
    let mut has_room =
        |acl: &Arc<Acl>| *listings.entry(Arc::as_ptr(acl)).and_modify(|count| *count += 1).or_insert(1) <= LISTINGS_MAX;
    let matching = |filter: &AclFilter| {
        lookup.candidates(filter).filter(|acl| filter.matches(acl) && has_room(acl)).cloned().collect()
    };
    let deleted: DeletedAcls = filters.iter().map(matching).collect();
    let gone: BTreeSet<&Arc<Acl>> = deleted.iter().flatten().collect();
    let ids = gone.into_iter().filter_map(|acl| image.acls.id(acl));
    let records = ids.map(|id| RemoveAccessControlEntryRecord { id }.into());
    (records.collect(), deleted)
}

/// The ACLs of the resources that the filters name, in their order. `None` if a filter can select those of others.
fn of_named_resources<'a>(image: &'a ClusterImage, filters: &'a [AclFilter]) -> Option<Vec<&'a Arc<Acl>>> {
    let resource = |filter: &'a AclFilter| {
        filter.resource_type.zip(filter.resource_name.as_deref()).filter(|_| filter.pattern != PatternFilter::Match)
    };
    let resources: BTreeSet<_> = filters.iter().map(resource).collect::<Option<_>>()?;
    Some(resources.into_iter().flat_map(|(kind, name)| image.acls.of_resource(kind, name)).collect())
}

/// Finds the ACLs that a filter may select, so that many filters need not read all ACLs each. The maps have positions in `acls`.
#[derive(Default)]
struct Lookup<'a> {
    acls: Vec<&'a Arc<Acl>>,
    by_name: HashMap<&'a str, Vec<usize>>,
    by_principal: HashMap<&'a str, Vec<usize>>,
    by_host: HashMap<&'a str, Vec<usize>>,
    prefix_lengths: BTreeSet<usize>,
}

impl<'a> Lookup<'a> {
    fn new(acls: Vec<&'a Arc<Acl>>) -> Lookup<'a> {
        let mut lookup = Lookup::default();
        for (position, acl) in acls.iter().copied().enumerate() {
            lookup.by_name.entry(acl.resource_name.as_str()).or_default().push(position);
            lookup.by_principal.entry(acl.principal.as_str()).or_default().push(position);
            lookup.by_host.entry(acl.host.as_str()).or_default().push(position);
            if acl.pattern_type == PatternType::Prefixed {
                lookup.prefix_lengths.insert(acl.resource_name.len());
            }
        }
        Lookup { acls, ..lookup }
    }

    /// The ACLs that agree with the filter in its rarest text, in their order.
    fn candidates(&self, filter: &AclFilter) -> impl Iterator<Item = &'a Arc<Acl>> + use<'a> {
        let by_name = filter.resource_name.as_deref().map(|name| {
            let mut names = BTreeSet::from([name]);
            if filter.pattern == PatternFilter::Match {
                names.insert("*");
                names.extend(self.prefix_lengths.range(..name.len()).filter_map(|length| name.get(..*length)));
            }
            Vec::from_iter(names.into_iter().filter_map(|name| self.by_name.get(name)))
        });
        let by_principal =
            filter.principal.as_deref().map(|principal| Vec::from_iter(self.by_principal.get(principal)));
        let by_host = filter.host.as_deref().map(|host| Vec::from_iter(self.by_host.get(host)));
        let choices = [by_name, by_principal, by_host].into_iter().flatten();
        let mut positions: Vec<usize> =
            match choices.min_by_key(|lists| lists.iter().map(|list| list.len()).sum::<usize>()) {
                Some(lists) => lists.into_iter().flatten().copied().collect(),
                None => (0..self.acls.len()).collect(),
            };
        positions.sort_unstable();
        Vec::from_iter(positions.into_iter().map(|position| self.acls[position])).into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(name: &str, pattern_type: PatternType, principal: &str) -> Arc<Acl> {
        Arc::new(Acl {
            resource_type: ResourceType::Topic,
            resource_name: name.into(),
            pattern_type,
            principal: principal.into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        })
    }

    fn filter(name: Option<&str>, pattern: PatternFilter, principal: Option<&str>) -> AclFilter {
        AclFilter {
            resource_type: None,
            resource_name: name.map(String::from),
            pattern,
            principal: principal.map(String::from),
            host: principal.map(|_| "*".into()),
            operation: None,
            permission: None,
        }
    }

    #[test]
    fn the_candidates_include_all_matches_in_their_order() {
        let names = ["", "*", "a", "ab", "abc", "b", "é", "éa"];
        let mut acls = Vec::new();
        for (name, principal) in names.into_iter().flat_map(|name| [(name, "User:a"), (name, "User:b")]) {
            acls.extend(PatternType::ALL.iter().map(|pattern_type| acl(name, *pattern_type, principal)));
        }
        let lookup = Lookup::new(acls.iter().collect());
        for name in names.map(Some).into_iter().chain([None, Some("abcd")]) {
            for pattern in [PatternFilter::Any, PatternFilter::Match, PatternFilter::Only(PatternType::Prefixed)] {
                for filter in [None, Some("User:a"), Some("User:c")].map(|principal| filter(name, pattern, principal)) {
                    let found = lookup.candidates(&filter).filter(|acl| filter.matches(acl));
                    assert!(found.eq(acls.iter().filter(|acl| filter.matches(acl))), "{filter:?}");
                }
            }
        }
    }

    #[test]
    fn a_filter_for_one_topic_or_user_reads_only_its_acls() {
        let of_topics = (0..1000).map(|number| acl(&format!("topic-{number}"), PatternType::Literal, "User:all"));
        let of_users = (0..1000).map(|number| acl("shared", PatternType::Literal, &format!("User:{number}")));
        let acls: Vec<Arc<Acl>> = of_topics.chain(of_users).collect();
        let lookup = Lookup::new(acls.iter().collect());
        for (name, principal) in [("topic-7", "User:all"), ("shared", "User:7")] {
            assert_eq!(lookup.candidates(&filter(Some(name), PatternFilter::Match, Some(principal))).count(), 1);
        }
    }
}

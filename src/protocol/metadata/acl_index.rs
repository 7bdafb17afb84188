//! An index of the ACLs, which finds all that apply to a client and a resource in a single pass over the resource's name.
//!
//! Invariants:
//! * the results equal those of Kafka's `StandardAuthorizerData`, which checks one ACL after the other. The tests compare both;
//! * the cost of a lookup, and that of a change to a clone, hardly depend on the number of resources and users with ACLs.
//!
//! A lookup returns all operations at once, as a bit field, because some requests need several.

use super::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use super::address_range::AddressRange;
use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{GenericHashMap, OrdMap};
use std::hash::{BuildHasherDefault, Hasher};
use std::net::IpAddr;
use std::sync::Arc;

const WILDCARD: &str = "*";
/// The only principal type that a client can have.
const USER: &str = "User";

/// The operations that a client may perform on a resource, according to the ACLs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AclDecision {
    /// Whether any ACL applies to the resource, even for other clients.
    pub is_protected: bool,
    allowed: Operations,
    denied: Operations,
}

impl AclDecision {
    /// The result without ACLs: all operations are allowed.
    pub const EVERYTHING: AclDecision = AclDecision { is_protected: false, allowed: Operations::MAX, denied: 0 };

    /// Whether an operation is allowed and not denied.
    pub fn allows(&self, operation: Operation) -> bool {
        self.allowed & !self.denied & bit(operation) != 0
    }

    /// Whether a Deny rule withholds an operation, so that no further rule can allow it.
    pub fn denies(&self, operation: Operation) -> bool {
        self.denied & bit(operation) != 0
    }
}

/// A bit field in which bit n stands for the operation with code n.
type Operations = u16;

fn bit(operation: Operation) -> Operations {
    1 << operation.code()
}

/// The operations that an ACL allows or denies. Permission to read or change a resource implies permission to describe it.
fn operations(acl: &Acl) -> Operations {
    match (acl.permission, acl.operation) {
        (_, Operation::All) => Operations::MAX,
        (Permission::Allow, Operation::Read | Operation::Write | Operation::Delete | Operation::Alter) => {
            bit(acl.operation) | bit(Operation::Describe)
        }
        (Permission::Allow, Operation::AlterConfigs) => bit(Operation::AlterConfigs) | bit(Operation::DescribeConfigs),
        (_, operation) => bit(operation),
    }
}

/// An index of ACLs.
#[derive(Clone, Debug, Default)]
pub struct AclIndex {
    /// The patterns by the code of their resource type.
    patterns: [Patterns; 8],
}

/// The user and address of a client. No ACL applies to an empty user name.
#[derive(Clone, Copy)]
struct Client<'a> {
    name: &'a str,
    hash: u64,
    host: IpAddr,
}

impl Client<'_> {
    fn new(name: &str, host: IpAddr) -> Client<'_> {
        Client { name, hash: hash_of(name.as_bytes()), host }
    }
}

impl AclIndex {
    /// Adds an ACL that the index lacks.
    pub(super) fn insert(&mut self, acl: &Acl) {
        let patterns = &mut self.patterns[acl.resource_type as usize];
        patterns.change(acl, Grants::insert);
        patterns.count_prefix(acl, 1);
    }

    /// Removes an ACL that the index has.
    pub(super) fn remove(&mut self, acl: &Acl) {
        let patterns = &mut self.patterns[acl.resource_type as usize];
        patterns.change(acl, Grants::remove);
        patterns.count_prefix(acl, -1);
    }

    /// The operations that the ACLs allow this user, from this address, on a resource.
    pub fn decide(&self, user: &str, host: IpAddr, kind: ResourceType, name: &str) -> AclDecision {
        let (client, mut decision) = (Client::new(user, host), AclDecision::default());
        self.patterns[kind as usize].each_of(name, |grants| decision.add(grants, client));
        decision
    }

    /// Whether the user may write to any topic, which need not exist (`Authorizer.authorizeByResourceType`).
    pub fn allows_some_writes(&self, user: &str, host: IpAddr) -> bool {
        let (patterns, client) = (&self.patterns[ResourceType::Topic as usize], Client::new(user, host));
        let decision = |grants: &Grants| {
            let mut decision = AclDecision::default();
            decision.add(grants, client);
            decision
        };
        let is_denied = |decision: AclDecision| decision.denied & bit(Operation::Write) != 0;
        let everywhere = patterns.all.as_ref().map(decision).unwrap_or_default();
        if is_denied(everywhere) || everywhere.allows(Operation::Write) {
            return !is_denied(everywhere);
        }
        let is_free = |name: &str| !patterns.prefixes_of(name).any(|grants| is_denied(decision(grants)));
        let allowed = |names: &Names| {
            let mut all = names.values().flat_map(|alike| alike.iter());
            all.any(|(name, grants)| decision(grants).allows(Operation::Write) && is_free(name))
        };
        allowed(&patterns.literal) || allowed(&patterns.prefixed)
    }
}

impl AclDecision {
    fn add(&mut self, grants: &Grants, client: Client<'_>) {
        self.is_protected = true;
        let alike = grants.by_user.get(&client.hash).into_iter().flat_map(|alike| alike.iter());
        let own = alike.filter(|(user, _)| **user == *client.name).map(|(_, grant)| grant);
        for grant in grants.everyone.iter().chain(own) {
            if grant.host.is_none_or(|only| only.contains(client.host)) {
                self.allowed |= grant.allowed;
                self.denied |= grant.denied;
            }
        }
    }
}

/// The ACLs of one pattern.
#[derive(Clone, Debug, Default)]
struct Grants {
    /// Also those that match no client, because they protect the resource too.
    acl_count: usize,
    /// Those for `User:*`.
    everyone: Vec<Grant>,
    /// By the hash of the user.
    by_user: OrdMap<u64, Alike<Grant>>,
}

impl Grants {
    fn insert(&mut self, acl: &Acl) {
        self.acl_count += 1;
        match grant(acl) {
            Some((WILDCARD, grant)) => self.everyone.push(grant),
            Some((user, grant)) => {
                Arc::make_mut(self.by_user.entry(hash_of(user.as_bytes())).or_default()).push((user.into(), grant));
            }
            None => {}
        }
    }

    fn remove(&mut self, acl: &Acl) {
        self.acl_count -= 1;
        match grant(acl) {
            Some((WILDCARD, grant)) => remove_first(&mut self.everyone, |known| *known == grant),
            Some((user, grant)) => {
                let hash = hash_of(user.as_bytes());
                let alike = Arc::make_mut(self.by_user.entry(hash).or_default());
                remove_first(alike, |known| (&*known.0, known.1) == (user, grant));
                if alike.is_empty() {
                    self.by_user.remove(&hash);
                }
            }
            None => {}
        }
    }
}

/// Different ACLs can have the same effect, which lasts while one of them is left.
fn remove_first<T>(items: &mut Vec<T>, is_wanted: impl Fn(&T) -> bool) {
    items.iter().position(is_wanted).into_iter().for_each(|at| drop(items.swap_remove(at)));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Grant {
    /// The client addresses that it applies to; `None` for all.
    host: Option<AddressRange>,
    allowed: Operations,
    denied: Operations,
}

/// The user that an ACL applies to, and its effect; `None` if no client can match.
fn grant(acl: &Acl) -> Option<(&str, Grant)> {
    let (kind, name) = acl.principal.split_once(':')?;
    let host = match acl.host.as_str() {
        WILDCARD => None,
        host if host.contains('/') => Some(AddressRange::parse(host)?),
        host => Some(AddressRange::of(host.parse().ok().filter(|address| to_java_string(*address) == host)?)),
    };
    let operations = operations(acl);
    let (allowed, denied) = match acl.permission {
        Permission::Allow => (operations, 0),
        Permission::Deny => (0, operations),
    };
    (kind == USER && !name.is_empty()).then_some((name, Grant { host, allowed, denied }))
}

/// The values of the names that have the same hash. Collisions are rare.
type Alike<T> = Arc<Vec<(Box<str>, T)>>;

/// Patterns by the hash of their name.
type Names = GenericHashMap<u64, Alike<Grants>, BuildHasherDefault<IdentityHasher>, DefaultSharedPtr>;

/// The ACLs for one resource type.
#[derive(Clone, Debug, Default)]
struct Patterns {
    /// Those for the literal name `*`.
    all: Option<Grants>,
    literal: Names,
    prefixed: Names,
    /// The distinct lengths of the names in `prefixed`, in ascending order, each with its number of ACLs.
    prefix_lengths: Vec<(usize, usize)>,
}

impl Patterns {
    /// Changes the ACLs of a pattern. It exists only as long as it has one.
    fn change(&mut self, acl: &Acl, change: fn(&mut Grants, &Acl)) {
        let name = acl.resource_name.as_str();
        let (names, hash) = match acl.pattern_type {
            PatternType::Literal if name == WILDCARD => {
                change(self.all.get_or_insert_default(), acl);
                self.all.take_if(|grants| grants.acl_count == 0);
                return;
            }
            PatternType::Literal => (&mut self.literal, hash_of(name.as_bytes())),
            PatternType::Prefixed => (&mut self.prefixed, extend_hash(EMPTY_HASH, name.as_bytes())),
        };
        let alike = Arc::make_mut(names.entry(hash).or_default());
        let at = alike.iter().position(|(known, _)| **known == *name).unwrap_or_else(|| {
            alike.reserve_exact(1);
            alike.push((name.into(), Grants::default()));
            alike.len() - 1
        });
        change(&mut alike[at].1, acl);
        alike.retain(|(_, grants)| grants.acl_count > 0);
        if alike.is_empty() {
            names.remove(&hash);
        }
    }

    fn count_prefix(&mut self, acl: &Acl, change: isize) {
        if acl.pattern_type != PatternType::Prefixed {
            return;
        }
        let length = acl.resource_name.len();
        let at = self.prefix_lengths.binary_search_by_key(&length, |(length, _)| *length).unwrap_or_else(|at| {
            self.prefix_lengths.insert(at, (length, 0));
            at
        });
        self.prefix_lengths[at].1 = self.prefix_lengths[at].1.strict_add_signed(change);
        self.prefix_lengths.retain(|(_, count)| *count > 0);
    }

    /// Calls `found` with the ACLs of each pattern that matches `name`.
    fn each_of(&self, name: &str, mut found: impl FnMut(&Grants)) {
        if let Some(grants) = &self.all {
            found(grants);
        }
        self.prefixes_of(name).for_each(&mut found);
        if !self.literal.is_empty()
            && let Some(grants) = find(&self.literal, hash_of(name.as_bytes()), name.as_bytes())
        {
            found(grants);
        }
    }

    /// The ACLs of each prefixed pattern that matches `name`.
    fn prefixes_of<'a>(&'a self, name: &'a str) -> Prefixes<'a> {
        Prefixes { patterns: self, name: name.as_bytes(), lengths: &self.prefix_lengths, hash: EMPTY_HASH, hashed: 0 }
    }
}

/// An iterator over the prefixes of a name that have ACLs.
struct Prefixes<'a> {
    patterns: &'a Patterns,
    name: &'a [u8],
    lengths: &'a [(usize, usize)],
    /// The hash of the first `hashed` bytes of the name.
    hash: u64,
    hashed: usize,
}

impl<'a> Iterator for Prefixes<'a> {
    type Item = &'a Grants;

    fn next(&mut self) -> Option<&'a Grants> {
        while let Some(((length, _), later)) = self.lengths.split_first() {
            let beginning = self.name.get(..*length)?;
            self.hash = extend_hash(self.hash, &beginning[self.hashed..]);
            (self.hashed, self.lengths) = (*length, later);
            if let Some(grants) = find(&self.patterns.prefixed, self.hash, beginning) {
                return Some(grants);
            }
        }
        None
    }
}

fn find<'a>(names: &'a Names, hash: u64, name: &[u8]) -> Option<&'a Grants> {
    names.get(&hash)?.iter().find(|(known, _)| known.as_bytes() == name).map(|(_, found)| found)
}

const EMPTY_HASH: u64 = 0xcbf2_9ce4_8422_2325;

/// The hash of a whole name, computed eight bytes at a time.
fn hash_of(name: &[u8]) -> u64 {
    let add =
        |hash: u64, word: [u8; 8]| (hash.rotate_left(5) ^ u64::from_le_bytes(word)).wrapping_mul(0x517c_c1b7_2722_0a95);
    let (words, rest) = name.as_chunks::<8>();
    let mut hash = words.iter().copied().fold(name.len() as u64, add);
    let mut last = [0; 8];
    rest.iter().zip(&mut last).for_each(|(byte, place)| *place = *byte);
    hash = add(hash, last);
    hash ^ hash >> 32
}

/// The hash of a prefix (FNV-1a), computed from that of a shorter one.
fn extend_hash(before: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(before, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// A hasher for keys that are hashes themselves.
#[derive(Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("the keys are 64-bit integers");
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// An address in Java's notation, which ACLs use: IPv6 addresses are not abbreviated.
pub fn to_java_string(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
    }
}

#[cfg(test)]
mod tests;

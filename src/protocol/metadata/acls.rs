//! The collection of all ACLs, with an index that is created at the first lookup.

use super::acl::Acl;
use super::acl_index::AclIndex;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use uuid::Uuid;

/// All ACLs of a cluster, sorted. Those of the same resource pattern are adjacent. The controllers create each ACL only once.
#[derive(Debug, Default)]
pub struct Acls {
    ids: BTreeMap<Arc<Acl>, Uuid>,
    by_id: BTreeMap<Uuid, Arc<Acl>>,
    index: OnceLock<AclIndex>,
}

impl Acls {
    pub(super) fn insert(&mut self, id: Uuid, acl: Acl) {
        self.index.take();
        let acl = Arc::new(acl);
        self.ids.insert(acl.clone(), id);
        self.by_id.insert(id, acl);
    }

    pub(super) fn remove(&mut self, id: Uuid) {
        self.index.take();
        if let Some(acl) = self.by_id.remove(&id) {
            self.ids.remove(&acl);
        }
    }

    /// All ACLs.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<Acl>> {
        self.ids.keys()
    }

    /// All ACLs with their ids, sorted by id.
    pub fn by_id(&self) -> impl Iterator<Item = (Uuid, &Acl)> {
        self.by_id.iter().map(|(id, acl)| (*id, &**acl))
    }

    /// The id of an ACL; `None` if it does not exist.
    pub fn id(&self, acl: &Acl) -> Option<Uuid> {
        self.ids.get(acl).copied()
    }

    /// The number of ACLs.
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    /// Whether there are no ACLs.
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// The index of the ACLs.
    pub fn index(&self) -> &AclIndex {
        self.index.get_or_init(|| AclIndex::new(self.iter().map(|acl| &**acl)))
    }
}

/// A clone is about to be changed, so that it has no index yet.
impl Clone for Acls {
    fn clone(&self) -> Acls {
        Acls { ids: self.ids.clone(), by_id: self.by_id.clone(), index: OnceLock::new() }
    }
}

impl PartialEq for Acls {
    fn eq(&self, other: &Acls) -> bool {
        self.ids == other.ids
    }
}

impl Eq for Acls {}

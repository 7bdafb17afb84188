//! The collection of all ACLs, with their index. A clone shares what has not changed.

use super::acl::{Acl, ResourceType};
use super::acl_index::AclIndex;
use imbl::OrdMap;
use std::sync::Arc;
use uuid::Uuid;

/// All ACLs of a cluster, sorted. Those of the same resource pattern are adjacent. The controllers create each ACL only once.
#[derive(Clone, Debug, Default)]
pub struct Acls {
    ids: OrdMap<Arc<Acl>, Uuid>,
    by_id: OrdMap<Uuid, Arc<Acl>>,
    index: AclIndex,
}

impl Acls {
    pub(super) fn insert(&mut self, id: Uuid, acl: Acl) {
        let acl = Arc::new(acl);
        if self.ids.insert(acl.clone(), id).is_none() {
            self.index.insert(&acl);
        }
        self.by_id.insert(id, acl);
    }

    pub(super) fn remove(&mut self, id: Uuid) {
        if let Some(acl) = self.by_id.remove(&id)
            && self.ids.remove(&acl).is_some()
        {
            self.index.remove(&acl);
        }
    }

    /// The ACLs whose pattern has exactly this type and name.
    pub fn of_resource<'a>(&'a self, kind: ResourceType, name: &'a str) -> impl Iterator<Item = &'a Arc<Acl>> {
        let later = self.ids.range(Arc::new(Acl::first_of(kind, name))..).map(|(acl, _)| acl);
        later.take_while(move |acl| acl.resource_type == kind && acl.resource_name == name)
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
        &self.index
    }
}

impl PartialEq for Acls {
    fn eq(&self, other: &Acls) -> bool {
        self.ids == other.ids
    }
}

impl Eq for Acls {}

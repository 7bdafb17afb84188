//! What the pages of ACLs, users and quotas share: their tabs, and the check of the permission to change them.

use crate::console::html::layout::{Head, Section};
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use maud::{Html, html};

pub(super) fn head(request: &PageRequest, current: &'static str) -> Head {
    let tabs = [
        ("acls", "ACLs", Operation::Describe),
        ("users", "Users", Operation::Describe),
        ("quotas", "Quotas", Operation::DescribeConfigs),
    ];
    let tabs = tabs.into_iter().filter(|tab| request.allows(tab.2, Resource::Cluster));
    Head::new(Section::Security, "Security")
        .with_tabs(tabs.map(|(path, name, _)| (path.to_owned(), name)).collect(), current)
}

/// Checks that the viewer would have this permission on the cluster as a Kafka client.
pub(super) fn authorize_change(request: &PageRequest, operation: Operation) -> Result<(), HttpError> {
    let viewer = &request.viewer;
    if viewer.user().is_none() && !request.state.gate.has_open_listener() {
        return Err(HttpError::forbidden(
            "To change ACLs, users and quotas, log in as a SCRAM user. Set users or acls under [admin] to allow that.",
        ));
    }
    let principal = viewer.principal();
    let host = viewer.peer.ip().to_canonical();
    if request.services().authorizer.allows(&principal, host, operation, Resource::Cluster) {
        return Ok(());
    }
    Err(HttpError::forbidden(format!(
        "Changes here need the permission {operation:?} on the cluster, which {principal} lacks."
    )))
}

/// Whether the page offers changes that need this permission.
pub(super) fn may_change(request: &PageRequest, operation: Operation) -> bool {
    request.services().config.admin.may_write && authorize_change(request, operation).is_ok()
}

/// Explains why a console that allows changes offers none on this page.
pub(super) fn error(request: &PageRequest, operation: Operation) -> Html {
    let error = authorize_change(request, operation).err().filter(|_| request.services().config.admin.may_write);
    html! { @if let Some(error) = error { p.note { (error.message) } } }
}

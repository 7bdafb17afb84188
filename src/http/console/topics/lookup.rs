//! What every page of a topic starts with: the topic, if the viewer may see it, and the head with its tabs.

use crate::console::html::layout::{Head, Section};
use crate::console::request::PageRequest;
use crate::console::submission::Submission;
use crate::error::HttpError;
use crate::metadata::Topic;
use crate::security::{Operation, Resource};
use crate::types::is_internal;
use std::sync::Arc;

/// A topic on which the viewer has a permission. Without it, the error does not reveal whether the topic exists.
pub(in crate::console) fn find(
    request: &PageRequest,
    name: &str,
    operation: Operation,
) -> Result<Arc<Topic>, HttpError> {
    request.authorize(operation, Resource::Topic(name))?;
    let image = request.services().image();
    image.topic(name).cloned().ok_or_else(|| {
        let names = image.topics().map(|topic| topic.name.as_str());
        HttpError::unknown_name("topic", name, names.filter(|name| request.may_describe(Resource::Topic(name))))
    })
}

/// What a confirmation carries of the topic that its page showed.
pub(in crate::console) fn previewed_state(topic: &Topic) -> String {
    format!("{}:{}", topic.id, topic.partitions.len())
}

/// Like [`find`], but fails if the topic no longer has the [`previewed_state`] of the submitted form.
pub(in crate::console) fn find_previewed(
    submission: &Submission,
    name: &str,
    operation: Operation,
) -> Result<Arc<Topic>, HttpError> {
    let topic = find(&submission.request, name, operation)?;
    submission.check_previewed(
        &previewed_state(&topic),
        "This topic was created again, or got more partitions, after the page was loaded. Nothing was changed. Check the topic \
         before you submit the form again.",
    )?;
    Ok(topic)
}

/// The head of a topic's pages, with the tabs that the viewer may open.
pub(in crate::console) fn head(request: &PageRequest, name: &str, current: &'static str) -> Head {
    let topic = Resource::Topic(name);
    let image = request.services().image();
    let takes_dead_letters = image.topic(name).is_some_and(|topic| topic.takes_dead_letters());
    let tabs = [
        ("", "Overview", request.may_describe(topic)),
        ("/messages", "Records", request.allows(Operation::Read, topic)),
        ("/settings", "Settings", request.allows(Operation::DescribeConfigs, topic)),
        ("/send", "Send a record", !is_internal(name) && request.may_change(Operation::Write, topic)),
        ("/redrive", "Redrive", takes_dead_letters && request.may_change(Operation::Read, topic)),
    ];
    let tabs = tabs.into_iter().filter(|tab| tab.2).map(|(path, title, _)| (format!("topics/{name}{path}"), title));
    Head::new(Section::Topics, name).with_tabs(tabs.collect(), current)
}

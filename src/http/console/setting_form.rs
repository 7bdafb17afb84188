//! The form that edits one setting of a topic or a group in place.

use super::forward::{check, send};
use super::html::form::{Form, hidden};
use super::request::PageRequest;
use super::settings::{Setting, SettingSource};
use super::submission::Submission;
use crate::client::text;
use crate::config::{self, Check, GROUP_SETTINGS, Kind, TOPIC_SETTINGS};
use crate::error::HttpError;
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use maud::{Html, html};

/// `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// `ConfigResource.Type`.
#[derive(Clone, Copy)]
pub(super) enum ResourceType {
    Topic = 2,
    Group = 32,
}

pub(super) fn render(
    request: &PageRequest,
    action: &str,
    setting: &Setting,
    definition: Option<&config::Setting>,
) -> Html {
    let form = Form::new(request, &setting.name);
    let field =
        form.field("value", &setting.name).value(setting.value.as_deref().unwrap_or_default()).class("unlabelled code");
    let options = definition.and_then(|known| match (known.kind, known.check) {
        (Kind::Boolean, _) => Some(&["true", "false"][..]),
        (Kind::String, Check::OneOf(options)) => Some(options),
        _ => None,
    });
    form.post(action, html! {
        (hidden("what", "set"))
        (hidden("name", &setting.name))
        @match options { Some(options) => (field.select(options.iter().zip(options))), None => (field.text()) }
        button.secondary aria-label=(format!("Save {}", setting.name)) { "Save" }
        @if matches!(setting.source, SettingSource::Own | SettingSource::Group) {
            button.plain name="reset" value="1" aria-label=(format!("Reset {}", setting.name)) title="Use the broker's value" { "Reset" }
        }
        @if !form.is_rejected() && let Some(readable) = setting.readable() { span.note { (readable) } }
        @if request.param("saved") == setting.name { span.saved role="status" { "Saved" } }
    })
}

/// Sets or resets the setting in a submitted form. `parse` gets its name and the typed value, and returns the value for the request.
pub(super) async fn save(
    submission: &Submission,
    resource_type: ResourceType,
    resource: &str,
    parse: fn(&str, &str) -> Result<String, String>,
) -> Result<(), HttpError> {
    let name = submission.text("name");
    let typed = submission.text("value");
    let is_reset = submission.fields.has("reset");
    // An empty list is a value of its own: as `cleanup.policy`, it keeps all records, and the default does not.
    let is_list = |known: &config::Setting| known.name == name && known.kind == Kind::List;
    if typed.is_empty() && !is_reset && !TOPIC_SETTINGS.iter().chain(GROUP_SETTINGS.iter()).any(is_list) {
        return Err(HttpError::invalid("value", "Enter a value. To remove a value that was saved here, click Reset."));
    }
    let value = (!is_reset).then(|| parse(name, typed));
    let value = value.transpose().map_err(|error| HttpError::conflict(error).in_field("value"))?;
    let config = AlterableConfig::default()
        .with_name(text(name))
        .with_config_operation(if value.is_some() { SET } else { DELETE })
        .with_value(value.as_deref().map(text));
    let resource = AlterConfigsResource::default()
        .with_resource_type(resource_type as i8)
        .with_resource_name(text(resource))
        .with_configs(vec![config]);
    for result in send(&submission.request, 1, IncrementalAlterConfigsRequest::default().with_resources(vec![resource]))
        .await?
        .responses
    {
        check(&submission.request, result.error_code, result.error_message.as_deref())
            .map_err(|error| error.in_field("value"))?;
    }
    Ok(())
}

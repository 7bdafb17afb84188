//! Describes a fault to inject: what happens, and to which requests.

use crate::types::parse_duration;
use crate::wire::api::APIS;
use crate::wire::{ApiKey, ErrorCode, name_of};
use std::collections::BTreeMap;
use std::time::Duration;

/// What happens to the next request of an API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It fails with this error and changes nothing.
    Refuse(ErrorCode),
    /// It is handled after a delay.
    Delay(Duration),
    /// The connection is closed, and the request is not handled.
    Disconnect,
}

/// A fault, and the requests that get it: by default, the next one of its API from any client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a rule does nothing until it is injected"]
pub struct FaultRule {
    pub(crate) api: ApiKey,
    pub(crate) effect: Effect,
    pub(crate) topic: Option<String>,
    pub(crate) client_id: Option<String>,
    pub(crate) is_lasting: bool,
}

/// Another variant of [`Fault`] would break programs that match on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Before(Fault),
    LoseResponse,
}

impl FaultRule {
    /// The next request of an API gets this fault.
    pub fn new(api: ApiKey, fault: Fault) -> FaultRule {
        FaultRule { effect: Effect::Before(fault), ..FaultRule::lose_response(api) }
    }

    /// The next request of an API takes effect, but its connection is closed before the response.
    pub fn lose_response(api: ApiKey) -> FaultRule {
        FaultRule { api, effect: Effect::LoseResponse, topic: None, client_id: None, is_lasting: false }
    }

    /// Applies only to requests with this topic. An error leaves their other topics alone.
    ///
    /// # Errors
    /// The API is neither Produce nor Fetch, or no topic can have this name.
    pub fn topic(self, name: impl Into<String>) -> Result<FaultRule, String> {
        if !matches!(self.api, ApiKey::Produce | ApiKey::Fetch) {
            return Err(format!("topic works only with Produce and Fetch; for {}, name a client", self.api));
        }
        let name = name.into();
        crate::types::TopicName::new(&name).map_err(|error| error.to_string())?;
        Ok(FaultRule { topic: Some(name), ..self })
    }

    /// Applies only to requests with this client id.
    pub fn client(self, id: impl Into<String>) -> FaultRule {
        FaultRule { client_id: Some(id.into()), ..self }
    }

    /// Applies again and again, until the faults are cleared.
    pub fn until_cleared(self) -> FaultRule {
        FaultRule { is_lasting: true, ..self }
    }

    /// The rule in the parameters of an HTTP request.
    #[doc(hidden)]
    pub fn parse(mut parameters: BTreeMap<String, String>) -> Result<FaultRule, String> {
        let api = parse_api(&parameters.remove("api").unwrap_or_default())?;
        let rule = match parameters.remove("fault").unwrap_or_default() {
            text if text.eq_ignore_ascii_case("lose-response") => FaultRule::lose_response(api),
            text => FaultRule::new(api, parse_fault(&text)?),
        };
        parameters.into_iter().try_fold(rule, |rule, (name, value)| match name.as_str() {
            "topic" => rule.topic(value),
            "client" => Ok(rule.client(value)),
            "until" if value == "cleared" => Ok(rule.until_cleared()),
            _ => Err(format!("{name}={value:?} is unknown; use api, fault, topic, client and until=cleared")),
        })
    }
}

/// Clients spell names differently: `OffsetCommit`, `OFFSET_COMMIT`.
fn is_same_name(one: &str, other: &str) -> bool {
    one.replace('_', "").eq_ignore_ascii_case(&other.replace('_', ""))
}

fn parse_api(name: &str) -> Result<ApiKey, String> {
    let found = APIS.iter().map(|api| api.key).find(|key| is_same_name(key.name(), name));
    found.ok_or_else(|| {
        format!("api={name:?} is not a supported API; use a name such as Produce, Fetch or OffsetCommit")
    })
}

fn parse_fault(text: &str) -> Result<Fault, String> {
    if text.eq_ignore_ascii_case("disconnect") {
        return Ok(Fault::Disconnect);
    }
    let errors = (-1..=i16::from(u8::MAX)).filter_map(ErrorCode::try_from_code);
    let mut known = errors.filter(|error| !matches!(error, ErrorCode::Unknown(_)));
    let error = known.find(|error| is_same_name(&name_of(error.code()), text));
    error.map(Fault::Refuse).or_else(|| parse_duration(text).ok().map(Fault::Delay)).ok_or_else(|| {
        format!("fault={text:?} is unknown; use an error such as NOT_LEADER_OR_FOLLOWER, a delay such as 500ms, disconnect, or lose-response")
    })
}

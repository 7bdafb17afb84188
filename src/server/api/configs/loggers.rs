//! Log levels of the broker, for DescribeConfigs, AlterConfigs and IncrementalAlterConfigs (KIP-412).
//!
//! A change lasts until the broker stops. Kafka's FATAL becomes ERROR.
//!
//! Source: `RuntimeLoggerManager`, `LogLevelConfig`.

use crate::api::NodeContext;
use crate::api::errors::ApiError;
use crate::context::{NotThisBroker, this_broker};
use crate::kraft::controller::{ConfigOperation, Mode};
use crate::runtime::{Loggers, ROOT_LOGGER};
use crate::wire::ErrorCode;
use tracing_subscriber::filter::LevelFilter;

const LEVELS: [(&str, LevelFilter); 6] = [
    ("DEBUG", LevelFilter::DEBUG),
    ("ERROR", LevelFilter::ERROR),
    ("FATAL", LevelFilter::ERROR),
    ("INFO", LevelFilter::INFO),
    ("TRACE", LevelFilter::TRACE),
    ("WARN", LevelFilter::WARN),
];

/// The loggers of the broker `name`, with their levels.
pub(crate) fn levels(context: &NodeContext, name: &str) -> Result<Vec<(&'static str, String)>, ApiError> {
    let local = context.config.node_id;
    let text = match this_broker(context, name) {
        Ok(_) => return Ok(loggers()?.levels().into_iter().map(|(name, level)| (name, shown(level))).collect()),
        Err(_) if name.is_empty() => "Broker id must not be empty".into(),
        Err(NotThisBroker::Other) => format!("Unexpected broker id, expected {local} but received {name}"),
        Err(NotThisBroker::NoNumber) => format!("Broker id must be an integer, but it is: {name}"),
    };
    Err((ErrorCode::InvalidRequest, text))
}

fn shown(level: LevelFilter) -> String {
    level.to_string().to_uppercase()
}

/// Changes the levels of loggers of the broker `name`: all of them, or none.
pub(crate) fn alter(
    context: &NodeContext,
    name: &str,
    operations: &[(String, ConfigOperation)],
    mode: Mode,
) -> Result<(), ApiError> {
    let invalid = |text: String| (ErrorCode::InvalidRequest, text);
    this_broker(context, name).map_err(|reason| match reason {
        NotThisBroker::Other => {
            invalid(format!("Unexpected node id. Expected {}, but received {name}", context.config.node_id))
        }
        NotThisBroker::NoNumber => invalid(format!("Node id must be an integer, but it is: {name}")),
    })?;
    let loggers = loggers()?;
    let levels = operations.iter().map(|(logger, operation)| {
        let exists = || match loggers.has(logger) {
            true => Ok(()),
            false => Err((ErrorCode::InvalidConfig, format!("Logger {logger} does not exist!"))),
        };
        let unsuited = |verb: &str| invalid(format!("{verb} operation is not allowed for the BROKER_LOGGER resource"));
        match operation {
            ConfigOperation::Set(level) => exists().and_then(|()| Ok((logger.as_str(), Some(parse(logger, level)?)))),
            ConfigOperation::Delete if logger == ROOT_LOGGER => {
                Err(invalid(format!("Removing the log level of the {ROOT_LOGGER} logger is not allowed")))
            }
            ConfigOperation::Delete => exists().map(|()| (logger.as_str(), None)),
            ConfigOperation::Append(_) => Err(unsuited("APPEND")),
            ConfigOperation::Subtract(_) => Err(unsuited("SUBTRACT")),
        }
    });
    let levels = levels.collect::<Result<Vec<_>, _>>()?;
    if mode == Mode::Apply {
        loggers.set(&levels);
    }
    Ok(())
}

fn parse(logger: &str, level: &Option<String>) -> Result<LevelFilter, ApiError> {
    let Some(level) = level else {
        return Err((ErrorCode::InvalidRequest, format!("Null value not supported for : {logger}")));
    };
    let known = LEVELS.iter().find(|(name, _)| name == level).map(|(_, level)| *level);
    known.ok_or_else(|| {
        let names = LEVELS.map(|(name, _)| name).join(", ");
        let text = format!(
            "Cannot set the log level of {logger} to {level} as it is not a supported log level. Valid log levels are {names}"
        );
        (ErrorCode::InvalidConfig, text)
    })
}

fn loggers() -> Result<&'static Loggers, ApiError> {
    let missing = "This broker runs inside another program, which controls the log levels";
    Loggers::installed().ok_or_else(|| (ErrorCode::InvalidRequest, missing.into()))
}

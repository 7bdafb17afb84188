//! Resolves the regular expressions that consumer group members subscribe with.
//!
//! Source: `TopicRegexResolver`, `Utils.throwIfRegularExpressionIsInvalid`.

use super::consumer::record::ResolvedExpression;
use super::error::{DetailedGroupError, GroupError};
use crate::metadata::ClusterImage;
use crate::re2j::{InvalidExpression, compile};
use crate::types::TimestampMs;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Resolves expressions to the topics that the client may see.
///
/// # Errors
/// One of them is invalid, or costs too much.
pub(super) fn resolve(
    expressions: Vec<Arc<str>>,
    image: &ClusterImage,
    may_see: impl Fn(&str) -> bool,
    now: TimestampMs,
) -> Result<Vec<(Arc<str>, ResolvedExpression)>, DetailedGroupError> {
    let version = image.position.offset.0;
    let resolve = |expression: Arc<str>| {
        let topics = matching(&expression, image).map_err(|reason| invalid_expression(&expression, &reason))?;
        let topics = topics.into_iter().filter(|name| may_see(name)).map(Arc::from).collect();
        Ok((expression, ResolvedExpression { topics, version, at: now }))
    };
    expressions.into_iter().map(resolve).collect()
}

fn matching<'a>(expression: &str, image: &'a ClusterImage) -> Result<BTreeSet<&'a str>, InvalidExpression> {
    let expression = compile(expression)?;
    let mut topics = BTreeSet::new();
    for topic in image.topics() {
        if expression.matches(topic.name.as_str())? {
            topics.insert(topic.name.as_str());
        }
    }
    Ok(topics)
}

fn invalid_expression(expression: &str, reason: &InvalidExpression) -> DetailedGroupError {
    let mut shown: String = expression.chars().take(SHOWN_CHARS_MAX).collect();
    if shown.len() < expression.len() {
        shown.push('…');
    }
    let message = format!("SubscribedTopicRegex `{shown}` is not a valid regular expression: {reason}.");
    DetailedGroupError::new(GroupError::InvalidExpression, message)
}

/// How much of an expression an error message repeats.
const SHOWN_CHARS_MAX: usize = 1000;

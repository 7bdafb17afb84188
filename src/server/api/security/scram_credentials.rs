//! DescribeUserScramCredentials (key 50), version 0, and AlterUserScramCredentials (key 51), version 0 (KIP-554).
//!
//! Clients send a salted hash instead of the password. The broker stores only two keys that are derived from it and do not reveal the
//! password. A change applies to the next login when the broker responds.
//!
//! Source: `ScramImage.describe`, `ControllerApis.handleAlterUserScramCredentials`.

use crate::api::errors::{CLUSTER_AUTHORIZATION_FAILED, controller_error};
use crate::api::{Call, NodeContext};
use crate::kraft::controller::{InvalidScramChange, ScramChange};
use crate::metadata::{ScramCredential, ScramMechanism};
use crate::runtime::logging::info;
use crate::security::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN, credential};
use crate::security::{Operation, Resource};
use crate::wire::{ErrorCode, NONE};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
};
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeMap, HashMap};

pub(crate) fn describe(
    context: &NodeContext,
    call: &Call<'_>,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if let Err(code) = call.authorize(Operation::Describe, Resource::Cluster) {
        return DescribeUserScramCredentialsResponse::default()
            .with_error_code(code.code())
            .with_error_message(Some(StrBytes::from_static_str(CLUSTER_AUTHORIZATION_FAILED)));
    }
    let known = &context.image().scram_users;
    let users = request.users.unwrap_or_default();
    let mut counts = HashMap::<&StrBytes, usize>::new();
    users.iter().for_each(|user| *counts.entry(&user.name).or_default() += 1);
    let mut results = Vec::new();
    for user in &users {
        match (counts.remove(&user.name), known.get(user.name.as_str())) {
            (None, _) => {}
            (Some(1), Some(credentials)) => results.push(described(user.name.clone(), credentials)),
            (Some(count), _) => results.push(error_result(&user.name, count)),
        }
    }
    if users.is_empty() {
        results.extend(
            known.iter().map(|(user, credentials)| described(StrBytes::from_string(user.clone()), credentials)),
        );
    }
    // Without an error, Kafka's message is empty, not null.
    let no_text = Some(StrBytes::from_static_str(""));
    DescribeUserScramCredentialsResponse::default().with_error_message(no_text).with_results(results)
}

fn described(
    user: StrBytes,
    credentials: &BTreeMap<ScramMechanism, ScramCredential>,
) -> DescribeUserScramCredentialsResult {
    let credentials = credentials.iter().map(|(mechanism, credential)| {
        let iterations = i32::try_from(credential.iterations).unwrap_or(i32::MAX);
        CredentialInfo::default().with_mechanism(mechanism.code()).with_iterations(iterations)
    });
    DescribeUserScramCredentialsResult::default().with_user(user).with_credential_infos(credentials.collect())
}

fn error_result(user: &StrBytes, times_asked: usize) -> DescribeUserScramCredentialsResult {
    let (code, text) = if times_asked > 1 {
        let text = format!("Cannot describe SCRAM credentials for the same user twice in a single request: {user}");
        (ErrorCode::DuplicateResource, text)
    } else {
        let text = format!("Attempt to describe a user credential that does not exist: {user}");
        (ErrorCode::ResourceNotFound, text)
    };
    DescribeUserScramCredentialsResult::default()
        .with_user(user.clone())
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_string(text)))
}

pub(crate) async fn alter(
    context: &NodeContext,
    call: &Call<'_>,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let deletions = request.deletions.iter().map(|deletion| ScramChange {
        user: deletion.name.to_string(),
        mechanism: ScramMechanism::from_code(deletion.mechanism),
        credential: None,
    });
    let changes: Vec<ScramChange> = deletions.chain(request.upsertions.iter().map(upsertion)).collect();
    let all = |changes: Vec<ScramChange>, code: ErrorCode, text: &str| {
        let users: BTreeMap<String, ()> = changes.into_iter().map(|change| (change.user, ())).collect();
        users.into_keys().map(|user| result(user, code.code(), Some(text.to_owned()))).collect()
    };
    let results = if let Err(code) = call.authorize(Operation::Alter, Resource::Cluster) {
        all(changes, code, CLUSTER_AUTHORIZATION_FAILED)
    } else {
        let decision = async { context.controller()?.alter_scram_credentials(&changes).await };
        match decision.await {
            Ok(altered) => altered
                .reply
                .into_iter()
                .map(|(user, outcome)| match outcome {
                    Ok(()) => {
                        let (client_id, peer) = (call.client_id, call.client.peer);
                        info!(scram_user = user, client_id, %peer, principal = %call.client.principal, user = call.client.user(), "client changed SCRAM credentials");
                        result(user, NONE, None)
                    }
                    Err(invalid) => result(user, error_code(invalid).code(), Some(invalid.to_string())),
                })
                .collect(),
            Err(error) => all(changes, controller_error(&error), &error.to_string()),
        }
    };
    AlterUserScramCredentialsResponse::default().with_results(results)
}

fn upsertion(wanted: &ScramCredentialUpsertion) -> ScramChange {
    let mechanism = ScramMechanism::from_code(wanted.mechanism);
    let iterations = u32::try_from(wanted.iterations).unwrap_or(0);
    let credential = match (mechanism, iterations) {
        (_, ..ITERATIONS_MIN) => Err("Too few iterations"),
        (_, iterations) if iterations > ITERATIONS_MAX => Err("Too many iterations"),
        (None, _) => Err("Unknown SCRAM mechanism"),
        (Some(mechanism), iterations) => {
            Ok(credential(mechanism, wanted.salt.to_vec(), iterations, &wanted.salted_password))
        }
    };
    ScramChange { user: wanted.name.to_string(), mechanism, credential: Some(credential) }
}

fn error_code(invalid: InvalidScramChange) -> ErrorCode {
    match invalid {
        InvalidScramChange::Twice => ErrorCode::DuplicateResource,
        InvalidScramChange::Unacceptable(_) => ErrorCode::UnacceptableCredential,
        InvalidScramChange::Mechanism => ErrorCode::UnsupportedSaslMechanism,
        InvalidScramChange::Absent => ErrorCode::ResourceNotFound,
    }
}

fn result(user: String, code: i16, text: Option<String>) -> AlterUserScramCredentialsResult {
    AlterUserScramCredentialsResult::default()
        .with_user(StrBytes::from_string(user))
        .with_error_code(code)
        .with_error_message(text.map(StrBytes::from_string))
}

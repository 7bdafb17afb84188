//! CreateDelegationToken (key 38), RenewDelegationToken (key 39), ExpireDelegationToken (key 40) and DescribeDelegationToken (key 41)
//! (KIP-48).
//!
//! Always return an error, like Apache Kafka without `delegation.token.secret.key`. The broker lists these APIs because clients derive
//! its release from the APIs that it supports.
//!
//! Source: `KafkaApis.allowTokenRequests`, `DelegationTokenControlManager`.

use crate::api::{Call, Services};
use crate::security::Principal;
use crate::wire::ErrorCode;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use kafka_protocol::protocol::StrBytes;

/// The timestamps of a failed request (`DelegationTokenManager.ErrorTimestamp`).
const NEVER: i64 = -1;

/// The error. Anonymous clients may not request tokens at all.
fn refusal(call: &Call<'_>) -> i16 {
    match call.client.principal == Principal::anonymous() {
        true => ErrorCode::DelegationTokenRequestNotAllowed.code(),
        false => ErrorCode::DelegationTokenAuthDisabled.code(),
    }
}

pub(crate) fn create(
    _services: &Services,
    call: &Call<'_>,
    request: CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    let requester = &call.client.principal;
    let (kind, name) =
        (StrBytes::from_static_str(requester.kind()), StrBytes::from_string(requester.name().to_owned()));
    let owner = request.owner_principal_name.filter(|name| !name.is_empty());
    let (owner_kind, owner) = match owner {
        Some(owner) => (request.owner_principal_type.unwrap_or_default(), owner),
        None => (kind.clone(), name.clone()),
    };
    let answer = CreateDelegationTokenResponse::default()
        .with_error_code(refusal(call))
        .with_principal_type(owner_kind)
        .with_principal_name(owner)
        .with_issue_timestamp_ms(NEVER)
        .with_expiry_timestamp_ms(NEVER)
        .with_max_timestamp_ms(NEVER);
    match call.version {
        3.. => answer.with_token_requester_principal_type(kind).with_token_requester_principal_name(name),
        _ => answer,
    }
}

pub(crate) fn renew(
    _services: &Services,
    call: &Call<'_>,
    _request: RenewDelegationTokenRequest,
) -> RenewDelegationTokenResponse {
    RenewDelegationTokenResponse::default().with_error_code(refusal(call)).with_expiry_timestamp_ms(NEVER)
}

pub(crate) fn expire(
    _services: &Services,
    call: &Call<'_>,
    _request: ExpireDelegationTokenRequest,
) -> ExpireDelegationTokenResponse {
    ExpireDelegationTokenResponse::default().with_error_code(refusal(call)).with_expiry_timestamp_ms(NEVER)
}

pub(crate) fn describe(
    _services: &Services,
    call: &Call<'_>,
    _request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    DescribeDelegationTokenResponse::default().with_error_code(refusal(call))
}

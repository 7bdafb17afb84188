//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken, for unauthenticated clients.

use kafka_protocol::messages::create_delegation_token_request::CreatableRenewers;
use kafka_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};

use crate::scenarios::scenario::Run;
use crate::support::requests::text;

pub fn create(run: &mut Run) {
    let renewer = |kind: &str| {
        let renewer = CreatableRenewers::default().with_principal_type(text(kind)).with_principal_name(text("bob"));
        CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1).with_renewers(vec![renewer])
    };
    run.step("for oneself", &CreateDelegationTokenRequest::default().with_max_lifetime_ms(1000));
    run.step("with a renewer", &renewer("User"));
    run.step("with a renewer that is not a user", &renewer("Group"));
    if run.version() >= 3 {
        let owned = CreateDelegationTokenRequest::default().with_owner_principal_type(Some(text("User")));
        run.step("for another owner", &owned.clone().with_owner_principal_name(Some(text("alice"))));
        run.step("for nobody", &owned.with_owner_principal_name(Some(text(""))));
    }
}

pub fn renew(run: &mut Run) {
    run.step(
        "a token",
        &RenewDelegationTokenRequest::default().with_hmac(vec![7; 32].into()).with_renew_period_ms(1000),
    );
}

pub fn expire(run: &mut Run) {
    let request = ExpireDelegationTokenRequest::default().with_hmac(vec![7; 32].into());
    run.step("a token", &request.with_expiry_time_period_ms(-1));
}

pub fn describe(run: &mut Run) {
    run.step("all", &DescribeDelegationTokenRequest::default().with_owners(None));
    let owner = DescribeDelegationTokenOwner::default().with_principal_type(text("User"));
    let owners = vec![owner.with_principal_name(text("alice"))];
    run.step("those of a user", &DescribeDelegationTokenRequest::default().with_owners(Some(owners)));
}

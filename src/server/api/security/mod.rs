//! The APIs for ACLs, SCRAM credentials and delegation tokens. Logins belong to `server::connection`.

pub(super) mod acls;
pub(super) mod delegation_tokens;
pub(super) mod scram_credentials;

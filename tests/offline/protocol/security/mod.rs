//! Logins, credentials and ACLs.

mod acls;
mod logins;
mod scram_credentials;

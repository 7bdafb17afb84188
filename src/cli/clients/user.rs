//! `klamm user`: SCRAM credentials.
//!
//! Invariants:
//! * a password is never a command-line argument, because other users of the machine can read these;
//! * only the salted hash of a password is sent to the cluster.

use super::acl::has_rules;
use crate::client::{Cluster, Destination, check, salted_password, text};
use crate::input::password_input;
use crate::output::{Table, cells, report_done};
use crate::tools::losses::ACLS_REMAIN;
use crate::{ClusterCommand, Confirmation, Failure, printable, usage, with_cluster};
use clap::Subcommand;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use std::process::ExitCode;

const ITERATIONS: u32 = 4096;
/// Codes of the mechanisms in requests.
const MECHANISMS: [(i8, &str); 2] = [(1, "SCRAM-SHA-256"), (2, "SCRAM-SHA-512")];

/// The subcommands of `klamm user`.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Command {
    /// List users with SCRAM credentials.
    #[command(visible_alias = "ls")]
    List,
    /// Create a user or change its password.
    #[command(
        after_help = "Prompts for the password, or reads it from standard input if that is not a terminal. The user can
then log in with SCRAM-SHA-256 or SCRAM-SHA-512, if the listener enables that mechanism.

Example:
  echo secret | klamm user set alice"
    )]
    #[command(visible_alias = "create", aliases = ["add", "passwd"])]
    Set {
        /// Name of the user.
        user: String,
    },
    /// Delete a user's credentials.
    #[command(visible_alias = "rm", aliases = ["remove", "del"])]
    Delete {
        /// Name of the user.
        user: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(crate) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List => {
                let mut table = Table::new(&["user", "mechanism", "iterations"]);
                for (user, mechanism, iterations) in users(cluster).await? {
                    let name = MECHANISMS.iter().find(|(code, _)| *code == mechanism).map(|(_, name)| *name);
                    table.row(cells![user, name, iterations]);
                }
                arguments.output.print(&table)?;
            }
            Command::Set { user } => {
                let password = password_input::read(&format!("New password for {user}: "))?;
                let credential = |(mechanism, name): &(i8, &str)| {
                    let (salt, salted) = salted_password(name, &password, ITERATIONS);
                    ScramCredentialUpsertion::default()
                        .with_name(text(user))
                        .with_mechanism(*mechanism)
                        .with_iterations(ITERATIONS as i32)
                        .with_salt(salt.into())
                        .with_salted_password(salted.into())
                };
                // A request can contain a user only once.
                for credential in MECHANISMS.iter().map(credential) {
                    alter(cluster, AlterUserScramCredentialsRequest::default().with_upsertions(vec![credential]))
                        .await?;
                }
                report_done(format_args!("set the password of user {user}"));
            }
            Command::Delete { user, confirmation } => {
                let known = users(cluster).await?.into_iter().filter(|(name, ..)| name == user);
                let deletions = known.map(|(_, mechanism, _)| {
                    ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(mechanism)
                });
                let deletions: Vec<_> = deletions.collect();
                if deletions.is_empty() {
                    return Err(usage(format!("unknown user {user}: `klamm user list` lists all users")));
                }
                if confirmation.confirm(&deletion_preview(cluster, user).await, "Delete this user?")? {
                    for credential in deletions {
                        alter(cluster, AlterUserScramCredentialsRequest::default().with_deletions(vec![credential]))
                            .await?;
                    }
                    report_done(format_args!("deleted user {user}"));
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn deletion_preview(cluster: &mut Cluster, user: &str) -> String {
    let mut preview = format!("User {} will no longer be able to log in.\n", printable(user));
    if cluster.settings().protocol.has_login && cluster.settings().login.user == user {
        preview += "You are logged in as this user. Make sure that another one can manage users.\n";
    }
    if has_rules(cluster, user).await {
        preview += ACLS_REMAIN;
    }
    preview
}

/// Name, mechanism and iterations.
async fn users(cluster: &mut Cluster) -> Result<Vec<(String, i8, i32)>, Failure> {
    let request = DescribeUserScramCredentialsRequest::default().with_users(None);
    let response = cluster.ask(Destination::Controller, |_| request).await?;
    check(response.error_code, response.error_message.as_deref(), "could not list users")?;
    let mut users = Vec::new();
    for user in response.results {
        let infos = user.credential_infos.iter().map(|info| (user.user.to_string(), info.mechanism, info.iterations));
        users.extend(infos);
    }
    users.sort_unstable();
    Ok(users)
}

async fn alter(cluster: &mut Cluster, request: AlterUserScramCredentialsRequest) -> Result<(), Failure> {
    for result in cluster.ask(Destination::Controller, |_| request).await?.results {
        check(result.error_code, result.error_message.as_deref(), format!("user {}", result.user.as_str()))?;
    }
    Ok(())
}

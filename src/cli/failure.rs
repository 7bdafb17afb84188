//! The error of the commands that connect to a cluster, and how it is reported.

use super::{FAILED, UNREACHABLE, USAGE, printable};
use crate::client::Error;
use crate::remote;
use crate::tools::schema;
use klamm_services::tier::restore;
use std::io::{self, ErrorKind};
use std::process::ExitCode;

const HINT_WITHOUT_CLUSTER: &str =
    "set the address with -b HOST:PORT or KLAMM_BROKERS, or start a temporary broker with `klamm dev`";
pub(super) const HINT_WITH_CLUSTER: &str = "the bootstrap server responded, so this broker is down, advertises a wrong address, or is at a \
    connection limit (max.connections.per.ip, max.connections): try again, or run `klamm cluster health`";

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Client(#[from] Error),
    #[error("{0}")]
    System(#[from] io::Error),
    #[error(transparent)]
    Schema(#[from] schema::Error),
    #[error(transparent)]
    Bucket(#[from] remote::Error),
    #[error(transparent)]
    Restore(#[from] restore::Error),
}

/// An invalid argument or input.
pub(super) fn usage(reason: impl Into<String>) -> Failure {
    Failure::Client(Error::Usage(reason.into()))
}

/// Reports that a [`Producer`](crate::client::Producer) is retrying.
pub(super) fn report_retries(error: &Error) {
    eprintln!("klamm: {}. Retrying for up to delivery.timeout.ms", printable(error));
}

/// Reports that a [`Reader`](crate::client::Reader) is waiting for a leader.
pub(super) fn report_wait(error: &Error) {
    eprintln!("klamm: {}. Waiting for a leader", printable(error));
}

/// The exit code of a command that only prints. A reader that closed the pipe early, such as `head`, is no error.
pub(super) fn exit_code(written: io::Result<()>) -> ExitCode {
    written.map_or_else(|error| explain(&error.into()), |()| ExitCode::SUCCESS)
}

pub(super) fn explain(failure: &Failure) -> ExitCode {
    explain_with_hint(failure, HINT_WITHOUT_CLUSTER)
}

/// Reports an error, with `hint` if a broker is unreachable. Returns the exit code.
pub(super) fn explain_with_hint(failure: &Failure, hint: &str) -> ExitCode {
    let code = match failure {
        // The reader closed the pipe early, as `head` does.
        Failure::System(error) if error.kind() == ErrorKind::BrokenPipe => return ExitCode::SUCCESS,
        Failure::Client(Error::Unreachable { .. }) => UNREACHABLE,
        Failure::Client(Error::Usage(_))
        | Failure::Schema(schema::Error::Config(_))
        | Failure::Bucket(remote::Error::Settings(_))
        | Failure::Restore(restore::Error::NotEmpty(_) | restore::Error::Selection(_)) => USAGE,
        Failure::Client(
            Error::Refused(_)
            | Error::Unsupported { .. }
            | Error::Unreadable { .. }
            | Error::OtherCluster { .. }
            | Error::Damaged(_),
        )
        | Failure::System(_)
        | Failure::Bucket(_)
        | Failure::Restore(_)
        | Failure::Schema(_) => FAILED,
    };
    eprintln!("klamm: {}", printable(failure));
    if code == UNREACHABLE {
        eprintln!("klamm: {hint}");
    }
    ExitCode::from(code)
}

//! `klamm tier discard`.

use crate::output::report_done;
use crate::remote::Store;
use crate::{Confirmation, Failure, printable, usage};
use klamm_services::tier::discard::{Discard, Error};
use std::process::ExitCode;
use std::sync::Arc;

pub(super) async fn run(url: &str, keys: &[String], confirmation: Confirmation) -> Result<ExitCode, Failure> {
    let store = Store::open_for_command(url)?;
    let checked = check_all(&store, keys).await?;
    let effects = keys.iter().zip(&checked).map(|(key, discard)| format!("{key}: {}\n", discard.effect));
    if confirmation.confirm(&String::from_iter(effects), "Delete that from the bucket?")? {
        // Somebody may have repaired an object during the question.
        for (key, discard) in keys.iter().zip(check_all(&store, keys).await?) {
            discard.delete(&store).await?;
            report_done(format_args!("discarded {}", printable(key)));
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn check_all(store: &Arc<Store>, keys: &[String]) -> Result<Vec<Discard>, Failure> {
    let mut checked = Vec::new();
    for key in keys {
        checked.push(Discard::check(store, key).await.map_err(|error| match error {
            Error::Bucket(error) => error.into(),
            Error::Refused(reason) => usage(format!("cannot discard {key}: {reason}")),
        })?);
    }
    Ok(checked)
}

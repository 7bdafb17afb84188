//! `klamm health`: checks whether a running broker is ready, for example as the health check of a container.
//!
//! Invariant: the exit code is 0 if the broker is ready, 1 if it is not or does not respond, 2 if its admin listener is disabled.

use super::{FAILED, USAGE, fail, printable};
use crate::client::encrypt_unchecked;
use clap::Args;
use klamm_config::{BrokerConfig, Environment, HostPort};
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(5);
/// The response is one sentence.
const RESPONSE_BYTES_MAX: u64 = 4096;

/// Arguments of `klamm health`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "The command queries the broker's admin listener. It takes the address from KLAMM_ADMIN_LISTEN,
or else from `listen` under [admin] in the configuration file. The default is 127.0.0.1:9644.")]
pub(super) struct Arguments {
    /// Read the address of the admin listener from this configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let listener = BrokerConfig::admin_address(&Environment::from_process(), arguments.config.as_deref());
    let (address, has_tls) = match listener {
        Ok((Some(address), has_tls)) => (address, has_tls),
        Ok((None, _)) => {
            return fail(USAGE, "the admin listener is disabled: set `listen` under [admin], or KLAMM_ADMIN_LISTEN");
        }
        Err(error) => return fail(USAGE, printable(error)),
    };
    let runtime = Builder::new_current_thread().enable_all().build();
    let response = runtime.and_then(|runtime| runtime.block_on(get(&address, has_tls, "readyz", RESPONSE_BYTES_MAX)));
    match response {
        Ok((is_ready, sentence)) => {
            println!("{}", printable(sentence.trim_end()));
            if is_ready { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
        }
        Err(error) if !has_tls && error.kind() == io::ErrorKind::InvalidData => fail(
            FAILED,
            format_args!(
                "could not reach a broker at {address}: the response is not HTTP, so the listener may use TLS. If the broker has \
                 `tls = true` under [admin], run `klamm health --config FILE` with its configuration file"
            ),
        ),
        Err(error) => fail(FAILED, format_args!("could not reach a broker at {address}: {error}")),
    }
}

/// Requests a page of the admin listener. Returns whether the status is 200, and the text.
pub(super) async fn get(address: &HostPort, has_tls: bool, page: &str, bytes_max: u64) -> io::Result<(bool, String)> {
    let host = if address.host.is_empty() { "127.0.0.1" } else { &address.host };
    let response = timeout(TIMEOUT, async {
        let stream = TcpStream::connect((host, address.port)).await?;
        if has_tls {
            exchange(encrypt_unchecked(stream).await.map_err(io::Error::other)?, page, bytes_max).await
        } else {
            exchange(stream, page, bytes_max).await
        }
    });
    response.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    page: &str,
    bytes_max: u64,
) -> io::Result<(bool, String)> {
    stream.write_all(format!("GET /{page} HTTP/1.0\r\nHost: klamm\r\n\r\n").as_bytes()).await?;
    let mut response = Vec::new();
    stream.take(bytes_max).read_to_end(&mut response).await?;
    let response = String::from_utf8_lossy(&response);
    let (head, sentence) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::InvalidData)?;
    Ok((head.split(' ').nth(1) == Some("200"), sentence.to_owned()))
}

//! Separate threads for a broker whose caller has a single-threaded runtime. A test may block that thread to wait for a client.

use std::future::Future;
use std::io;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

/// The number of worker threads.
const WORKERS: usize = 2;

/// A runtime for one broker. Dropping it stops its threads without waiting for them.
#[derive(Debug)]
pub(super) struct Threads(Option<Runtime>);

impl Threads {
    /// Starts the threads, or returns `None` if the caller's runtime has several.
    pub(super) fn if_needed() -> io::Result<Option<Threads>> {
        if Handle::current().runtime_flavor() != RuntimeFlavor::CurrentThread {
            return Ok(None);
        }
        let runtime =
            Builder::new_multi_thread().worker_threads(WORKERS).thread_name("klamm-worker").enable_all().build()?;
        Ok(Some(Threads(Some(runtime))))
    }

    /// Runs a future on these threads.
    pub(super) async fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let runtime = self.0.as_ref().expect("the runtime exists until drop");
        runtime.spawn(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Broker;
    use std::io::{Read, Write};
    use std::net::TcpStream;
    use std::time::Duration;

    #[tokio::test]
    async fn a_client_that_blocks_the_only_thread_is_served() {
        let broker = Broker::builder().ephemeral().start().await.unwrap();
        let mut client = TcpStream::connect(broker.address()).unwrap();
        client.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        // ApiVersions 0, without a client id.
        client.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff]).unwrap();
        let mut answer = [0; 8];
        client.read_exact(&mut answer).unwrap();
        assert_eq!(answer[4..], [0, 0, 0, 7], "the correlation ID is that of the request");
        broker.shutdown().await.unwrap();
    }
}

//! Connections within this process.

use crate::system;
use std::io;
use tokio::net::TcpStream;

/// Two sockets that are connected with each other. Must be called within a tokio runtime.
///
/// # Errors
/// The process has no free file descriptors.
pub fn connected_pair() -> io::Result<(TcpStream, TcpStream)> {
    let (near, far) = system::connected_pair()?;
    let stream = |socket: std::net::TcpStream| {
        socket.set_nonblocking(true)?;
        TcpStream::from_std(socket)
    };
    Ok((stream(near)?, stream(far)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn bytes_arrive_until_one_side_closes() {
        let (mut near, mut far) = connected_pair().unwrap();
        near.write_all(b"a request").await.unwrap();
        drop(near);
        let mut received = Vec::new();
        far.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, b"a request");
    }
}

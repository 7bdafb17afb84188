//! Sockets, with or without TLS: accepts connections, reads frames and sends responses.
//!
//! Invariants:
//! * this module does not interpret frames;
//! * memory grows with the bytes that arrived, not with announced lengths;
//! * a waiting connection holds no read buffer.

mod budget;
mod buffer_pool;
mod handshake;
mod input;
mod listener;
mod other_protocol;
mod output;
mod pair;
mod stream;
mod tls;

pub use budget::{Budget, Charge};
pub use handshake::HandshakeError;
pub use input::{Expects, FrameError, Input};
pub use listener::Listener;
pub use output::{Sent, send, send_at_once};
pub use pair::connected_pair;
pub use stream::{Disconnector, Stream};

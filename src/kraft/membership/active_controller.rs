//! The controller to which a broker sends its requests.

use crate::types::BrokerId;

/// The active controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveController {
    /// Its node id.
    pub id: BrokerId,
    /// The epoch of its election.
    pub epoch: i32,
    /// Its address, as HOST:PORT.
    pub address: String,
}

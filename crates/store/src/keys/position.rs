//! Replication IDs and offsets.

use std::fmt;
use std::str::FromStr;

use sim_core::{NodeId, ParseNodeIdError, RngStream};

/// A replication ID of 40 hex digits, in the same format as a node ID (§0.5). Two servers with the
/// same ID and offset have the same data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicationId(NodeId);

impl ReplicationId {
    /// The placeholder printed when there is no ID.
    pub const NONE: &str = "0000000000000000000000000000000000000000";

    /// Generates the ID for a new replication history.
    #[must_use]
    pub fn random(stream: &mut RngStream) -> ReplicationId {
        ReplicationId(NodeId::random(stream))
    }
}

/// A replication ID and offset, which together identify a state of the dataset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationPosition {
    pub id: ReplicationId,
    /// The number of bytes of the replication stream processed so far.
    pub offset: u64,
}

impl fmt::Display for ReplicationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for ReplicationId {
    type Err = ParseNodeIdError;

    fn from_str(text: &str) -> Result<ReplicationId, ParseNodeIdError> {
        text.parse().map(ReplicationId)
    }
}

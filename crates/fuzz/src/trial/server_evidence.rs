//! The record of a run on a real server, which is stored with a finding.

use serde::{Deserialize, Serialize};

/// The run of a shrunk test case on a real server. It is stored, so that reports need no server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerEvidence {
    /// The product and its version.
    #[serde(rename = "server")]
    pub(crate) server_label: String,
    /// The failure that `sim run` reports.
    pub(crate) failure: String,
    /// The output of `sim timeline`.
    pub(crate) timeline: String,
}

//! The findings about clients other than workloads. The audit of real clients is in `sim-advice`,
//! because the playground does not need it.

use std::collections::BTreeSet;

use sim_core::time::Time;
use sim_engine::network::NodeNo;
use sim_engine::workload::WriteLossCause;

/// The audited traffic of real clients and of the script's commands.
#[derive(Debug, Clone, Default)]
pub struct ClientTraffic {
    /// The timeline rows for real clients, in chronological order.
    pub rows: Vec<ClientRow>,
    /// The totals for real clients, if there were any.
    pub summary: Option<String>,
    /// The first lost write of each key, in chronological order.
    pub losses: Vec<ClientLoss>,
    /// The keys with acknowledged writes that may or may not have survived.
    pub undecided_keys: BTreeSet<String>,
}

/// A series of similar events on the connections of real clients.
#[derive(Debug, Clone)]
pub struct ClientRow {
    pub at: Time,
    pub until: Time,
    /// The row's kind, as used in JSON output.
    pub kind: &'static str,
    pub text: String,
}

/// An acknowledged write that was lost.
#[derive(Debug, Clone)]
pub struct ClientLoss {
    pub key: String,
    /// The name of the command, in uppercase.
    pub command: String,
    /// When the write was acknowledged, and by which node.
    pub acknowledged: (Time, NodeNo),
    pub cause: WriteLossCause,
    /// The time by which the write had been lost.
    pub lost_at: Time,
}

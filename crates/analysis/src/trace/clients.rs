//! The findings about clients other than workloads. The audit of real clients is in `sim-advice`,
//! because the playground does not need it.

use std::collections::BTreeSet;

use sim_core::Time;
use sim_engine::{NodeNo, WriteLossCause};

/// The audited traffic of real clients and of the script's commands.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientTraffic {
    /// The timeline rows for real clients, in chronological order.
    pub(crate) rows: Vec<ClientRow>,
    /// The totals for real clients, if there were any.
    pub(crate) summary: Option<String>,
    /// The first lost write of each key, in chronological order.
    pub(crate) losses: Vec<ClientLoss>,
    /// The keys with acknowledged writes that may or may not have survived.
    pub(crate) undecided_keys: BTreeSet<String>,
}

/// A series of similar events on the connections of real clients.
#[derive(Debug, Clone)]
pub(crate) struct ClientRow {
    pub(crate) at: Time,
    pub(crate) until: Time,
    /// The row's kind, as used in JSON output.
    pub(crate) kind: &'static str,
    pub(crate) text: String,
}

/// An acknowledged write that was lost.
#[derive(Debug, Clone)]
pub(crate) struct ClientLoss {
    pub(crate) key: String,
    /// The name of the command, in uppercase.
    pub(crate) command: String,
    /// When the write was acknowledged, and by which node.
    pub(crate) acknowledged: (Time, NodeNo),
    pub(crate) cause: WriteLossCause,
    /// The time by which the write had been lost.
    pub(crate) lost_at: Time,
}

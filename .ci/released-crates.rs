//! Released uses of the `sim-*` crates that the tests of no release cover.

use sim_engine::cluster::{Cluster, ClusterBuilder, ClusterError};
use sim_node::table::{PeerIx, Table};
use sim_tools::incident::{LogAnalysis, LogReader};

fn main() {}

fn start(builder: ClusterBuilder) -> Result<Cluster, ClusterError> {
    builder.start()
}

fn analyse(reader: LogReader) -> Option<LogAnalysis> {
    LogAnalysis::of(reader, None, &[]).ok()
}

fn clear_reports(table: &mut Table, peer: PeerIx) {
    table.change_reports(peer, |reports| reports.clear());
}

//! Extracts currentEpoch from the last line of nodes.conf or from CLUSTER INFO.

use crate::listing::lines::lines;

/// Returns the greatest currentEpoch in `text`, if any.
pub(super) fn max_current_epoch(text: &str) -> Option<u64> {
    lines(text).into_iter().filter_map(|line| parse_current_epoch(line.text)).max()
}

/// Parses `vars currentEpoch 6 lastVoteEpoch 0` or `cluster_current_epoch:6`.
fn parse_current_epoch(line: &str) -> Option<u64> {
    let names = ["vars currentEpoch ", "cluster_current_epoch:"];
    let (_, after) = names.into_iter().find_map(|name| line.split_once(name))?;
    let end = after.find(|c: char| !c.is_ascii_digit()).unwrap_or(after.len());
    after[..end].parse().ok()
}

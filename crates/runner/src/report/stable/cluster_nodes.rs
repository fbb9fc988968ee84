//! The stable form of CLUSTER NODES, CLUSTER REPLICAS and nodes.conf.

use std::collections::BTreeSet;

use crate::report::stable::EpochMode;
use crate::report::stable::names::StableNames;
use sim_core::NodeId;

/// The columns of a line, except for the ping times. They stay text, so that a snapshot also shows
/// flags that only a real server knows.
#[derive(Clone, Copy)]
struct ListingColumns<'a> {
    /// The text that redis-cli prints before the entry, such as `1) "`.
    prefix: &'a str,
    id: &'a str,
    address: &'a str,
    flags: &'a str,
    master: &'a str,
    epoch: &'a str,
    link: &'a str,
    /// The rest of the line: the slots with a leading space, and any closing quote.
    rest: &'a str,
}

impl<'a> ListingColumns<'a> {
    fn parse(line: &'a str) -> Option<ListingColumns<'a>> {
        // The entry starts at the first node ID, because redis-cli may print a prefix.
        let id = line.split([' ', '"', ':']).find(|word| word.parse::<NodeId>().is_ok())?;
        let (prefix, entry) = line.split_at(line.find(id)?);

        let columns: Vec<&str> = entry.splitn(8, ' ').collect();
        let [_, address, flags, master, _ping_sent, _pong_received, epoch, tail] = columns[..]
        else {
            return None;
        };
        let link = ["connected", "disconnected"].into_iter().find(|link| tail.starts_with(link))?;
        let rest = &tail[link.len()..];
        Some(ListingColumns { prefix, id, address, flags, master, epoch, link, rest })
    }

    fn has_flag(&self, flag: &str) -> bool {
        self.flags.split(',').any(|other| other == flag)
    }

    fn to_stable_line(self, epochs: EpochMode) -> String {
        let ListingColumns { prefix, flags, master, epoch, link, rest, .. } = self;

        // A node uses a random ID for a peer until their handshake completes.
        let id = if self.has_flag("handshake") { "?" } else { self.id };

        // The auxiliary fields of nodes.conf, which follow the hostname, include a random shard ID.
        let address: Vec<&str> =
            self.address.split(',').take(2).filter(|part| !part.is_empty()).collect();
        let mut line = format!("{prefix}{id} {} {flags} {master}", address.join(","));
        if epochs == EpochMode::Kept {
            line += &format!(" epoch={epoch}");
        }

        // The link to an unreachable peer counts as connected during each attempt to reconnect.
        if !self.has_flag("fail") && !self.has_flag("fail?") {
            line += &format!(" {link}");
        }
        line + rest
    }
}

pub(super) fn rewrite(lines: &mut [String], names: &StableNames, epochs: EpochMode) {
    sort_listings(lines, names, &|entry| entry.to_stable_line(epochs));
}

/// Sorts the listings and sets their ping times and omitted epochs to 0. A filter such as `cut` makes
/// the lines unrecognisable, so this has to happen before it runs, with all columns in place.
pub(super) fn prepare_for_pipe(output: &str, names: &StableNames, epochs: EpochMode) -> String {
    let mut lines: Vec<String> = output.split('\n').map(str::to_owned).collect();
    sort_listings(&mut lines, names, &|entry| {
        let ListingColumns { prefix, id, address, flags, master, epoch, link, rest } = entry;
        let epoch = if epochs == EpochMode::Kept { epoch } else { "0" };
        format!("{prefix}{id} {address} {flags} {master} 0 0 {epoch} {link}{rest}")
    });
    lines.join("\n")
}

/// Sorts each CLUSTER NODES listing in `lines` by stable node name, and rewrites it with `format`.
fn sort_listings(
    lines: &mut [String],
    names: &StableNames,
    format: &dyn Fn(ListingColumns<'_>) -> String,
) {
    let mut start = 0;
    while start < lines.len() {
        let listing = leading_listing(&lines[start..]);
        let mut sorted = listing.clone();
        sorted.sort_by_cached_key(|entry| (names.get(entry.id), entry.address));

        // The prefix, such as an array index that redis-cli prints, stays on its original line.
        let mut rewritten = Vec::new();
        for (original, entry) in listing.iter().zip(sorted) {
            rewritten.push(format(ListingColumns { prefix: original.prefix, ..entry }));
        }
        lines[start..start + rewritten.len()].swap_with_slice(&mut rewritten);
        // If no listing starts here, move on by one line.
        start += rewritten.len().max(1);
    }
}

/// Parses the listing at the start of `lines`. A repeated ID belongs to the next listing.
fn leading_listing(lines: &[String]) -> Vec<ListingColumns<'_>> {
    let mut ids = BTreeSet::new();
    let mut listing = Vec::new();
    for entry in lines.iter().map_while(|line| ListingColumns::parse(line)) {
        if ids.contains(entry.id) {
            break;
        }
        ids.insert(entry.id);
        listing.push(entry);
    }
    listing
}

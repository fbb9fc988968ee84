//! Parses a step without its scenario.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use crate::node_directory::{GroupKind, NodeDirectory};
use crate::step::{self, Context, Entry};
use crate::words::Line;
use sim_core::{Span, Wall};

/// Parses a line, and assumes that every node it names exists. The node numbers in the result are
/// meaningless.
#[must_use]
pub fn parse(text: &str) -> Option<Entry> {
    let line = step::normalise_line(Line::detached(text)).ok()?.without_source();

    // This node stands for the rest of the cluster.
    let mut directory = NodeDirectory::default();
    directory.add(unused_address(&directory)).ok()?;

    let mut assumed = BTreeSet::new();
    loop {
        let rejected = match step::parse(&line, Context { roster: &directory, start: Wall(0) }) {
            Ok(entry) => return Some(entry),
            Err(error) => line.text.get(error.span)?,
        };
        let is_new = assumed.insert(rejected);
        if !is_new {
            return None;
        }
        assume_node(&mut directory, rejected);
    }
}

/// Returns the length of a plain `wait` in any spelling, or `None` for another step.
#[must_use]
pub fn wait_duration(text: &str) -> Option<Span> {
    match parse(text)? {
        Entry::Step { at: None, after: None, step, .. } => step.fixed_wait(),
        _ => None,
    }
}

fn assume_node(directory: &mut NodeDirectory, name: &str) {
    let on_loopback = name.parse::<u16>().ok().map(|port| (Ipv4Addr::LOCALHOST, port).into());
    let address = name.parse().ok().or(on_loopback).unwrap_or_else(|| unused_address(directory));
    let (Ok(node) | Err(node)) = directory.add(address);

    directory.add_alias(node, name, false);
    for (_, kind) in GroupKind::ALL {
        directory.add_to_group(kind, name, node);
    }
}

fn unused_address(directory: &NodeDirectory) -> SocketAddr {
    (Ipv4Addr::from_bits(directory.len() as u32), 1).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fixed_wait_has_a_duration() {
        for text in ["wait 2s", "sleep 2s", "wait 2 seconds"] {
            assert_eq!(wait_duration(text), Some(Span::secs(2)), "{text}");
        }
        for text in ["wait 1s..2s", "wait until cluster is ok", "kill 7000", "wait soon", ""] {
            assert_eq!(wait_duration(text), None, "{text}");
        }
    }
}

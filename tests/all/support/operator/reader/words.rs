//! Extracts nodes, slots and numbers from sentences, commands and replies.

use std::net::SocketAddr;

use crate::support::operator::snapshot::{Snapshot, has_slot, range};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Name {
    /// The port of an address. No two nodes of a test share one.
    Port(u16),
    IdPrefix(String),
    ForgottenMaster,
}

pub fn names(text: &str) -> Vec<Name> {
    let mut names = Vec::new();
    for word in text.split(' ').map(|word| word.trim_matches([',', '.', ':', '(', ')'])) {
        if let Ok(address) = word.parse::<SocketAddr>() {
            names.push(Name::Port(address.port()));
        } else if let Some(prefix) = word.strip_suffix('…') {
            names.push(Name::IdPrefix(prefix.to_owned()));
        } else if word == "forgotten" {
            names.push(Name::ForgottenMaster);
        }
    }
    names
}

pub fn number(text: &str, label: &str) -> Option<i64> {
    text.split_once(label)?.1.split_whitespace().next()?.parse().ok()
}

pub fn port_of(command: &str) -> u16 {
    number(command, " -p ").unwrap() as u16
}

/// Returns the port to which a command with MIGRATE sends its keys.
pub fn migration_port(command: &str) -> u16 {
    command.split(' ').skip_while(|word| *word != "migrate").nth(2).unwrap().parse().unwrap()
}

/// Returns true if a phrase such as `slots 0-99 and 200` includes `slot`.
pub fn includes(phrase: &str, slot: u16) -> bool {
    let mut ranges = phrase.split([' ', ',', '.', ':']).filter_map(range);
    ranges.any(|(first, last)| (first..=last).contains(&slot))
}

/// Returns the keys in the slots of a phrase. The listings resolve `the shard of slot 5`.
pub fn keys_of(phrase: &str, state: &Snapshot) -> Vec<usize> {
    let members = state.servers.iter().filter(|server| server.is_member());
    let entries = Vec::from_iter(members.flat_map(|server| server.entries()));
    let owner = |slot: u16| entries.iter().find(|entry| has_slot(entry, slot));
    let first_slot = number(phrase, "shard of slot ");

    let mut keys = Vec::from_iter(0..state.slots.len());
    keys.retain(|key| match first_slot {
        Some(first) => owner(first as u16) == owner(state.slots[*key].number()),
        None => includes(phrase, state.slots[*key].number()),
    });
    keys
}

//! Names recorded from real servers of the series between the modelled releases.
//!
//! A file in `tests/data/series` consists of paragraphs. The first line of a paragraph lists
//! servers, and the other lines list the names that only those servers have.

use std::collections::BTreeSet;

use sim_core::Release;
use sim_core::Release::{Redis, Valkey};

const SERVERS: [(&str, Release); 6] = [
    ("redis-8.0.6", Redis(8, 0, 6)),
    ("redis-8.6.2", Redis(8, 6, 2)),
    ("redis-8.8.0", Redis(8, 8, 0)),
    ("valkey-7.2.7", Valkey(7, 2, 7)),
    ("valkey-8.0.1", Valkey(8, 0, 1)),
    ("valkey-9.0.3", Valkey(9, 0, 3)),
];

/// Parses a recording, and returns each server's release with its names.
pub(crate) fn names_by_release(recording: &str) -> Vec<(Release, BTreeSet<&str>)> {
    let mut by_release = Vec::new();
    for (server, release) in SERVERS {
        let mut names = BTreeSet::new();
        for paragraph in recording.split("\n\n") {
            let (servers, listed) = paragraph.split_once('\n').unwrap();
            if servers.split(' ').any(|listed| listed == server) {
                names.extend(listed.split_whitespace());
            }
        }
        assert!(!names.is_empty(), "{server} is not recorded");
        by_release.push((release, names));
    }
    by_release
}

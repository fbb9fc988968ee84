//! Checks the guarantee of the SCAN commands while the data changes between their calls.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::support::size::sample;

/// A node that owns every slot.
struct ScannedNode(ReplyHarness);

impl ScannedNode {
    fn new(version: &str) -> ScannedNode {
        let mut lab = ReplyHarness::new(Mode::Cluster, Version::named(version).unwrap());
        let slots = (0..16_384).map(|slot| slot.to_string());
        lab.send(client(1), args(["CLUSTER".into(), "ADDSLOTS".into()].into_iter().chain(slots)));
        lab.wait(4_000);
        lab.replies.clear();
        ScannedNode(lab)
    }

    /// Returns the strings and integers of a command's reply.
    fn ask(&mut self, command: &str) -> Vec<String> {
        self.0.send(client(1), split(command));
        let (mut lines, (_, reply)) = (Vec::new(), self.0.replies.pop().unwrap());
        render(&mut reply.unwrap().as_slice(), 0, &mut lines);
        assert!(!lines[0].starts_with('-'), "{command}: {}", lines[0]);
        let values = lines.iter().map(|line| line.trim()).filter(|line| !line.starts_with('*'));
        values.map(|line| line.trim_matches('"').to_owned()).collect()
    }
}

/// The commands for one kind of scan. `$` stands for the element, or for the cursor.
#[derive(Debug, Clone, Copy)]
struct ScanCommands {
    add: &'static str,
    remove: &'static str,
    expire: &'static str,
    /// Replaces the collection with a copy, which may have another encoding.
    rebuild: &'static str,
    scan: &'static str,
    prefix: &'static str,
}

const KEYS: ScanCommands = ScanCommands {
    add: "SET $ v",
    remove: "DEL $",
    expire: "PEXPIRE $ 3",
    rebuild: "DEBUG RELOAD",
    scan: "SCAN $",
    prefix: "key:",
};
const SET: ScanCommands = ScanCommands {
    add: "SADD k $",
    remove: "SREM k $",
    expire: "SREM k $",
    rebuild: "SUNIONSTORE k k",
    scan: "SSCAN k $",
    prefix: "a-member-with-a-long-name:",
};
const KINDS: [ScanCommands; 6] = [
    KEYS,
    ScanCommands { prefix: "{tag}", ..KEYS },
    SET,
    ScanCommands { prefix: "", ..SET },
    ScanCommands {
        add: "HSET k $ v",
        remove: "HDEL k $",
        expire: "HPEXPIRE k 3 FIELDS 1 $",
        scan: "HSCAN k $ NOVALUES",
        ..KEYS
    },
    ScanCommands {
        add: "ZINCRBY k 1 $",
        remove: "ZREM k $",
        expire: "ZREM k $",
        rebuild: "ZUNIONSTORE k 1 k",
        scan: "ZSCAN k $ NOSCORES",
        prefix: "m",
    },
];

impl ScanCommands {
    fn run(self, node: &mut ScannedNode, command: &str, number: usize) -> String {
        let name = format!("{}{number}", self.prefix);
        node.ask(&command.replace('$', &name));
        name
    }

    fn page(self, node: &mut ScannedNode, cursor: &mut String, count: usize) -> Vec<String> {
        let mut reply = node.ask(&format!("{} COUNT {count}", self.scan.replace('$', cursor)));
        *cursor = reply.remove(0);
        reply
    }
}

proptest! {

    /// The sizes lie around the limits of the compact encodings.
    #[test]
    #[ignore = "slow"]
    fn a_scan_returns_every_element_that_stays(
        size in prop_oneof![1..700_usize, 125..140_usize, 250..262_usize, 505..530_usize],
        count in 1..40_usize,
        changes in prop::collection::vec((0..40_u8, 0..900_usize), 0..600),
    ) {
        for kind in KINDS {
            let mut node = ScannedNode::new("valkey-9.1");
            let mut stayed: BTreeSet<_> =
                (0..size).map(|number| kind.run(&mut node, kind.add, number)).collect();
            let (mut added, mut seen) = (stayed.clone(), BTreeSet::new());
            let (mut cursor, mut batches) = ("0".to_owned(), changes.chunks(20));
            loop {
                seen.extend(kind.page(&mut node, &mut cursor, count));
                if cursor == "0" {
                    break;
                }
                for &(change, number) in batches.next().unwrap_or_default() {
                    match change {
                        0 => _ = node.ask(kind.rebuild),
                        1..15 => _ = added.insert(kind.run(&mut node, kind.add, number)),
                        15..20 => _ = stayed.remove(&kind.run(&mut node, kind.expire, number)),
                        _ => _ = stayed.remove(&kind.run(&mut node, kind.remove, number)),
                    }
                }
            }
            prop_assert!(stayed.is_subset(&seen), "{kind:?} missed {:?}", &stayed - &seen);
            prop_assert!(seen.is_subset(&added), "{kind:?} invented {:?}", &seen - &added);
        }
    }
}

#[test]
fn deleting_each_page_deletes_everything() {
    for kind in sample(1, KINDS) {
        let mut node = ScannedNode::new("valkey-9.1");
        for number in 0..1_000 {
            _ = kind.run(&mut node, kind.add, number);
        }
        let (mut cursor, mut sizes) = ("0".to_owned(), Vec::new());
        while sizes.is_empty() || cursor != "0" {
            let page = kind.page(&mut node, &mut cursor, 10);
            for name in &page {
                _ = node.ask(&kind.remove.replace('$', name));
            }
            sizes.push(page.len());
        }
        assert_eq!(sizes, [10; 100], "{kind:?}");
        assert_eq!(node.ask("DBSIZE"), [":0"], "{kind:?}");
    }
}

#[test]
fn random_picks_reach_every_element() {
    for (kind, pick) in [
        (KINDS[0], "RANDOMKEY"),
        (KINDS[1], "RANDOMKEY"),
        (KINDS[2], "SRANDMEMBER k"),
        (KINDS[3], "SRANDMEMBER k"),
        (KINDS[4], "HRANDFIELD k"),
        (KINDS[5], "ZRANDMEMBER k"),
    ] {
        let mut node = ScannedNode::new("redis-8.10");
        let all: BTreeSet<_> =
            (0..20).map(|number| kind.run(&mut node, kind.add, number)).collect();
        let picked: BTreeSet<_> = (0..300).flat_map(|_| node.ask(pick)).collect();
        assert_eq!(picked, all, "{pick}");
    }
}

#[test]
fn randomkey_finds_the_one_key_that_has_not_expired() {
    let mut node = ScannedNode::new("redis-8.10");
    for number in 0..2_000 {
        _ = node.ask(&format!("SET {number} v PX 5000"));
    }
    node.ask("SET live v");
    node.0.now = node.0.now + Span::millis(6_000);
    assert_eq!(node.ask("RANDOMKEY"), ["live"]);
}

#[test]
fn clusterscan_returns_every_key_once() {
    let mut node = ScannedNode::new("valkey-9.1");
    let keys = (0..200).map(|number| KINDS[number % 2].run(&mut node, KEYS.add, number));
    let all: BTreeSet<_> = keys.collect();
    let kind = ScanCommands { scan: "CLUSTERSCAN $", ..KEYS };
    let (mut cursor, mut seen) = ("0".to_owned(), Vec::new());
    assert_eq!(kind.page(&mut node, &mut cursor, 7), [""; 0]);
    while cursor != "0" {
        let page = kind.page(&mut node, &mut cursor, 7);
        assert!(page.len() <= 7);
        for key in page.iter().step_by(2) {
            _ = node.ask(&format!("DEL {key}"));
        }
        seen.extend(page);
    }
    seen.sort();
    assert!(seen.iter().eq(&all));
}

#[test]
fn clusterscan_stops_at_the_end_of_a_slot_range() {
    let mut node = ScannedNode::new("valkey-9.1");
    node.ask("CONFIG SET cluster-require-full-coverage no");
    node.ask("SET b in-slot-3300");
    node.ask("SET a in-slot-15495");
    node.ask("CLUSTER DELSLOTS 4001");
    assert_eq!(node.ask("CLUSTERSCAN 0-{06S}-0"), ["0-{it}-0", "b"]);
}

//! Tests that the same cluster is parsed from the output of each command, version and client
//! library.
//!
//! The files in `tests/data/listings` were captured from real servers.

use std::fs;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use sim_core::NodeId;
use sim_scenario::listing::{ListedNode, ListedRole, ListingErrorKind, read};

use super::{cluster, first_error};
use crate::support::capture::draft_of;
use crate::support::size::sample;

fn files(folder: &str) -> Vec<(PathBuf, String)> {
    let folder = Path::new("tests/data/listings").join(folder);
    let files = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<_> =
        files.map(|file| (file.clone(), fs::read_to_string(file).unwrap())).collect();
    files.sort();
    files
}

/// Returns the node fields that every format provides, sorted by ID.
fn common_fields(text: &str) -> Vec<(NodeId, String, ListedRole, bool)> {
    let one = |node: &ListedNode| (node.id, node.display_name(), node.role.clone(), node.is_up);
    let mut nodes: Vec<_> = cluster(text).nodes.iter().map(one).collect();
    nodes.sort_by_key(|node| node.0);
    nodes
}

#[test]
fn every_format_yields_the_same_cluster() {
    for folder in sample(1, ["6.2.14", "8.2.3", "clients"]) {
        let files = files(folder);
        let nodes = files.iter().find(|(name, _)| name.ends_with("nodes.txt")).unwrap();
        for (name, text) in &files {
            assert_eq!(common_fields(text), common_fields(&nodes.1), "{}", name.display());
            let asked = format!(
                "=== node 1 ===\n$ redis-cli -a x --json cluster shards\n{text}\n(1.02s)\n$ exit\n"
            );
            assert_eq!(
                common_fields(&asked),
                common_fields(&nodes.1),
                "{} in a terminal",
                name.display()
            );
        }
    }
}

/// Repeats the comparison with IPv6 addresses, which Go prints in brackets.
#[test]
fn client_libraries_print_addresses_of_ipv6() {
    let read =
        |name: &str| fs::read_to_string(format!("tests/data/listings/clients/{name}.txt")).unwrap();
    let nodes = read("nodes").replace("10.0.0.", "fd00::");
    for name in ["go-println-slots", "go-fields-slots", "go-syntax-slots", "go-json-slots"] {
        let text = read(name);
        let text = (1..=3).fold(text, |text, host| {
            text.replace(&format!("10.0.0.{host}:"), &format!("[fd00::{host}]:"))
        });
        assert_eq!(common_fields(&text), common_fields(&nodes), "{name}");
    }
    for name in ["go-println-shards", "go-fields-shards", "ioredis-slots", "node-redis-slots"] {
        assert_eq!(
            common_fields(&read(name).replace("10.0.0.", "fd00::")),
            common_fields(&nodes),
            "{name}"
        );
    }
}

#[test]
fn output_collapsed_by_console_log_is_rejected() {
    let folded = [
        "[\n  [ 'slots', [ 0, 16383 ], 'nodes', [ [Array], [Array] ] ]\n]\n",
        "[\n  { slots: [ [Object] ], nodes: [ [Object], [Object] ] }\n]\n",
        "[\n  {\n    from: 0,\n    to: 16383,\n    master: {\n      ip: '10.0.0.1',\n      port: 6379,\n      \
         id: '6af130c5148c08c5611a4bacd96d73adf7044d66'\n    },\n    replicas: [ [Object] ]\n  }\n]\n",
    ];
    for text in folded {
        let (problem, place) = first_error(text);
        assert_eq!(problem, ListingErrorKind::Abbreviated, "{text}");
        std::assert_matches!(place, "Array" | "Object");
    }
}

#[test]
fn missing_fields_are_assumed_and_noted() {
    let [nodes, shards] = ["nodes", "shards"].map(|name| {
        cluster(&fs::read_to_string(format!("tests/data/listings/8.2.3/{name}.txt")).unwrap())
    });
    assert_eq!(nodes.notes, [""; 0]);
    assert!(shards.notes[0].contains("config epochs"), "{:?}", shards.notes);
    let mut epochs: Vec<u64> = shards
        .nodes
        .iter()
        .filter(|node| node.slots().is_some())
        .map(|node| node.config_epoch)
        .collect();
    epochs.sort_unstable();
    assert_eq!(epochs, [1, 2, 3]);
    let without_ids =
        fs::read_to_string("tests/data/listings/redis-py-slots-without-ids.txt").unwrap();
    let cluster = cluster(&without_ids);
    assert_eq!(cluster.nodes.len(), 6);
    assert!(cluster.notes.iter().any(|note| note.contains("node IDs")), "{:?}", cluster.notes);
}

#[test]
fn live_master_of_a_shard_owns_its_slots() {
    let shards = fs::read_to_string("tests/data/listings/failover/shards.txt").unwrap();
    let shards = cluster(&shards);
    let dead = shards.nodes.iter().find(|node| !node.is_up).unwrap();
    let promoted = shards.nodes.iter().find(|node| Some(node.id) == dead.master()).unwrap();
    assert!(promoted.is_up && promoted.slots().is_some_and(|slots| slots.len() == 5_461));
}

const NAMED: &str = "\
9e2d9a1c7c8f0bd2a6d1d0a3b5e8c4f7a1b2c3d4 db-1:6379@16379 myself,master - 0 0 1 connected 0-8000
1f3e5d7c9b8a7f6e5d4c3b2a1908f7e6d5c4b3a2 db-2:6379@16379 master - 0 1 2 connected 8001-16383
";

#[test]
fn hosts_can_be_names() {
    let cluster = cluster(NAMED);
    let names: Vec<String> = cluster.nodes.iter().map(ListedNode::display_name).collect();
    assert_eq!(names, ["db-1:6379", "db-2:6379"]);
    assert_ne!(cluster.nodes[0].address, cluster.nodes[1].address);
    assert_eq!(common_fields(&cluster.to_string()), common_fields(NAMED), "after a round trip");
    let hidden = NAMED.replace("db-1", "<IP-1>").replace("db-2", "<IP-2>");
    assert_eq!(self::cluster(&hidden).nodes[1].display_name(), "IP-2:6379");
    let local =
        NAMED.replace("db-1:6379@16379", "localhost:7000@17000").replace("db-2", "localhost");
    assert_eq!(self::cluster(&local).nodes[0].display_name(), "127.0.0.1:7000");
    let text = draft_of(NAMED);
    let text = text
        .replace("\"wait 5s\"", "\"wait 5s\", \"kill db-2:6379\", \"expect db-2:6379 stopped\"");
    let plan = sim_scenario::load("draft.toml", text.as_bytes(), &[]);
    let plan = plan.unwrap_or_else(|rejected| panic!("{}\n{text}", rejected.render()));
    assert_eq!(plan.roster.names(), ["db-1:6379", "db-2:6379"]);
}

#[test]
fn nodes_that_are_listed_by_port_alone_are_on_one_machine() {
    let ports =
        NAMED.replace("db-1:6379@16379", ":7000@17000").replace("db-2:6379@16379", ":7001@17001");
    let local = cluster(&ports);
    let names: Vec<String> = local.nodes.iter().map(ListedNode::display_name).collect();
    assert_eq!(names, ["127.0.0.1:7000", "127.0.0.1:7001"]);
    assert!(local.notes[0].contains("only ports"), "{:?}", local.notes);
    let same_port = NAMED.replace("db-1", "").replace("db-2", "");
    assert!(read(&same_port).is_err(), "two unnamed nodes share a port");
}

/// With `cluster-preferred-endpoint-type unknown-endpoint`, CLUSTER SLOTS gives the address only in
/// the metadata after the node ID.
#[test]
fn address_is_read_from_node_metadata() {
    let range = |host: u8, first: u16, last: u16, id: &str| {
        format!(
            "{host}) 1) (integer) {first}\n   2) (integer) {last}\n   3) 1) (nil)\n      2) (integer) 6379\n      \
             3) \"{id}\"\n      4) 1) \"ip\"\n         2) \"10.0.0.{host}\"\n"
        )
    };
    let text = range(1, 0, 8_000, &NAMED[..40]) + &range(2, 8_001, 16_383, &NAMED[96..136]);
    let names: Vec<String> = cluster(&text).nodes.iter().map(ListedNode::display_name).collect();
    assert_eq!(names, ["10.0.0.1:6379", "10.0.0.2:6379"]);
}

/// In raw output a nil endpoint is an empty line, which the tokeniser does not count as a value.
#[test]
fn an_unknown_endpoint_is_an_empty_line_in_raw_output() {
    let node = |host: u8, id: &str| {
        format!("\n6379\n{id}\nip\n10.0.0.{host}\nhostname\ndb-{host}.example.com\n")
    };
    let (first, second) = (&NAMED[..40], &NAMED[96..136]);
    let replica = "c".repeat(40);
    let text =
        format!("0\n8000\n{}{}8001\n16383\n{}", node(1, first), node(3, &replica), node(2, second));
    let read = cluster(&text);
    let names: Vec<String> = read.nodes.iter().map(ListedNode::display_name).collect();
    assert_eq!(names, ["10.0.0.1:6379", "10.0.0.3:6379", "10.0.0.2:6379"]);
    assert_eq!(read.nodes[1].master(), Some(read.nodes[0].id));
    assert_eq!(read.nodes[2].slots().map(|slots| slots.len()), Some(8_383));
}

#[test]
fn ansible_and_jira_markup_is_ignored() {
    let lines: Vec<String> =
        super::NODES.lines().map(|line| format!("            \"{line}\"")).collect();
    let ansible = format!(
        "PLAY [redis-cluster] ****\n\nTASK [redis-cluster : show nodes] ****\nskipping: [10-0-0-9]\nok: [10-0-0-1] => \
         {{\n    \"out\": {{\n        \"changed\": false,\n        \"end\": \"2026-01-05 10:00:00.1\",\n        \
         \"rc\": 0,\n        \"stdout_lines\": [\n{}\n        ]\n    }}\n}}\n\nPLAY RECAP ****\n10-0-0-1    : \
         ok=2    changed=1    unreachable=0    failed=0\n",
        lines.join(",\n")
    );
    let nodes = super::NODES;
    let jira = [
        format!("{{noformat}}\n{nodes}{{noformat}}\n"),
        format!("{{code:title=nodes.txt}}\n{nodes}{{code}}\n"),
        format!("{{noformat}}{}{{noformat}}\n", nodes.trim_end()),
    ];
    for text in jira.iter().chain([&ansible]) {
        assert_eq!(common_fields(text), common_fields(nodes), "{text}");
        assert_eq!(cluster(text).notes, [""; 0], "{text}");
    }
}

#[test]
fn shortened_ids_match_by_prefix() {
    let short = |keep: usize, dots: &str| -> String {
        super::each_line(|_, line| {
            let cut = |word: &str| match word.len() {
                40 => format!("{}{dots}", &word[..keep]),
                _ => word.to_owned(),
            };
            line.split(' ').map(cut).collect::<Vec<_>>().join(" ")
        })
    };
    let whole = cluster(super::NODES);
    for (keep, dots) in [(8, "..."), (8, ""), (12, "\u{2026}"), (6, "*")] {
        let cluster = cluster(&short(keep, dots));
        assert_eq!(cluster.nodes.len(), whole.nodes.len());
        for (one, other) in cluster.nodes.iter().zip(&whole.nodes) {
            assert_eq!(one.id.to_string()[..keep], other.id.to_string()[..keep]);
            assert_eq!(
                (one.address, one.master().is_some()),
                (other.address, other.master().is_some())
            );
        }
    }
    let some = super::NODES.replacen(&super::NODES[8..40], "...", 1);
    assert_eq!(common_fields(&some), common_fields(super::NODES), "mixed with full IDs");
}

#[test]
fn noaddr_master_is_reported() {
    let lost = NAMED.replace(
        "db-2:6379@16379 master - 0 1 2 connected",
        ":0@0 master,noaddr - 1 1 2 disconnected",
    );
    let (problem, place) = first_error(&lost);
    let message = problem.to_string();
    assert!(
        message.contains("no address for 1f3e5d7c..., so it cannot route slots 8001-16383"),
        "{message}"
    );
    assert!(place.starts_with("1f3e5d7c"));
    let other = "$ redis-cli -h db-2 cluster nodes\n".to_owned()
        + &NAMED.replace("myself,", "").replace("79 master - 0 1", "79 myself,master - 0 1");
    assert_eq!(
        cluster(&(lost + &other)).nodes[1].display_name(),
        "db-2:6379",
        "from the second listing"
    );
}

#[test]
fn error_replies_are_explained() {
    let reason = |text: &str| first_error(text).0.to_string();
    assert_eq!(first_error("").0, ListingErrorKind::Empty);
    assert!(reason("(error) NOAUTH Authentication required.\n").contains("password"));
    assert!(
        reason("ERR This instance has cluster support disabled\n").contains("not in cluster mode")
    );
    assert!(
        reason("Could not connect to Redis at 127.0.0.1:1: Connection refused\n")
            .contains("could not connect")
    );
    assert!(
        reason("10.0.0.1:6379 (8b2e1d4f...) -> 7 keys | 9 slots | 1 slaves.\n")
            .contains("--cluster info")
    );
    let shards = fs::read_to_string("tests/data/listings/8.2.3/shards.txt").unwrap();
    let cut = &shards[..shards.rfind("\"role\"").unwrap()];
    std::assert_matches!(
        first_error(cut).0,
        ListingErrorKind::Truncated(_),
        "{:?}",
        first_error(cut)
    );
}

proptest! {
    #[test]
    fn reading_any_form_never_panics(
        file in any::<prop::sample::Index>(),
        edits in prop::collection::vec((any::<prop::sample::Index>(), 0_usize..60, "[ -~\\n]{0,6}"), 1..5)
    ) {
        let all: Vec<_> = ["6.2.14", "8.2.3", "failover"].into_iter().flat_map(files).collect();
        let mut bytes = file.get(&all).1.as_bytes().to_vec();
        for (at, cut, put) in edits {
            let at = at.index(bytes.len());
            let end = (at + cut).min(bytes.len());
            bytes.splice(at..end, put.bytes());
        }
        let text = String::from_utf8(bytes).unwrap();
        if let Err(mistakes) = read(&text) {
            prop_assert!(mistakes.iter().all(|mistake| text.get(mistake.span.clone()).is_some()));
        }
    }
}

mod wall_clock {
    use super::*;

    #[test]
    #[ignore = "wall clock"]
    #[expect(clippy::disallowed_methods, reason = "the test measures parsing time")]
    fn parsing_time_is_not_quadratic() {
        // With the input repeated 100 times, a quadratic parser would take minutes.
        for (name, text) in files("8.2.3").into_iter().chain(files("6.2.14")) {
            let long = text.repeat(100);
            let begin = std::time::Instant::now();
            let _ = read(&long);
            assert!(begin.elapsed().as_secs() < 60, "{}", name.display());
        }
    }
}

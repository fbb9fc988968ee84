//! Round-trip tests for serialising and parsing scenario files.

use std::collections::BTreeSet;
use std::path::Path;

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::Value;

use super::*;
use crate::parse;

/// Asserts that a scenario survives a round trip, and returns its serialised text.
fn round_trip(name: &str, bytes: &[u8]) -> String {
    let read = |bytes: &[u8]| {
        parse(name, bytes, &[]).unwrap_or_else(|rejected| panic!("{}", rejected.render()))
    };
    let file = read(bytes);
    let text = file.to_toml().unwrap();
    let again = read(text.as_bytes());
    assert_eq!(again, file, "{text}");
    assert_eq!(again.to_toml().unwrap(), text);
    text
}

/// Adds the names of all keys below a value. `tables` picks the tables whose keys count.
fn add_keys(value: &Value, tables: fn(&Value) -> &Value, keys: &mut BTreeSet<String>) {
    keys.extend(tables(value).as_object().into_iter().flat_map(|table| table.keys().cloned()));
    let fields = value.as_object().into_iter().flat_map(|table| table.values());
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        add_keys(child, tables, keys);
    }
}

#[test]
fn every_key_of_the_schema_round_trips_in_some_scenario() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let directories =
        ["scenarios", "scenarios/redis-suite", "teaching/lessons", "crates/scenario/tests/data"];
    let files = directories.iter().flat_map(|dir| root.join(dir).read_dir().unwrap());
    let paths = files.map(|file| file.unwrap().path());
    let paths = paths.filter(|path| path.extension().is_some_and(|extension| extension == "toml"));

    let mut written = BTreeSet::new();
    for path in paths.filter(|path| !path.ends_with("words.toml")) {
        let text = round_trip(&path.display().to_string(), &std::fs::read(&path).unwrap());
        add_keys(&toml::from_str(&text).unwrap(), |table| table, &mut written);
    }

    let mut known = BTreeSet::new();
    add_keys(schemars::schema_for!(ScenarioFile).as_value(), |it| &it["properties"], &mut known);
    assert!(known.len() > 80, "{known:?}");
    let untested = Vec::from_iter(known.difference(&written));
    assert!(untested.is_empty(), "add these to tests/data/rare_keys.toml: {untested:?}");
}

#[test]
fn serialisation_omits_unset_keys_and_keeps_the_documented_order() {
    let rich = include_bytes!("../../tests/data/rich.toml");
    let text = round_trip("rich.toml", rich);
    let (above, script) = text.split_once("[script]\n").unwrap();
    insta::assert_snapshot!(above);
    assert!(
        script.starts_with("steps = [\n  '# A remark, printed as it is: \"quotes\""),
        "{script}"
    );
    assert!(script.contains("\n  { repeat = 2, steps = [\n    \"let victim = any master\",\n"));
}

#[test]
fn duplicate_directive_fails_to_serialise() {
    let directive = |value: &str| Directive {
        name: Located::new("save".to_owned()),
        value: Located::new(value.to_owned()),
    };
    let config = Directives(vec![directive("900 1"), directive("300 10")]);
    assert!(ScenarioFile { config, ..ScenarioFile::default() }.to_toml().is_err());
}

/// A strategy that yields `None` or one of `values`.
fn optional<T: Clone + std::fmt::Debug + 'static>(
    values: Vec<T>,
) -> impl Strategy<Value = Option<Located<T>>> {
    prop::option::of(select(values).prop_map(Located::new))
}

fn texts(values: &[&str]) -> impl Strategy<Value = Option<Located<String>>> + use<> {
    optional(values.iter().map(|text| (*text).to_owned()).collect())
}

fn optional_bool() -> impl Strategy<Value = Option<Located<bool>>> {
    optional(vec![true, false])
}

fn directives() -> impl Strategy<Value = Directives> {
    let lines = [
        ("cluster-node-timeout", "1500"),
        ("appendonly", "yes"),
        ("cluster-require-full-coverage", "no"),
        ("dir", "/data/{port}"),
        ("save", ""),
        ("dbfilename", "0x 'a\"\\ü"),
    ];
    let line = |(name, value): (&str, &str)| Directive {
        name: Located::new(name.to_owned()),
        value: Located::new(value.to_owned()),
    };
    prop::sample::subsequence(lines.to_vec(), 0..5)
        .prop_map(move |lines| Directives(lines.into_iter().map(line).collect()))
}

fn network() -> impl Strategy<Value = NetworkTable> {
    let times = (texts(&["200us..1ms", "5ms"]), texts(&["6us..14us"]), texts(&["5.15", "3.10"]));
    (times, [optional_bool(), optional_bool(), optional_bool(), optional_bool()]).prop_map(
        |((latency, handshake, kernel), is)| {
            let [orphans, syn_back_off, back_off, nagle] = is;
            NetworkTable {
                client_latency: handshake.clone(),
                latency,
                handshake,
                kernel,
                orphans,
                syn_back_off,
                back_off,
                nagle,
                pod_network: None,
            }
        },
    )
}

fn node(port: u16) -> impl Strategy<Value = NodeTable> {
    let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
    let conf = vec![
        NodesConfValue::Exists(true),
        NodesConfValue::Text(format!(
            "{id} :0@0 myself,master - 0 0 0 connected\nvars currentEpoch 0 lastVoteEpoch 0\n"
        )),
    ];
    (
        directives(),
        optional(conf),
        texts(&["-20ms", "1s"]),
        texts(&["a", "b"]),
        optional(vec![7, 8]),
    )
        .prop_map(move |(config, nodes_conf, clock_offset, zone, pid)| NodeTable {
            port: Located::new(port),
            id: Some(Located::new(id.to_owned())),
            pid,
            config,
            nodes_conf,
            clock_offset,
            zone,
            ..NodeTable::default()
        })
}

fn defects() -> impl Strategy<Value = Option<Located<Vec<Located<String>>>>> {
    let names = ["half-is-a-majority", "votes-are-not-saved"].map(str::to_owned).map(Located::new);
    optional(vec![vec![], names[..1].to_vec(), names.to_vec()])
}

fn cluster() -> impl Strategy<Value = ClusterTable> {
    (1_u32..4, optional(vec![0, 1]), texts(&["100ms"]), defects()).prop_map(
        |(masters, replicas_per_master, spread, defects)| ClusterTable {
            masters: Located::new(masters),
            replicas_per_master,
            first_port: Some(Located::new(8_000)),
            formed: Some(Located::new(true)),
            spread,
            defects,
            ..ClusterTable::default()
        },
    )
}

fn file() -> impl Strategy<Value = ScenarioFile> {
    let head = (
        texts(&["Größe 'a' \"b\" \\", "x"]),
        optional(vec![0, 7, u64::MAX]),
        texts(&["2021-05-27T04:44:38.997Z", "2021-05-27", "2021-05-27T04:44:38Z"]),
        texts(&["2h", "30s"]),
    );
    let repeated = ScriptStep::Repeat(RepeatTable {
        repeat: Located::new(2),
        steps: ["wait 10ms", "# Round {round}"]
            .map(|line| Located::new(ScriptStep::Line(line.to_owned())))
            .into(),
    });
    let steps = ["wait 200ms", "# 'a' \"b\" \\ü", "after 5ms pause 7000 for 1s", "start 7000"];
    let steps = steps.into_iter().map(|line| ScriptStep::Line(line.to_owned()));
    let steps: Vec<ScriptStep> = steps.rev().chain([repeated]).collect();
    let tables = (directives(), prop::option::of(network()), cluster(), node(7_000));
    (head, tables, 1..=steps.len()).prop_map(
        move |(head, (config, network, cluster, node), some)| {
            let (title, seed, start, limit) = head;
            let steps = steps[..some].iter().cloned().map(Located::new).collect();
            ScenarioFile {
                title,
                seed,
                start,
                limit,
                config,
                network,
                cluster: Some(Located::new(cluster)),
                node: vec![Located::new(node)],
                script: Located::new(ScriptTable { steps, ..ScriptTable::default() }),
                ..ScenarioFile::default()
            }
        },
    )
}

proptest! {
    #[test]
    fn generated_files_round_trip(file in file()) {
        let text = file.to_toml().unwrap();
        let again = parse("a.toml", text.as_bytes(), &[]).unwrap();
        prop_assert_eq!(&again, &file, "{}", text);
        let other = toml::to_string_pretty(&file).unwrap();
        prop_assert_eq!(&parse("a.toml", other.as_bytes(), &[]).unwrap(), &file, "{}", other);
    }
}

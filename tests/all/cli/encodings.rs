//! Checks that each kind of input is decoded in the same way.

use std::fs;

use crate::common;
use crate::support::project::Project;

const SCENARIO: &str = "cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1ms']\n";
const NO_MARK: &str = "the file is neither UTF-8 text nor UTF-16 with a byte-order mark";

fn utf_16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn example(name: &str) -> String {
    fs::read_to_string(common::path(&format!("examples/{name}"))).unwrap()
}

#[test]
fn utf_16_needs_a_byte_order_mark() {
    let project = Project::with(&[("nodes.txt", &example("nodes.txt"))]);
    for (command, text) in [
        ("check input", SCENARIO.to_owned()),
        ("new new.toml --from input", example("nodes.txt")),
        ("diagnose input", example("nodes.txt")),
        ("diagnose nodes.txt input", "cluster-node-timeout 5000\n".to_owned()),
    ] {
        fs::write(project.path("input"), utf_16(&text)).unwrap();
        project.sim(command).assert(2, &[NO_MARK, "save the file as UTF-8"]);

        fs::write(project.path("input"), utf_16(&format!("\u{feff}{text}"))).unwrap();
        assert_ne!(project.sim(command).code, Some(2), "{command}");
    }
}

#[test]
fn invalid_bytes_are_only_reported_where_they_may_matter() {
    let nodes = example("nodes.txt");
    let project = Project::with(&[("nodes.txt", &nodes)]);
    let write = |bytes: &[u8]| fs::write(project.path("input"), bytes).unwrap();

    write(b"# Gr\xf6\xdfe\ncluster-node-timeout 5000\n");
    project.sim("diagnose nodes.txt input").assert(1, &[]);
    fs::write(project.path("redis.conf"), b"cluster-node-timeout 5000\xa0\n").unwrap();
    project.sim("diagnose nodes.txt redis.conf").assert(2, &["redis.conf:1:", "as UTF-8"]);

    write(&[b"# Gr\xf6\xdfe\n", nodes.as_bytes()].concat());
    project.sim("diagnose input").assert(1, &[]);
    write(&Vec::from_iter(nodes.bytes().map(|byte| if byte == b' ' { 0xa0 } else { byte })));
    project.sim("diagnose input").assert(2, &["input:1:", "not valid UTF-8"]);
}

#[test]
fn a_snapshot_is_decoded_like_other_files() {
    let project = Project::with(&[("a.toml", SCENARIO)]);
    project.sim("test a.toml -u").assert(0, &[]);
    let snapshot = project.read("snapshots/a.snap");
    let write = |bytes: &[u8]| fs::write(project.path("snapshots/a.snap"), bytes).unwrap();

    write(&utf_16(&format!("\u{feff}{snapshot}")));
    project.sim("test a.toml").assert(0, &["... ok"]);
    write(&utf_16(&snapshot));
    project.sim("test a.toml").assert(2, &[NO_MARK]);
    write(b"---\nsource: \xe9\n---\n");
    project.sim("test a.toml").assert(2, &["line 2: the file is not valid UTF-8"]);
}

//! Snapshots of the diagnostics for the invalid scenarios in `tests/data/bad`.

use std::fs;
use std::path::Path;

#[test]
fn invalid_scenarios_match_their_snapshots() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/bad");
    let mut paths: Vec<_> =
        fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(paths.len() > 50, "too few scenarios in tests/data/bad");
    for path in paths {
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let bytes = fs::read(&path).unwrap();
        let rejected = match sim_scenario::load(&format!("{name}.toml"), &bytes, &[]) {
            Ok(_) => panic!("{name} was accepted"),
            Err(rejected) => rejected,
        };
        let text = anstream::adapter::strip_str(&rejected.render()).to_string();
        let mut settings = insta::Settings::clone_current();
        settings.set_snapshot_path("../../../snapshots/bad");
        settings.set_prepend_module_to_snapshot(false);
        settings.set_omit_expression(true);
        settings.bind(|| insta::assert_snapshot!(name, text));
    }
}

#[test]
fn invalid_overrides_match_their_snapshot() {
    let text = "[cluster]\nmasters = 3\n[script]\nsteps = [\"start all\"]\n";
    let diagnostic = |pair: &str| {
        let rejected =
            sim_scenario::load("a.toml", text.as_bytes(), &[pair.to_owned()]).unwrap_err();
        anstream::adapter::strip_str(&rejected.render()).to_string()
    };
    let all: Vec<String> =
        ["network.latency=soon", "masters", "cluster.masters=0", "sed=1", "a b=3"]
            .map(diagnostic)
            .into();
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../../../snapshots/bad");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!("overrides", all.join("\n")));
}

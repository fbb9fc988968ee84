//! Checks the layering of the modules within each crate. Cargo already enforces it between crates.

use std::path::Path;

use crate::common::{self, files_below};

/// The modules of each crate, grouped into layers with the lowest layer first. A module may only
/// import from lower layers, not from its own layer.
const LAYERS: &[(&str, &[&[&str]])] = &[
    (
        "crates/core/src",
        &[
            &["connection_map", "fnv", "shared_sort", "time"],
            &["rng"],
            &["id", "slot", "resp"],
            &["resp3"],
            &["text"],
            &["rules"],
        ],
    ),
    ("crates/store/src", &[&["keys"], &["commands", "script"]]),
    (
        "crates/node/src",
        &[
            &["config", "help", "wire"],
            &["config_file", "table"],
            &["effect"],
            &["logging"],
            &["bus"],
            &["persistence"],
            &["clients"],
            &["replication"],
            &["slot_migration"],
            &["process"],
        ],
    ),
    (
        "crates/engine/src",
        &[
            &["network", "codec"],
            &["world"],
            &["redis_cli", "service", "workload"],
            &["simulation", "invariants"],
        ],
    ),
    (
        "crates/scenario/src",
        &[
            &[
                "characters",
                "durations",
                "files",
                "guessed_keys",
                "hash_tag",
                "revision",
                "suggest",
                "escape",
            ],
            &["spelling", "units"],
            &["pod_options", "filters", "source"],
            &["table_hints"],
            &["diagnostic", "located", "node_directory"],
            &["file", "template", "text", "tree", "warning"],
            &["schema", "schema_check", "words"],
            &["directive", "pasted"],
            &["condition", "quoting", "step_lines"],
            &["query"],
            &["step"],
            &["listing", "steps_only"],
            &["capture"],
            &["facts", "passwords"],
            &["imports", "plan"],
            &["existing"],
            &["aliases", "draft", "hidden", "relocate", "explicit_waits"],
        ],
    ),
    (
        "crates/runner/src",
        &[
            &["differences"],
            &["cancellation", "failed_step", "log_line", "options", "setup", "stopwatch"],
            &["record"],
            &["finished", "halt", "log_files"],
            &["interpreter"],
            &["simulator", "warnings"],
            &["execution"],
            &["report", "session"],
            &["open_run", "tests"],
        ],
    ),
    (
        "crates/analysis/src",
        &[
            &["domains", "equivalence", "server_log", "trace"],
            &["placement", "sweep", "traffic", "unknowns"],
            &["lesson", "remedy", "trial"],
            &["report"],
        ],
    ),
    (
        "crates/servers/src",
        &[&["process"], &["virtual_time"], &["wall_clock"], &["comparison"], &["report"]],
    ),
    (
        "crates/fuzz/src",
        &[
            &["trigger"],
            &["trial"],
            &["base", "faults"],
            &["exhaustive"],
            &["causes"],
            &["profile"],
            &["generate"],
            &["shrink"],
            &["campaign", "model_check"],
            &["exposure", "real_server", "remedy"],
            &["baseline"],
            &["report"],
            &["driver"],
        ],
    ),
    (
        "crates/advice/src",
        &[&["settings"], &["remedy", "start"], &["whatif", "diagnosis", "incident"], &["report"]],
    ),
    (
        "src",
        &[
            &["api", "built_in", "challenge", "page", "live", "tradeoff"],
            &["catalogue"],
            &["playground"],
            &["cli"],
            &["main"],
        ],
    ),
];

/// Returns the lines of a file with their numbers, skipping comments and unit tests, which are
/// exempt from the layering.
fn production_lines<'c>(file: &Path, code: &'c str) -> impl Iterator<Item = (&'c str, usize)> {
    let file = file.strip_prefix(common::path("")).unwrap();
    let is_test =
        file.iter().any(|part| part == "tests" || part.to_string_lossy().ends_with("tests.rs"));
    let code = if is_test { "" } else { code.split("\n#[cfg(test)]\nmod tests {").next().unwrap() };
    code.lines().map(str::trim_start).zip(1..).filter(|(line, _)| !line.starts_with("//"))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
}

#[test]
fn a_module_uses_only_lower_layers() {
    let (mut uses, mut violations) = (0, Vec::new());
    for &(folder, layers) in LAYERS {
        let layer_of = |module: &str| layers.iter().position(|layer| layer.contains(&module));
        for (file, code) in files_below(folder, "rs") {
            let top = file.strip_prefix(common::path(folder)).unwrap().iter().next().unwrap();
            let module = top.to_str().unwrap().trim_end_matches(".rs");
            if ["lib", "lab"].contains(&module) {
                continue;
            }
            let own = layer_of(module).unwrap_or_else(|| panic!("`{module}` is in no layer"));
            for (line, number) in production_lines(&file, &code) {
                let used = line.split("crate::").skip(1).filter_map(|path| words(path).next());
                for other in used.filter(|&other| other != module) {
                    uses += 1;
                    if layer_of(other).is_some_and(|layer| layer >= own) {
                        violations.push(format!("{}:{number}: uses `{other}`", file.display()));
                    }
                }
            }
        }
    }
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
    assert!(uses > 500, "only {uses} imports between modules were found");
}

#[test]
fn the_bus_does_not_reach_into_the_node() {
    let files = files_below("crates/node/src/bus", "rs");
    assert!(files.len() > 20);
    for (file, code) in files {
        for (line, number) in production_lines(&file, &code) {
            let names_node = line.contains("crate::Node") || line.starts_with("impl Node ");
            assert!(!names_node, "{}:{number}: return a `Decision` instead", file.display());
        }
    }
}

#[test]
fn the_pages_on_internals_name_only_paths_that_exist() {
    let page: String =
        common::files_below("docs/internals", "md").into_iter().map(|(_, text)| text).collect();
    let is_path = |word: &&str| word.starts_with("src/") || word.starts_with("crates/");
    let paths: Vec<&str> = page.split('`').filter(is_path).collect();
    assert!(paths.len() > 10, "{paths:?}");
    for path in paths {
        assert!(common::path(path).exists(), "{path} does not exist");
    }
}

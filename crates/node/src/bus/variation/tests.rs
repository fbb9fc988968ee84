use std::fs;
use std::path::{Path, PathBuf};

use sim_core::Rule;

fn bus_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/bus")
}

/// Returns the files below `directory` that contain `name` outside their tests.
fn files_naming(directory: &Path, name: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let file_name = path.to_string_lossy();
        if path.is_dir() {
            files.extend(files_naming(&path, name));
        } else if file_name.ends_with(".rs") && !file_name.ends_with("tests.rs") {
            let code = fs::read_to_string(&path).unwrap();
            if code.split("mod tests {").next().unwrap().contains(name) {
                files.push(path);
            }
        }
    }
    files
}

#[test]
fn defects_are_named_only_in_their_module() {
    let bus = bus_directory();
    assert_eq!(files_naming(&bus, "Defect::"), [bus.join("variation/defect.rs")]);
}

#[test]
fn released_and_proposed_rules_are_named_only_in_their_modules() {
    let bus = bus_directory();
    for rule in Rule::ALL {
        let module = if rule.versions().is_empty() { "proposed" } else { "later" };
        for file in files_naming(&bus, &format!("Rule::{rule:?}")) {
            assert!(
                file.with_extension("").starts_with(bus.join("variation").join(module)),
                "{}: {rule:?} belongs in `{module}`",
                file.display()
            );
        }
    }
}

#[test]
fn the_main_path_compares_no_releases() {
    // These files produce output, or implement a feature of later releases.
    let others = [
        "variation",
        "describe.rs",
        "election/logging.rs",
        "log_arguments.rs",
        "log_lines.rs",
        "bytes.rs",
        "capabilities.rs",
        "host_names.rs",
        "shards",
    ];
    let bus = bus_directory();
    for file in files_naming(&bus, ".release()") {
        let is_allowed = others.iter().any(|other| file.starts_with(bus.join(other)));
        assert!(is_allowed, "{}: name the difference in `later`", file.display());
    }
}

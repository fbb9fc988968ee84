//! Checks that a new internal item cannot become public by accident.

use crate::common;

fn code(file: &str) -> String {
    let text = std::fs::read_to_string(common::path(file)).unwrap();
    let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    lines.map(|line| format!("{line}\n")).collect()
}

/// Returns the source module and the imported names of each `pub use`.
fn reexports(code: &str) -> Vec<(&str, Vec<&str>)> {
    let mut found = Vec::new();
    for rest in code.split("pub use ").skip(1) {
        let (statement, _) = rest.split_once(';').unwrap();
        let (module, names) = statement.rsplit_once("::").expect("a whole crate is re-exported");
        assert!(!module.contains('{'), "write one `pub use` per module: {statement}");
        let names = names.split(['{', '}', ',']).filter_map(|name| name.split_whitespace().next());
        found.push((module, names.collect()));
    }
    found
}

/// Returns true if `parent` has a public submodule with this name.
fn is_module(parent: &str, name: &str) -> bool {
    let (root, inner) = parent.split_once("::").unwrap_or((parent, ""));
    let folder =
        root.strip_prefix("sim_").map_or("src".to_owned(), |name| format!("crates/{name}/src"));
    let stem = format!("{folder}/{}", inner.replace("::", "/"));
    let files = [format!("{stem}.rs"), format!("{stem}/mod.rs"), format!("{stem}/lib.rs")];
    let file = files.iter().find(|file| common::path(file).exists());
    let code = code(file.unwrap_or_else(|| panic!("`{parent}` has no source file")));
    code.contains(&format!("pub mod {name};")) || code.contains(&format!("pub mod {name} "))
}

#[test]
fn no_glob_or_internal_module_is_reexported() {
    assert!(is_module("sim_engine::world", "disk") && !is_module("sim_runner::runner", "run"));

    let code = code("src/lib.rs") + &code("src/compat/paths.rs");
    let reexports = reexports(&code);
    assert!(reexports.len() > 100);
    for (module, names) in reexports {
        for name in names {
            assert!(name != "*" && name != "self", "list the items of `{module}` by name");
            if name.starts_with(char::is_lowercase) && !module.starts_with("crate::compat::paths") {
                assert!(!is_module(module, name), "list the items of `{module}::{name}` by name");
            }
        }
    }
}

/// These modules are public themselves, so each `pub` at their top level adds a path.
#[test]
fn public_modules_of_the_program_have_only_released_items() {
    let released = code(".ci/released-api.txt");
    let released: Vec<&str> = released.lines().filter_map(|line| line.split(' ').next()).collect();
    let library = code("src/lib.rs");
    let modules =
        library.lines().filter_map(|line| line.strip_prefix("pub mod ")?.strip_suffix(';'));
    let modules: Vec<&str> = modules.collect();
    assert_eq!(modules, ["catalogue", "cli", "live", "playground"]);

    for module in modules {
        let code = code(&format!("src/{module}/mod.rs"));
        let mut names: Vec<&str> =
            reexports(&code).into_iter().flat_map(|(_, names)| names).collect();
        for line in code.lines() {
            if line.starts_with("pub ") && !line.starts_with("pub use ") {
                names.extend(line.split([' ', '(', '<', ':', ';']).nth(2));
            }
        }

        assert!(!names.is_empty());
        for name in names {
            let path = format!("{module}::{name}");
            // The list covers only the default features.
            let is_released = released.contains(&path.as_str()) || path == "live::TlsAuthority";
            assert!(is_released, "`{path}` is a new public path; use `pub(crate)`");
        }
    }
}

//! How the source and its tests speak: in the field's nouns, and with one name for each type.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::common::{files_below, sources};

/// Words for people. The field has nouns: the replica, the sender, the operator.
const WORDS: [&str; 9] =
    ["who", "whom", "whoever", "somebody", "someone", "nobody", "anybody", "everybody", "everyone"];

/// Returns the files of the integration tests.
fn tests() -> Vec<(PathBuf, String)> {
    let found = files_below("tests", "rs");
    assert!(found.len() > 80, "the tests are there: {}", found.len());
    found
}

/// The scripts of the pages, and those that test them.
fn scripts() -> Vec<(PathBuf, String)> {
    let found = [files_below("assets", "js"), files_below("tests", "mjs")].concat();
    assert!(found.len() > 30, "the scripts are there: {}", found.len());
    found
}

/// A comment without what is quoted in it as code.
fn prose(line: &str) -> Option<String> {
    let comment = line.trim_start().strip_prefix("//")?;
    Some(comment.split('`').step_by(2).collect::<Vec<_>>().join(" ").to_lowercase())
}

#[test]
fn comments_name_nodes_and_clients_by_the_nouns_of_the_field() {
    let mut found = Vec::new();
    for (path, code) in sources().into_iter().chain(tests()).chain(scripts()) {
        for (line, number) in code.lines().zip(1..) {
            let Some(prose) = prose(line) else { continue };
            let mut words = prose.split(|c: char| !c.is_alphanumeric());
            if words.any(|word| WORDS.contains(&word)) {
                found.push(format!("{}:{number}: {}", path.display(), line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "say which node, client or process is meant:\n{}", found.join("\n"));
}

/// The name of the type that a line defines, if it does.
fn defined(line: &str) -> Option<&str> {
    let words = line.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    let mut words = words.skip_while(|word| matches!(*word, "pub" | "crate" | "super" | "in" | ""));
    let is_type = matches!(words.next()?, "struct" | "enum" | "trait" | "type");
    words.next().filter(|name| is_type && name.starts_with(char::is_uppercase))
}

/// One name for nine types makes a search useless.
#[test]
fn few_types_share_their_name_with_another_one() {
    let mut names: BTreeMap<String, usize> = BTreeMap::new();
    for (path, code) in sources() {
        if path.iter().any(|part| part == "tests" || part == "tests.rs") {
            continue;
        }
        let code = code.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for name in code.lines().filter_map(defined) {
            *names.entry(name.to_owned()).or_default() += 1;
        }
    }
    let all: usize = names.values().sum();
    let shared: usize = names.values().filter(|count| **count > 1).sum();
    assert!(all > 900, "{all}");
    assert!(shared * 100 < all * 9, "{shared} of {all}: {names:?}");
}

//! The build script. It writes each web page to `OUT_DIR` as one self-contained file.
//!
//! Stylesheets and classic scripts are inlined. ES modules stay modules: the page's import map
//! resolves each `#web/` specifier to a `data:` URL. A tag is only recognised on a line of its own.
//!
//! This file uses only the standard library, so that `web/assemble` can compile it with `rustc`.

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs, io};

const PAGES: [&str; 2] = ["web/playground/playground.html", "web/viewer/page.html"];

/// The import map with which a page loads its modules from the source tree.
const IMPORT_MAP: &str = r##"<script type="importmap">{ "imports": { "#web/": "../" } }</script>"##;

fn main() -> io::Result<()> {
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    for page in PAGES.map(Path::new) {
        let name = page.file_name().expect("a page is a file");
        fs::write(Path::new(&out).join(name), bundle(page)?)?;
    }
    Ok(())
}

fn bundle(page: &Path) -> io::Result<String> {
    let source = read(page)?;
    let mut html = String::new();

    // Consecutive classic scripts are joined, because they call each other's hoisted functions.
    let mut scripts = String::new();
    for line in source.lines() {
        if let Some(name) = between(line, "<script src=\"", "\"></script>") {
            scripts += &without_comments(&read(&page.with_file_name(name))?);
            continue;
        }
        if !scripts.is_empty() {
            html += &format!("<script>\n\"use strict\";\n{scripts}</script>\n");
            scripts.clear();
        }

        if let Some(name) = between(line, "<link rel=\"stylesheet\" href=\"", "\">") {
            html += &format!("<style>\n{}</style>\n", read(&page.with_file_name(name))?);
        } else {
            html += line;
            html += "\n";
        }
    }

    Ok(html.replacen(IMPORT_MAP, &import_map(&html)?, 1))
}

/// Returns an import map with every module that `html` imports, directly or indirectly.
fn import_map(html: &str) -> io::Result<String> {
    let mut modules = BTreeMap::new();
    let mut pending = imports(html);
    while let Some(path) = pending.pop() {
        if modules.contains_key(&path) {
            continue;
        }
        let code = without_comments(&read(Path::new(&path))?);
        pending.extend(imports(&code));
        modules.insert(path, code);
    }

    let mut entries = Vec::new();
    for (path, code) in modules {
        // Without a source URL, each line of a stack trace would quote a whole module.
        let url = data_url(&format!("{code}//# sourceURL={path}"));
        entries.push(format!("\"#{path}\": \"{url}\""));
    }
    Ok(format!(
        "<script type=\"importmap\">{{\"imports\": {{\n{}\n}}}}</script>",
        entries.join(",\n")
    ))
}

/// Returns the paths of the modules that `code` names.
fn imports(code: &str) -> Vec<String> {
    let names = code.split("\"#web/").skip(1).filter_map(|rest| rest.split('"').next());
    names.filter(|name| name.ends_with(".js")).map(|name| format!("web/{name}")).collect()
}

/// Encodes a module as a URL that can be quoted in JSON, inside a script element.
fn data_url(code: &str) -> String {
    let mut url = "data:text/javascript;charset=utf-8,".to_owned();
    for character in code.chars() {
        if character.is_ascii_control() || "%#<\"\\".contains(character) {
            url += &format!("%{:02X}", u32::from(character));
        } else {
            url.push(character);
        }
    }
    url
}

/// Removes whole-line comments. Template literals are not parsed, so their lines must not start
/// with `//` or `/**`.
fn without_comments(code: &str) -> String {
    let mut kept = String::new();
    let mut is_in_block = false;
    for line in code.lines() {
        let text = line.trim();
        if is_in_block || text == "/**" {
            is_in_block = !text.ends_with("*/");
            continue;
        }

        let is_doc = between(text, "/**", "*/").is_some_and(|inner| !inner.contains("*/"));
        if !is_doc && !text.starts_with("//") {
            kept += line;
            kept += "\n";
        }
    }
    kept
}

fn between<'a>(line: &'a str, prefix: &str, suffix: &str) -> Option<&'a str> {
    line.strip_prefix(prefix)?.strip_suffix(suffix)
}

fn read(path: &Path) -> io::Result<String> {
    println!("cargo::rerun-if-changed={}", path.display());
    fs::read_to_string(path)
        .map_err(|error| io::Error::other(format!("cannot read {}: {error}", path.display())))
}

//! `sim examples`: the scenarios that come inside the program. `@node_down` is one of them wherever a file can stand.

use std::io;
use std::path::Path;

use crate::cli::args::ExamplesArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::shipped::Shipped;
use sim_scenario::suggest;

pub(super) fn run(args: &ExamplesArgs, out: &mut dyn io::Write) -> CliResult {
    match &args.name {
        Some(name) => out.write_all(text(name.strip_prefix('@').unwrap_or(name))?)?,
        None => list(out)?,
    }
    Ok(ExitStatus::Fine)
}

/// One line for each: how to call it, and its title.
fn list(out: &mut dyn io::Write) -> io::Result<()> {
    let names: Vec<String> = Shipped::all().map(|shipped| shipped.name()).collect();
    let width = names.iter().map(String::len).max().unwrap_or(0);
    for (name, shipped) in names.iter().zip(Shipped::all()) {
        writeln!(out, "@{name:width$}  {}", shipped.title())?;
    }
    Ok(())
}

/// The text of the scenario that a path stands for, if it begins with `@` and is no file.
pub(super) fn at(path: &Path) -> Option<CliResult<&'static [u8]>> {
    let name = path.to_str()?.strip_prefix('@')?;
    (!path.exists()).then(|| text(name))
}

fn text(name: &str) -> CliResult<&'static [u8]> {
    Shipped::named(name).map(|shipped| shipped.text()).ok_or_else(|| {
        let known: Vec<String> = Shipped::all().map(|shipped| shipped.name()).collect();
        let hint = suggest::hint(name, known.iter().map(String::as_str).collect::<Vec<_>>());
        let hint = hint.unwrap_or_else(|| "`sim examples` lists them".to_owned());
        CliError::Usage(format!("no scenario `@{name}` comes with the program"), hint)
    })
}

/// A hint for a path at which there is no file, if it means a scenario that comes with the program:
/// `scenarios/node_down.toml`, `node_down`.
pub(super) fn meant(path: &Path) -> Option<String> {
    if path.exists() {
        return None;
    }
    let path = path.with_extension("").to_string_lossy().replace('\\', "/");
    let names: Vec<String> = Shipped::all().map(|shipped| shipped.name()).collect();
    let is_it = |name: &&String| {
        let (name, path) = (format!("/{name}"), format!("/{path}"));
        path.ends_with(&name) || name.ends_with(&path)
    };
    match names.iter().find(is_it) {
        Some(name) => Some(format!("it comes with the program: `@{name}`")),
        None => suggest::nearest(&path, names.iter().map(String::as_str))
            .map(|name| format!("did you mean `@{name}`, which comes with the program?")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_is_nearly_right_gets_a_hint() {
        let Some(Err(CliError::Usage(message, hint))) = at(Path::new("@node_donw")) else {
            panic!("there is one")
        };
        assert_eq!(message, "no scenario `@node_donw` comes with the program");
        assert!(hint.contains("node_down"), "{hint}");
    }
    #[test]
    fn a_file_that_comes_with_the_program_is_called_by_its_name() {
        let hint = |path| meant(Path::new(path)).unwrap_or_default();
        for path in ["elsewhere/scenarios/tutorial.toml", "tutorial", "tutorial.toml"] {
            assert_eq!(hint(path), "it comes with the program: `@tutorial`");
        }
        assert!(hint("refused_for_ever").ends_with("`@found/refused_for_ever`"));
        assert!(hint("tutorail").contains("`@tutorial`"));
        assert_eq!(hint("mine.toml"), "");
    }
}

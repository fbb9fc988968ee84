//! `sim examples` and the built-in scenarios. Any command that takes a scenario file also accepts
//! `@NAME`.

use std::io;
use std::path::Path;

use crate::built_in::BuiltIn;
use crate::cli::args::ExamplesArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use sim_runner::report::{Column, table};
use sim_scenario::suggest;

pub(super) fn run(args: &ExamplesArgs, out: &mut dyn io::Write) -> CliResult {
    match &args.name {
        Some(name) => out.write_all(text(name.strip_prefix('@').unwrap_or(name))?)?,
        None => list(out)?,
    }
    Ok(ExitStatus::Success)
}

/// Prints the name and title of each built-in scenario.
fn list(out: &mut dyn io::Write) -> io::Result<()> {
    let rows: Vec<[String; 2]> = BuiltIn::all()
        .map(|shipped| [format!("@{}", shipped.name()), shipped.title().to_owned()])
        .collect();
    write!(out, "{}", table(&[Column::left(0); 2], &rows))
}

/// Returns the built-in scenario for a path of the form `@NAME`, unless a file with that name
/// exists.
pub(super) fn at(path: &Path) -> Option<CliResult<&'static [u8]>> {
    let name = path.to_str()?.strip_prefix('@')?;
    if path.exists() {
        return None;
    }
    Some(text(name))
}

fn text(name: &str) -> CliResult<&'static [u8]> {
    if let Some(shipped) = BuiltIn::named(name) {
        return Ok(shipped.text());
    }

    let known: Vec<String> = BuiltIn::all().map(|shipped| shipped.name()).collect();
    let hint = suggest::hint(name, known.iter().map(String::as_str).collect::<Vec<_>>())
        .unwrap_or_else(|| "run `sim examples` to list the built-in scenarios".to_owned());
    Err(CliError::Usage { message: format!("no built-in scenario named `@{name}`"), hint })
}

/// Suggests a built-in scenario for a missing file such as `scenarios/node_down.toml` or
/// `node_down`. The name is quoted, because PowerShell drops a bare `@NAME`.
pub(super) fn suggest_built_in(path: &Path) -> Option<String> {
    if path.exists() {
        return None;
    }
    let path = path.with_extension("").to_string_lossy().replace('\\', "/");
    let names: Vec<String> = BuiltIn::all().map(|shipped| shipped.name()).collect();

    // The leading slashes ensure that only whole components match.
    let rooted_path = format!("/{path}");
    for name in &names {
        let rooted_name = format!("/{name}");
        if rooted_path.ends_with(&rooted_name) || rooted_name.ends_with(&rooted_path) {
            return Some(format!("use `\"@{name}\"` for the built-in scenario"));
        }
    }

    let nearest = suggest::nearest(&path, names.iter().map(String::as_str))?;
    Some(format!("did you mean the built-in scenario `\"@{nearest}\"`?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelled_name_gets_a_hint() {
        let Some(Err(CliError::Usage { message, hint })) = at(Path::new("@node_donw")) else {
            panic!("expected a usage error")
        };
        assert_eq!(message, "no built-in scenario named `@node_donw`");
        assert!(hint.contains("node_down"), "{hint}");
    }
    #[test]
    fn missing_file_suggests_built_in_scenario() {
        let hint = |path| suggest_built_in(Path::new(path)).unwrap_or_default();
        for path in ["elsewhere/scenarios/tutorial.toml", "tutorial", "tutorial.toml"] {
            assert_eq!(hint(path), r#"use `"@tutorial"` for the built-in scenario"#);
        }
        assert!(
            hint("refused_for_ever")
                .ends_with(r#"`"@found/refused_for_ever"` for the built-in scenario"#)
        );
        assert!(hint("tutorail").contains(r#"`"@tutorial"`"#));
        assert_eq!(hint("mine.toml"), "");
    }
}

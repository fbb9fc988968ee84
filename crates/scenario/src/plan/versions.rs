//! Which servers nodes are: `version` and `rules` in `[cluster]` and `[[node]]`.

use crate::diagnostic::Diagnostic;
use crate::located::Located;
use crate::plan::ValueReader;
use crate::source::{Bytes, Source};
use crate::suggest;
use sim_store::rules::{ResolvedVersion, Rule, UnknownVersion, Version};

/// Returns the canonical name of the version that a key selects.
pub fn named(
    name: &Located<String>,
    source: &Source,
    mistakes: &mut Vec<Diagnostic>,
) -> Option<&'static str> {
    resolve(name, source, mistakes).map(|resolved| resolved.name)
}

fn resolve(
    name: &Located<String>,
    source: &Source,
    mistakes: &mut Vec<Diagnostic>,
) -> Option<ResolvedVersion> {
    let resolved = Version::resolve(&name.value);
    resolved.map_err(|error| mistakes.push(unknown(&error, source.inside_quotes(&name.span)))).ok()
}

/// Reports an unknown version at a location.
pub(crate) fn unknown(error: &UnknownVersion, span: Bytes) -> Diagnostic {
    let label = "expected a release of Redis or Valkey";
    Diagnostic::new(error.to_string(), span, label).hint(error.hint())
}

/// The version of this name, with rules added or taken away: `+votes-are-not-spaced`, `-delays-are-short`.
pub(super) fn read(
    usual: Version,
    name: Option<&Located<String>>,
    rules: Option<&Located<Vec<Located<String>>>>,
    reader: &mut ValueReader<'_>,
) -> Version {
    let resolved = name.and_then(|name| resolve(name, reader.source, &mut reader.mistakes));
    let mut version = resolved.as_ref().map_or(usual, |resolved| resolved.version);
    reader.note(resolved.and_then(|resolved| resolved.note));
    let mut seen: Vec<(Rule, &Located<String>)> = Vec::new();
    for said in rules.iter().flat_map(|rules| &rules.value) {
        let place = reader.inside_quotes(&said.span);
        let signed = ['+', '-'].into_iter().find_map(|sign| said.value.strip_prefix(sign));
        let Some(name) = signed else {
            let message = format!("`{}` begins with no sign", said.value);
            let mistake = Diagnostic::new(message, place, "expected `+` or `-` and a rule");
            reader.complain(mistake.hint("`+` adds a rule to the version, `-` takes it away"));
            continue;
        };
        let Some(rule) = Rule::named(name) else {
            let message = format!("there is no rule `{name}`");
            let mistake = Diagnostic::new(message, place, "`sim versions` lists the rules");
            let names = Rule::ALL.iter().map(|rule| rule.name());
            reader.complain(mistake.maybe_hint(suggest::hint(name, names)));
            continue;
        };
        if let Some((_, first)) = seen.iter().find(|(other, _)| *other == rule) {
            let message = format!("rule `{name}` is named twice");
            let mistake = Diagnostic::new(message, said.span.clone(), "again here");
            reader.complain(mistake.see(first.span.clone(), "first here"));
            continue;
        }
        seen.push((rule, said));
        let adds = said.value.starts_with('+');
        if version.has(rule) == adds {
            let message = format!("`{}` changes nothing", said.value);
            let label = match adds {
                true => format!("{} has this rule", version.title()),
                false => format!("{} does not have this rule", version.title()),
            };
            reader.complain(Diagnostic::new(message, place, label));
            continue;
        }
        version = if adds { version.with(rule) } else { version.without(rule) };
    }
    if let (Some((one, other)), Some(rules)) = (version.contradiction(), rules) {
        let message = format!("`{}` and `{}` exclude each other", one.name(), other.name());
        let label = format!("{} would have both", version.product());
        let mistake = Diagnostic::new(message, rules.span.clone(), label);
        reader.complain(mistake.hint("take one of them away with `-`"));
    }
    version
}

//! Validates `version` and `rules` in `[cluster]` and `[[node]]`.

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
    let label = "expected a Redis or Valkey version";
    Diagnostic::new(error.to_string(), span, label).hint(error.hint())
}

/// Resolves a version name, defaulting to `usual`, and applies rule overrides such as
/// `+votes-are-not-spaced` or `-delays-are-short`.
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
            let message = format!("missing `+` or `-` before `{}`", said.value);
            let mistake = Diagnostic::new(message, place, "expected `+RULE` or `-RULE`");
            reader.complain(mistake.hint("`+` enables a version rule, and `-` disables it"));
            continue;
        };
        let Some(rule) = Rule::named(name) else {
            let message = format!("unknown version rule `{name}`");
            let mistake = Diagnostic::new(message, place, "not listed by `sim versions`");
            let names = Rule::ALL.iter().map(|rule| rule.name());
            reader.complain(mistake.maybe_hint(suggest::hint(name, names)));
            continue;
        };
        if let Some((_, first)) = seen.iter().find(|(other, _)| *other == rule) {
            let message = format!("duplicate version rule `{name}`");
            let mistake = Diagnostic::new(message, said.span.clone(), "listed again here");
            reader.complain(mistake.see(first.span.clone(), "first listed here"));
            continue;
        }
        seen.push((rule, said));
        let adds = said.value.starts_with('+');
        if version.has(rule) == adds {
            let message = format!("`{}` has no effect", said.value);
            let label = match adds {
                true => format!("{} already has this rule", version.title()),
                false => format!("{} does not have this rule", version.title()),
            };
            reader.complain(Diagnostic::new(message, place, label));
            continue;
        }
        version = if adds { version.with(rule) } else { version.without(rule) };
    }
    if let (Some((one, other)), Some(rules)) = (version.contradiction(), rules) {
        let message = format!("`{}` and `{}` are mutually exclusive", one.name(), other.name());
        let label = format!("{} would have both rules", version.product());
        let mistake = Diagnostic::new(message, rules.span.clone(), label);
        reader.complain(mistake.hint("disable one of them with `-`"));
    }
    version
}

//! Validates `version` and `rules` in `[cluster]` and `[[node]]`.

use crate::diagnostic::Diagnostic;
use crate::located::Located;
use crate::plan::{NodePlan, Plan, PlannedStep, ServerChoice, ValueReader};
use crate::source::Source;
use crate::step::Step;
use crate::suggest;
use crate::words::unknown_version;
use sim_core::{ResolvedVersion, Rule, Version};

impl Plan {
    /// Returns the version that selects a node's program, as the scenario spells it.
    #[doc(hidden)]
    #[must_use]
    pub fn server_version(&self, node: &NodePlan) -> Option<&str> {
        let Located { value: ServerChoice::Version(version), span } = node.server.as_ref()? else {
            return None;
        };
        Some(spelling(self.source.text(span), *version))
    }

    /// Returns the versions of the nodes and `upgrade` steps that select a program.
    #[doc(hidden)]
    pub fn server_versions(&self) -> impl Iterator<Item = &str> {
        let of_nodes = self.nodes.iter().filter_map(|node| self.server_version(node));
        of_nodes.chain(self.steps.iter().filter_map(PlannedStep::upgrade_version))
    }
}

impl PlannedStep {
    /// Returns the version of an `upgrade` step, as the scenario spells it.
    #[must_use]
    pub fn upgrade_version(&self) -> Option<&str> {
        let Step::Upgrade(_, version) = self.step else { return None };
        Some(spelling(self.text.split_whitespace().next_back()?, version))
    }
}

/// Returns `word` without quotes if it selects `version`. Otherwise, as in a plan that a program
/// has edited, returns the canonical name.
fn spelling(word: &str, version: Version) -> &str {
    let word = word.trim_matches(['"', '\'']);
    match Version::resolve(word) {
        Ok(resolved) if resolved.version.release() == version.release() => word,
        _ => version.name(),
    }
}

/// Returns the canonical name of the version that a key selects.
pub fn canonical_name(
    name: &Located<String>,
    source: &Source,
    errors: &mut Vec<Diagnostic>,
) -> Option<&'static str> {
    resolve(name, source, errors).map(|resolved| resolved.name)
}

fn resolve(
    name: &Located<String>,
    source: &Source,
    errors: &mut Vec<Diagnostic>,
) -> Option<ResolvedVersion> {
    match Version::resolve(&name.value) {
        Ok(resolved) => Some(resolved),
        Err(error) => {
            errors.push(unknown_version(&error, source.inside_quotes(&name.span)));
            None
        }
    }
}

/// Resolves a version name, defaulting to `default`, and applies rule overrides such as
/// `+no-vote-rate-limit` or `-scale-election-delay`.
pub(super) fn read(
    default: Version,
    name: Option<&Located<String>>,
    rules: Option<&Located<Vec<Located<String>>>>,
    reader: &mut ValueReader<'_>,
) -> Version {
    let mut version = default;
    if let Some(name) = name
        && let Some(resolved) = resolve(name, reader.source, &mut reader.errors)
    {
        version = resolved.version;
        reader.note(resolved.note);
    }
    let Some(rules) = rules else { return version };

    let mut overrides = Vec::new();
    for entry in &rules.value {
        match RuleOverride::parse(entry, &overrides, reader.source) {
            Ok(change) => {
                version = change.apply(version, reader);
                overrides.push(change);
            }
            Err(error) => reader.report(error),
        }
    }

    if let Some((first, second)) = version.conflicting_rules() {
        // The error quotes the list, so it spells each rule as the list does.
        let name_of = |rule: Rule| {
            let has_alias =
                overrides.iter().any(|change| change.rule == rule && change.uses_alias());
            if has_alias { rule.name() } else { rule.display_name() }
        };
        let message =
            format!("`{}` and `{}` are mutually exclusive", name_of(first), name_of(second));
        let label = format!("{} would have both rules", version.product());
        let error = Diagnostic::new(message, rules.span.clone(), label);
        reader.report(error.hint("disable one of them with `-`"));
    }
    version
}

/// An entry of `rules`.
struct RuleOverride<'a> {
    rule: Rule,
    enables: bool,
    entry: &'a Located<String>,
}

impl<'a> RuleOverride<'a> {
    /// Parses `+RULE` or `-RULE`. Fails if one of the `earlier` entries has the same rule.
    fn parse(
        entry: &'a Located<String>,
        earlier: &[Self],
        source: &Source,
    ) -> Result<Self, Diagnostic> {
        let span = source.inside_quotes(&entry.span);
        let Some(name) = entry.value.strip_prefix(['+', '-']) else {
            let message = format!("missing `+` or `-` before `{}`", entry.value);
            let error = Diagnostic::new(message, span, "expected `+RULE` or `-RULE`");
            return Err(error.hint("`+` enables a version rule, and `-` disables it"));
        };

        let Some(rule) = Rule::named(name) else {
            let message = format!("unknown version rule `{name}`");
            let error = Diagnostic::new(message, span, "not listed by `sim versions`");
            let names = Rule::ALL.iter().flat_map(|rule| [rule.display_name(), rule.name()]);
            return Err(error.maybe_hint(suggest::hint(name, names)));
        };

        if let Some(first) = earlier.iter().find(|other| other.rule == rule) {
            let message = format!("duplicate version rule `{name}`");
            let error = Diagnostic::new(message, entry.span.clone(), "listed again here");
            return Err(error.with_secondary(first.entry.span.clone(), "first listed here"));
        }
        Ok(RuleOverride { rule, enables: entry.value.starts_with('+'), entry })
    }

    /// Returns the changed version, or reports that the override has no effect.
    fn apply(&self, version: Version, reader: &mut ValueReader<'_>) -> Version {
        if version.has(self.rule) == self.enables {
            let message = format!("`{}` has no effect", self.entry.value);
            let verb = if self.enables { "already has" } else { "does not have" };
            // The title may list this rule, and must then spell it as the entry does.
            let title = if self.uses_alias() { version.title() } else { version.display_title() };
            let label = format!("{title} {verb} this rule");
            // These series once ran as other models, which scenarios corrected with overrides.
            if Version::INTERMEDIATE.iter().any(|(name, _)| *name == version.name()) {
                reader.note(Some(format!("{message}: {label}")));
                return version;
            }
            reader.report(Diagnostic::new(message, reader.inside_quotes(&self.entry.span), label));
            return version;
        }
        if self.enables { version.with(self.rule) } else { version.without(self.rule) }
    }

    fn uses_alias(&self) -> bool {
        !self.entry.value.ends_with(self.rule.display_name())
    }
}

//! The flags of `kubectl delete`, `kubectl drain` and `kubectl rollout restart`.

use crate::diagnostic::Diagnostic;
use crate::pasted::flags::{Flag, KUBECTL_PODS};
use crate::step::{PodAction, PodOptions};
use crate::units::{self, InvalidValue};
use crate::words::{Cursor, bad_value};
use sim_core::Span;

/// The flags that select pods by properties which a listing does not show.
const SELECTORS: [&str; 6] =
    ["-l", "--selector", "--pod-selector", "--field-selector", "-f", "--filename"];

/// Returns true if `word` is a flag that a pod step accepts, or rejects with an explanation.
#[must_use]
pub fn is_kubectl_flag(word: &str) -> bool {
    let name = word.split_once('=').map_or(word, |(name, _)| name);
    KUBECTL_PODS.names().chain(SELECTORS).chain(["--dry-run"]).any(|flag| flag == name)
}

fn parse_value<T>(
    flag: &Flag<'_>,
    expected: &str,
    parse: fn(&str) -> Result<T, InvalidValue>,
) -> Result<T, Diagnostic> {
    parse(flag.value)
        .map_err(|error| bad_value(expected, flag.value, flag.word.span.clone(), error))
}

fn is_on(flag: &Flag<'_>) -> Result<bool, Diagnostic> {
    parse_value(flag, "`true` or `false`", boolean)
}

/// The flags that affect the pods. They are applied together, because their order is irrelevant.
#[derive(Default)]
pub(super) struct PodFlags {
    pub(super) selects_all: bool,
    pub(super) returns_at_once: bool,
    grace: Option<Span>,
    timeout: Span,
    is_forced: bool,
    skips_eviction: bool,
}

impl PodFlags {
    /// Reads the flags up to the next operand.
    pub(super) fn read_all(
        cursor: &mut Cursor<'_>,
        action: PodAction,
    ) -> Result<PodFlags, Diagnostic> {
        let mut flags = PodFlags::default();
        while cursor.peek().is_some_and(|word| word.text.starts_with('-')) {
            flags.read(cursor, action)?;
        }
        Ok(flags)
    }

    /// Reads one flag and its value.
    pub(super) fn read(
        &mut self,
        cursor: &mut Cursor<'_>,
        action: PodAction,
    ) -> Result<(), Diagnostic> {
        if let Some(word) = cursor.peek()
            && let Some(name) = word.text.split('=').next().filter(|name| SELECTORS.contains(name))
        {
            let message = format!("`{name}` is not supported");
            let label = "name the pods or workers instead";
            return Err(Diagnostic::new(message, word.span.clone(), label));
        }
        let flags = cursor.consume(|words| KUBECTL_PODS.read_one(words))?;
        flags.iter().try_for_each(|flag| self.set(flag, action))
    }

    fn set(&mut self, flag: &Flag<'_>, action: PodAction) -> Result<(), Diagnostic> {
        match flag.name {
            "--grace-period" => self.grace = parse_value(flag, "a number of seconds", grace)?,
            "--timeout" => self.timeout = parse_value(flag, "a duration", go_duration)?,
            "--now" if is_on(flag)? => self.grace = Some(Span::secs(1)),
            "--force" => self.is_forced = is_on(flag)?,
            "--all" if action == PodAction::Delete => self.selects_all = is_on(flag)?,
            "--wait" if action == PodAction::Delete => self.returns_at_once = !is_on(flag)?,
            "--disable-eviction" if action == PodAction::Drain => {
                self.skips_eviction = is_on(flag)?;
            }
            "--all" | "--disable-eviction" => {
                let message = format!("this kubectl command has no flag `{}`", flag.name);
                return Err(Diagnostic::new(message, flag.word.span.clone(), "remove it"));
            }
            // The other flags concern kubectl itself, or other pods.
            _ => {}
        }
        Ok(())
    }

    pub(super) fn apply(&self, action: PodAction, options: &mut PodOptions) {
        options.grace = match (action, self.grace) {
            (PodAction::Delete, None) if self.is_forced => Span::ZERO,
            // kubectl only deletes a pod immediately with `--force`.
            (PodAction::Delete, Some(Span::ZERO)) if !self.is_forced => Span::secs(1),
            (_, grace) => grace.unwrap_or(options.grace),
        };

        // A deletion goes on after kubectl has timed out.
        if action == PodAction::Drain {
            options.timeout = self.timeout;
        }
        if self.skips_eviction {
            options.budget = None;
            options.is_sequential = false;
        }
    }
}

fn boolean(text: &str) -> Result<bool, InvalidValue> {
    match text {
        "true" | "True" | "1" => Ok(true),
        "false" | "False" | "0" => Ok(false),
        _ => Err(InvalidValue { problem: "not a boolean".to_owned(), hint: None }),
    }
}

/// Returns `None` for a negative number, which selects the pod's own grace period.
fn grace(text: &str) -> Result<Option<Span>, InvalidValue> {
    if text.parse::<i64>().is_ok_and(|seconds| seconds < 0) {
        return Ok(None);
    }
    Ok(Some(Span::secs(units::count(text, 0, 86_400)?)))
}

/// Parses a duration in Go's syntax, such as `0`, `300s` or `5m0s`.
fn go_duration(text: &str) -> Result<Span, InvalidValue> {
    if text == "0" {
        return Ok(Span::ZERO);
    }

    let mut micros: u64 = 0;
    let mut rest = text;
    loop {
        // Each term is a number followed by a unit.
        let after_number = rest.trim_start_matches(|c: char| !c.is_alphabetic());
        let after_unit = after_number.trim_start_matches(|c: char| !c.is_ascii_digit());
        let term = &rest[..rest.len() - after_unit.len()];
        micros = micros.saturating_add(units::duration(term)?.as_micros());

        rest = after_unit;
        if rest.is_empty() {
            return Ok(Span::micros(micros));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_durations_add_up_their_terms() {
        assert_eq!(go_duration("0"), Ok(Span::ZERO));
        assert_eq!(go_duration("1h1.5m2s"), Ok(Span::secs(3692)));
        for invalid in ["", "5", "5m3", "m"] {
            assert!(go_duration(invalid).is_err(), "{invalid}");
        }
    }
}

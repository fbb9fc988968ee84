//! Reads Helm values, and tracks which of them have been understood.
//!
//! A key only counts as used once its value has been parsed. An invalid value is therefore reported
//! in the same way as an unknown key.

use std::collections::BTreeSet;

use yaml_rust2::Yaml;

use crate::capture::formats::ChartSettings;
use crate::listing::Origin;
use crate::step::{PodCount, Probe};
use sim_core::Span;

pub(super) struct Values<'y> {
    root: &'y Yaml,
    used: BTreeSet<String>,
    irrelevant: BTreeSet<String>,
    pub(super) result: ChartSettings,
}

impl<'y> Values<'y> {
    pub(super) fn new(root: &'y Yaml) -> Values<'y> {
        Values {
            root,
            used: BTreeSet::new(),
            irrelevant: BTreeSet::new(),
            result: ChartSettings::default(),
        }
    }

    pub(super) fn at(&self, path: &str) -> &'y Yaml {
        path.split('.').fold(self.root, |value, key| &value[key])
    }

    pub(super) fn contains(&self, path: &str) -> bool {
        !self.at(path).is_badvalue()
    }

    /// Reads a value, and marks its key as used if that succeeds.
    fn take<T>(&mut self, path: &str, read: impl FnOnce(&'y Yaml) -> Option<T>) -> Option<T> {
        let value = read(self.at(path))?;
        self.used.insert(path.to_owned());
        Some(value)
    }

    /// Parses a scalar that is not empty.
    pub(super) fn parse<T>(
        &mut self,
        path: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        self.take(path, |value| parse(&scalar(value).filter(|text| !text.is_empty())?))
    }

    /// Reads a value that a template tests with `if`. Helm's YAML 1.1 has more booleans than the
    /// parser's YAML 1.2, and `null` deletes the chart's default.
    pub(super) fn flag(&mut self, path: &str) -> Option<bool> {
        self.take(path, |value| match value {
            Yaml::Boolean(flag) => Some(*flag),
            Yaml::Null => Some(false),
            _ => match value.as_str()? {
                "yes" | "on" | "true" | "True" => Some(true),
                "no" | "off" | "False" | "" => Some(false),
                _ => None,
            },
        })
    }

    pub(super) fn seconds_at_least(&mut self, path: &str, min: u64) -> Option<Span> {
        const ONE_DAY: u64 = 86_400;
        let valid = min..=ONE_DAY;
        let secs =
            self.parse(path, |text| text.parse().ok().filter(|secs| valid.contains(secs)))?;
        Some(Span::secs(secs))
    }

    /// Reads the timing of a liveness or startup probe. The rest comes from `default`.
    pub(super) fn probe(&mut self, path: &str, default: Probe) -> Probe {
        let key = |name: &str| format!("{path}.{name}");
        let valid = 1..=Probe::FAILURES_MAX;
        let failures = self.parse(&key("failureThreshold"), |text| {
            text.parse().ok().filter(|count| valid.contains(count))
        });
        self.require(&key("successThreshold"), "1");
        Probe {
            check: default.check,
            period: self.seconds_at_least(&key("periodSeconds"), 1).unwrap_or(default.period),
            timeout: self.seconds_at_least(&key("timeoutSeconds"), 1).unwrap_or(default.timeout),
            failures: failures.unwrap_or(default.failures),
            delay: self.seconds_at_least(&key("initialDelaySeconds"), 0).unwrap_or(default.delay),
        }
    }

    pub(super) fn list(&mut self, path: &str) -> &'y [Yaml] {
        self.take(path, |value| value.as_vec().filter(|items| !items.is_empty()))
            .map_or(&[], Vec::as_slice)
    }

    /// Accepts a key only with the value that the simulation implements.
    pub(super) fn require(&mut self, path: &str, expected: &str) {
        self.parse(path, |text| (text == expected).then_some(()));
    }

    /// Returns whether a `podManagementPolicy` is `OrderedReady`.
    pub(super) fn is_ordered(&mut self, path: &str) -> Option<bool> {
        self.parse(path, |text| match text {
            "OrderedReady" => Some(true),
            "Parallel" => Some(false),
            _ => None,
        })
    }

    pub(super) fn pod_count(&mut self, path: &str) -> Option<PodCount> {
        self.parse(path, |text| PodCount::parse(text).ok())
    }

    /// Reads the server's version from the keys of an image and its tag.
    pub(super) fn image(&mut self, image: &str, tag: &str, server: &str, default_tag: &str) {
        let names_valkey = self.parse(image, |name| Some(name.contains("valkey")));
        let product = if names_valkey == Some(true) { "valkey" } else { server };
        let release =
            |tag: &str| Origin::of(&format!("{product}_version:{}", tag.trim_start_matches('v')));

        if product == server && is_empty(self.at(tag)) {
            self.result.default_origin = release(default_tag);
            return;
        }

        self.result.origin = self.parse(tag, release);
        if self.result.origin.is_none() && product == "valkey" {
            self.result.origin = Some(Origin::Valkey);
        }
    }

    /// Returns the lines of redis.conf in a value.
    pub(super) fn directives(&mut self, path: &str) -> Option<Vec<String>> {
        let text = self.parse(path, |text| Some(text.to_owned()))?;
        let mut lines = Vec::new();
        for line in text.lines().map(str::trim) {
            if !line.starts_with('#') && (line.contains("{{") || line.starts_with("include ")) {
                self.mark_unrecognised(&format!("the templates or includes in {path}"));
            } else {
                lines.push(line.to_owned());
            }
        }
        Some(lines)
    }

    /// Marks space-separated keys, and all keys below them, as having no effect on any fault.
    pub(super) fn ignore(&mut self, keys: &str) {
        self.ignore_under("", keys);
    }

    /// Ignores each of `keys` with `prefix` prepended.
    pub(super) fn ignore_under(&mut self, prefix: &str, keys: &str) {
        self.irrelevant.extend(keys.split_whitespace().map(|key| format!("{prefix}{key}")));
    }

    pub(super) fn mark_unrecognised(&mut self, what: &str) {
        self.result.settings_notes.unrecognised.insert(what.replace(char::is_control, " "));
    }

    pub(super) fn assume(&mut self, text: &str) {
        self.result.settings_notes.assumptions.push(text.to_owned());
    }

    pub(super) fn finish(mut self, lines: &[String]) -> ChartSettings {
        self.report_unused(self.root, "");
        if !self.used.is_empty() {
            let used = Vec::from_iter(self.used).join(", ");
            self.result.notes.push(format!("used these Helm values: {used}"));
        }
        self.result.conf = lines.join("\n") + "\n";
        self.result
    }

    fn report_unused(&mut self, parent: &Yaml, prefix: &str) {
        for (key, value) in parent.as_hash().into_iter().flatten() {
            // Unlike `--set`, a values file does not split a key at its dots.
            let key = scalar(key).unwrap_or_default().replace('.', "\\.");
            let path = format!("{prefix}{key}");
            if is_empty(value) || self.used.contains(&path) || self.irrelevant.contains(&path) {
                continue;
            }
            if value.is_hash() {
                self.report_unused(value, &format!("{path}."));
            } else {
                self.mark_unrecognised(&path);
            }
        }
    }
}

pub(super) fn is_empty(value: &Yaml) -> bool {
    match value {
        Yaml::String(text) => text.is_empty(),
        Yaml::Array(items) => items.is_empty(),
        Yaml::Hash(entries) => entries.is_empty(),
        _ => value.is_null() || value.is_badvalue(),
    }
}

pub(super) fn scalar(value: &Yaml) -> Option<String> {
    match value {
        Yaml::String(text) | Yaml::Real(text) => Some(text.clone()),
        Yaml::Integer(number) => Some(number.to_string()),
        Yaml::Boolean(flag) => Some(flag.to_string()),
        _ => None,
    }
}

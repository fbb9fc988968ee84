//! Validation of CONFIG SET, which changes either all of its directives or none.

use crate::config::releases::{self, Mutability};
use crate::config::setting::{self, Mismatch, SettingKind};
use crate::config::{Config, ConfigError, find};
use sim_store::rules::Since;
use sim_store::text::number;

/// Before Redis 7.0, CONFIG SET does not distinguish immutable directives from unknown ones, and
/// gives no reason for rejecting the value of a directive that has its own parser.
const HAS_UNIFORM_DIRECTIVES: Since = Since::redis(7, 0);
const ALIASES_ARE_DUPLICATES: Since = Since::redis(8, 10);
const SLOT_STATS_TRACK_MEMORY: Since = Since::redis(8, 4);

/// The reason why CONFIG SET fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ChangeError<'a> {
    Unknown(&'a str),
    /// A real server rejects the setting, and may give a reason.
    Rejected {
        name: &'a str,
        value: &'a str,
        reason: Option<String>,
    },
    /// `dir` names a directory other than the current one, which is the only one that exists.
    NoSuchDirectory,
    /// A real server may accept the setting, but the simulation would not behave accordingly.
    NotModelled(&'static str),
}

/// A directive that CONFIG SET may change.
struct MutableDirective {
    /// The name in the directive tables. Newer aliases are resolved to their Redis 6.2 name.
    name: &'static str,
    /// The values that a real server accepts, or `None` for a TLS directive.
    kind: Option<SettingKind>,
}

impl Config {
    /// Returns the configuration that results from CONFIG SET with these names and values. As in
    /// Redis, all names are checked before the first value.
    pub(crate) fn changed<'a>(
        &self,
        settings: &[(&'a str, &'a str)],
    ) -> Result<Config, ChangeError<'a>> {
        let by_directive = ALIASES_ARE_DUPLICATES.is_in(self.version.release());
        let mut directives: Vec<MutableDirective> = Vec::new();
        for &(name, value) in settings {
            let directive = self.mutable_directive(name, value)?;
            let is_duplicate = directives.iter().zip(settings).any(|(earlier, (given, _))| {
                given.eq_ignore_ascii_case(name) || by_directive && earlier.name == directive.name
            });
            if is_duplicate {
                return Err(rejected(name, value, "duplicate parameter"));
            }
            directives.push(directive);
        }
        let mut changed = self.clone();
        let mut not_modelled = None;
        for (directive, &(name, value)) in directives.iter().zip(settings) {
            self.check_value(directive, name, value)?;
            if !changed.apply(directive, value) {
                not_modelled.get_or_insert(directive.name);
            }
        }
        if changed.get("dir") != self.get("dir") {
            return Err(ChangeError::NoSuchDirectory);
        }
        // A running node keeps its listening sockets.
        let is_changed = |name: &&str| changed.get(name) != self.get(name);
        let listener = ["port", "bind"].into_iter().find(is_changed);
        let eviction = ["maxmemory", "maxmemory-policy"].iter().any(is_changed) && changed.evicts();
        let eviction = eviction.then_some("maxmemory with eviction");
        match not_modelled.or(listener).or(eviction) {
            Some(name) => Err(ChangeError::NotModelled(name)),
            None => Ok(changed),
        }
    }

    fn mutable_directive<'a>(
        &self,
        given: &'a str,
        value: &'a str,
    ) -> Result<MutableDirective, ChangeError<'a>> {
        let release = self.version.release();
        let name = self.later(given).and_then(|later| later.old_name()).unwrap_or(given);
        let (name, kind, is_fixed) = match (self.later(name), find(name)) {
            (Some(later), _) => (later.name, Some(later.kind(release)), false),
            (_, Some(old)) if self.is_visible(old) => (old.name, Some(old.kind), old.fixed),
            _ => {
                let tls = self.tls_directives().find(|(own, _)| own.eq_ignore_ascii_case(name));
                (tls.ok_or(ChangeError::Unknown(given))?.0, None, false)
            }
        };
        let is_protected = || self.get("enable-protected-configs").is_none_or(|it| it == "no");
        match releases::mutability(release, name, is_fixed) {
            _ if releases::is_obsolete(release, name) => Err(ChangeError::Unknown(given)),
            Mutability::Immutable if HAS_UNIFORM_DIRECTIVES.is_in(release) => {
                Err(rejected(given, value, "can't set immutable config"))
            }
            Mutability::Immutable => Err(ChangeError::Unknown(given)),
            Mutability::Protected if is_protected() => {
                Err(rejected(given, value, "can't set protected config"))
            }
            _ => Ok(MutableDirective { name, kind: releases::real_kind(release, name).or(kind) }),
        }
    }

    /// Checks that a real server accepts the value.
    fn check_value<'a>(
        &self,
        directive: &MutableDirective,
        name: &'a str,
        value: &'a str,
    ) -> Result<(), ChangeError<'a>> {
        let release = self.version.release();
        let Some(kind) = directive.kind else { return Ok(()) };
        let is_uniform = HAS_UNIFORM_DIRECTIVES.is_in(release);
        let wants_memory = directive.name == "cluster-slot-stats-enabled"
            && SLOT_STATS_TRACK_MEMORY.is_in(release)
            && value.split(' ').any(|word| matches!(word, "yes" | "mem"));
        let parsed = match kind {
            SettingKind::Events => setting::check_events(value, release),
            _ => kind.parse(value).map(drop),
        };
        let reason = match parsed {
            Ok(()) if wants_memory => Some("memory tracking cannot be enabled at runtime".into()),
            Ok(()) => match invalid_text(directive.name, value) {
                Some(reason) => is_uniform.then(|| reason.to_owned()),
                None => return Ok(()),
            },
            Err(_) if !is_uniform && directive.name == "watchdog-period" => None,
            Err(Mismatch::Said(reason)) if is_uniform => {
                Some(reason.replace("argument must be one of", "argument(s) must be one of"))
            }
            Err(Mismatch::Said(reason)) => Some(reason),
            Err(Mismatch::Unsaid(_)) if !is_uniform => None,
            Err(Mismatch::Unsaid(_)) => match kind {
                SettingKind::SavePoints => Some("Invalid save parameters".into()),
                SettingKind::OutputLimits => Some(invalid_limits(value).into()),
                _ => None,
            },
        };
        // Since Redis 7.0, the error names the directive in lowercase.
        let lowercase = || self.matching(name.as_bytes()).first().map(|(name, _)| *name);
        let name = is_uniform.then(lowercase).flatten().unwrap_or(name);
        Err(ChangeError::Rejected { name, value, reason })
    }

    /// Stores a valid value. Returns false if the simulation does not model it.
    fn apply(&mut self, directive: &MutableDirective, value: &str) -> bool {
        let name = directive.name;
        let is_refused =
            self.ignores(name, value).is_some() && !self.warned_about.iter().any(|it| it == name);
        match self.set(name, value) {
            Ok(()) => !is_refused,
            Err(ConfigError::NotModelled(_)) => {
                self.tls_directives().any(|(own, current)| own == name && current == value)
            }
            Err(_) => false,
        }
    }

    /// Allows CONFIG SET to store a directive that the simulation ignores. A scenario does this for
    /// the directives in its steps, because it reports them with a warning instead.
    pub fn allow_ignored(&mut self, name: &str) {
        let old = self.later(name).and_then(|later| later.old_name());
        self.warned_about.push(old.unwrap_or(name).to_ascii_lowercase());
    }
}

fn rejected<'a>(name: &'a str, value: &'a str, reason: &str) -> ChangeError<'a> {
    ChangeError::Rejected { name, value, reason: Some(reason.to_owned()) }
}

/// Returns the reason why a real server rejects the value of a free-form directive, if it does.
fn invalid_text(name: &str, value: &str) -> Option<&'static str> {
    let words = || value.split(' ');
    let is_host_character = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
    match name {
        "cluster-announce-hostname" if !value.chars().all(is_host_character) => {
            Some("Hostnames may only contain alphanumeric characters, hyphens or dots")
        }
        "cluster-announce-human-nodename"
            if value.contains(|c| " !#$%&()*+:;<>?@[]^{|}~".contains(c)) =>
        {
            Some("Announced human node name contained invalid character")
        }
        "latency-tracking-info-percentiles" if !value.is_empty() => {
            words().find_map(|word| match word.parse::<f64>() {
                Ok(0.0..=100.0) => None,
                Ok(_) => Some(
                    "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]",
                ),
                Err(_) => Some("Invalid latency-tracking-info-percentiles parameters"),
            })
        }
        "rdma-bind" => Some("No RDMA building support."),
        "oom-score-adj-values" if words().count() != 3 => Some("wrong number of arguments"),
        "oom-score-adj-values" => words()
            .any(|word| !matches!(number::parse(word.as_bytes()), Some(-2_000..=2_000)))
            .then_some("Invalid oom-score-adj-values, elements must be between -2000 and 2000."),
        _ => None,
    }
}

/// Returns the reason why a real server rejects an invalid `client-output-buffer-limit`.
fn invalid_limits(value: &str) -> &'static str {
    let words: Vec<&str> = value.split(' ').collect();
    let is_class = |word: &&str| matches!(*word, "normal" | "replica" | "slave" | "pubsub");
    if !words.len().is_multiple_of(4) {
        "Wrong number of arguments in buffer limit configuration."
    } else if !words.iter().step_by(4).all(is_class) {
        "Invalid client class specified in buffer limit configuration."
    } else {
        "Error in hard, soft or soft_seconds setting in buffer limit configuration."
    }
}

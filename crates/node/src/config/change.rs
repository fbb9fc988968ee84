//! Validation of CONFIG SET, which changes either all of its directives or none.

use crate::config::releases::{self, Mutability, SELECTS_SLOT_STATS};
use crate::config::setting::{self, Mismatch, SettingKind};
use crate::config::{BUS_PROTECTION, Config, ConfigError, find};
use sim_core::Since;
use sim_core::text::number;

/// Before Redis 7.0, CONFIG SET does not distinguish immutable directives from unknown ones, and
/// gives no reason for rejecting the value of a directive that has its own parser.
const HAS_UNIFORM_DIRECTIVES: Since = Since::redis(7, 0);
const ALIASES_ARE_DUPLICATES: Since = Since::redis(8, 10);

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

/// A directive named in CONFIG SET.
struct ResolvedDirective {
    /// The name in the directive tables. Newer aliases are resolved to their Redis 6.2 name.
    name: &'static str,
    /// The values that a real server accepts, or `None` for a TLS directive.
    kind: Option<SettingKind>,
    /// True if Redis 6.2 cannot change the directive at runtime.
    is_immutable: bool,
}

impl Config {
    /// Returns the configuration that results from CONFIG SET with these names and values. As in
    /// Redis, all names are checked before the first value.
    pub(crate) fn with_changes<'a>(
        &self,
        settings: &[(&'a str, &'a str)],
    ) -> Result<Config, ChangeError<'a>> {
        let directives = self.check_names(settings)?;

        // A real server's errors take precedence, so an unmodelled setting is reported last.
        let mut changed = self.clone();
        let mut first_unmodelled = None;
        for (directive, &(name, value)) in directives.iter().zip(settings) {
            self.check_value(directive, name, value)?;
            let is_modelled = changed.apply(directive.name, value);
            if !is_modelled && first_unmodelled.is_none() {
                first_unmodelled = Some(directive.name);
            }
        }

        if changed.has_unmet_bus_protection() {
            let reason = "can't enable cluster-bus-port-protected-mode while tls-cluster is \
                disabled, as that leaves the cluster bus port unauthenticated; enable tls-cluster \
                first, or in the same CONFIG SET command";
            return Err(rejection_error(BUS_PROTECTION, "yes", reason));
        }

        // Directories are not modelled, so any other one is reported as missing.
        if changed.get("dir") != self.get("dir") {
            return Err(ChangeError::NoSuchDirectory);
        }
        if let Some(name) = first_unmodelled.or_else(|| self.unmodelled_change(&changed)) {
            return Err(ChangeError::NotModelled(name));
        }
        Ok(changed)
    }

    /// Resolves the name of each setting, and rejects unknown, immutable and duplicate directives.
    fn check_names<'a>(
        &self,
        settings: &[(&'a str, &'a str)],
    ) -> Result<Vec<ResolvedDirective>, ChangeError<'a>> {
        let aliases_are_duplicates = ALIASES_ARE_DUPLICATES.is_in(self.version.release());

        let mut directives: Vec<ResolvedDirective> = Vec::new();
        for (index, &(name, value)) in settings.iter().enumerate() {
            let directive = self.mutable_directive(name, value)?;

            let repeats_name =
                settings[..index].iter().any(|(earlier, _)| earlier.eq_ignore_ascii_case(name));
            let repeats_directive = directives.iter().any(|earlier| earlier.name == directive.name);
            if repeats_name || (aliases_are_duplicates && repeats_directive) {
                return Err(rejection_error(name, value, "duplicate parameter"));
            }
            directives.push(directive);
        }
        Ok(directives)
    }

    /// Names a difference from `changed` that a running node cannot apply, if there is one.
    fn unmodelled_change(&self, changed: &Config) -> Option<&'static str> {
        // A running node keeps its listening sockets.
        for name in ["port", "bind"] {
            if changed.get(name) != self.get(name) {
                return Some(name);
            }
        }
        for name in ["maxmemory", "maxmemory-policy"] {
            if changed.get(name) != self.get(name) && changed.has_eviction_policy() {
                return Some("maxmemory with eviction");
            }
        }
        None
    }

    /// Looks up a directive and checks that CONFIG SET may change it.
    fn mutable_directive<'a>(
        &self,
        name: &'a str,
        value: &'a str,
    ) -> Result<ResolvedDirective, ChangeError<'a>> {
        let release = self.version.release();
        let mut directive = self.resolve(name).ok_or(ChangeError::Unknown(name))?;
        if releases::is_obsolete(release, directive.name) {
            return Err(ChangeError::Unknown(name));
        }

        match releases::mutability(release, directive.name, directive.is_immutable) {
            Mutability::Mutable => {}
            Mutability::Protected => {
                if self.get("enable-protected-configs").is_none_or(|enabled| enabled == "no") {
                    return Err(rejection_error(name, value, "can't set protected config"));
                }
            }
            Mutability::Immutable if HAS_UNIFORM_DIRECTIVES.is_in(release) => {
                return Err(rejection_error(name, value, "can't set immutable config"));
            }
            // Redis 6.2 does not distinguish immutable directives from unknown ones.
            Mutability::Immutable => return Err(ChangeError::Unknown(name)),
        }

        // A real server may accept different values than the simulator does.
        if let Some(kind) = releases::real_server_kind(release, directive.name) {
            directive.kind = Some(kind);
        }
        Ok(directive)
    }

    /// Looks up a name among the newer directives, those of Redis 6.2 and the TLS directives.
    fn resolve(&self, name: &str) -> Option<ResolvedDirective> {
        let name = self.find_newer(name).and_then(|later| later.old_name()).unwrap_or(name);

        if let Some(later) = self.find_newer(name) {
            let kind = Some(later.kind(self.version.release()));
            return Some(ResolvedDirective { name: later.name, kind, is_immutable: false });
        }
        if let Some(old) = find(name)
            && self.is_visible(old)
        {
            let kind = Some(old.kind);
            return Some(ResolvedDirective { name: old.name, kind, is_immutable: old.immutable });
        }

        let (name, _) = self.tls_directives().find(|(tls, _)| tls.eq_ignore_ascii_case(name))?;
        Some(ResolvedDirective { name, kind: None, is_immutable: false })
    }

    /// Checks that a real server accepts the value.
    fn check_value<'a>(
        &self,
        directive: &ResolvedDirective,
        name: &'a str,
        value: &'a str,
    ) -> Result<(), ChangeError<'a>> {
        // The values of TLS directives are not checked.
        let Some(kind) = directive.kind else { return Ok(()) };
        let release = self.version.release();

        let syntax_check = match kind {
            SettingKind::Events => setting::check_events(value, release),
            _ => kind.parse(value).map(drop),
        };
        if let Err(mismatch) = syntax_check {
            let reason = self.invalid_value_reason(directive, value, mismatch);
            return Err(self.invalid_value(name, value, reason));
        }

        let enables_memory_tracking = directive.name == "cluster-slot-stats-enabled"
            && SELECTS_SLOT_STATS.is_in(release)
            && value.split(' ').any(|word| matches!(word, "yes" | "mem"));
        if enables_memory_tracking {
            let reason = "memory tracking cannot be enabled at runtime".to_owned();
            return Err(self.invalid_value(name, value, Some(reason)));
        }

        if let Some(reason) = invalid_text(directive.name, value) {
            // Redis 6.2 gives no reason for these directives.
            let reason = HAS_UNIFORM_DIRECTIVES.is_in(release).then(|| reason.to_owned());
            return Err(self.invalid_value(name, value, reason));
        }
        Ok(())
    }

    /// Returns the reason that a real server gives for a malformed value, if it gives one.
    fn invalid_value_reason(
        &self,
        directive: &ResolvedDirective,
        value: &str,
        mismatch: Mismatch,
    ) -> Option<String> {
        let server_reason = match mismatch {
            Mismatch::Reported(reason) => Some(reason),
            // This explanation is the simulator's own.
            Mismatch::Unreported(_) => None,
        };

        // Redis 6.2 gives no reason for a directive with its own parser, such as `watchdog-period`.
        if !HAS_UNIFORM_DIRECTIVES.is_in(self.version.release()) {
            return if directive.name == "watchdog-period" { None } else { server_reason };
        }

        if let Some(reason) = server_reason {
            return Some(reason.replace("argument must be one of", "argument(s) must be one of"));
        }
        match directive.kind {
            Some(SettingKind::SavePoints) => Some("Invalid save parameters".to_owned()),
            Some(SettingKind::OutputLimits) => Some(invalid_limits(value).to_owned()),
            _ => None,
        }
    }

    fn invalid_value<'a>(
        &self,
        mut name: &'a str,
        value: &'a str,
        reason: Option<String>,
    ) -> ChangeError<'a> {
        // Since Redis 7.0, the error names the directive in lowercase.
        if HAS_UNIFORM_DIRECTIVES.is_in(self.version.release())
            && let Some(&(lowercase, _)) = self.matching_directives(name.as_bytes()).first()
        {
            name = lowercase;
        }
        ChangeError::Rejected { name, value, reason }
    }

    /// Stores a valid value. Returns false if the simulation does not model it.
    fn apply(&mut self, name: &str, value: &str) -> bool {
        let is_ignored = self.ignored_behaviour(name, value).is_some();
        let has_warned = self.ignored_directives.iter().any(|warned| warned == name);

        match self.set(name, value) {
            Ok(()) => !is_ignored || has_warned,
            // A TLS directive can only be set to the value that it already has.
            Err(ConfigError::NotModelled(_)) => {
                self.tls_directives().any(|(tls, current)| tls == name && current == value)
            }
            Err(_) => false,
        }
    }

    /// Allows CONFIG SET to store a directive that the simulation ignores. A scenario does this for
    /// the directives in its steps, because it reports them with a warning instead.
    pub fn allow_ignored(&mut self, name: &str) {
        let old = self.find_newer(name).and_then(|later| later.old_name());
        self.ignored_directives.push(old.unwrap_or(name).to_ascii_lowercase());
    }
}

fn rejection_error<'a>(name: &'a str, value: &'a str, reason: &str) -> ChangeError<'a> {
    ChangeError::Rejected { name, value, reason: Some(reason.to_owned()) }
}

/// Returns the reason why a real server rejects the value of a free-form directive, if it does.
fn invalid_text(name: &str, value: &str) -> Option<&'static str> {
    match name {
        "cluster-announce-hostname" if !value.chars().all(is_hostname_character) => {
            Some("Hostnames may only contain alphanumeric characters, hyphens or dots")
        }
        "cluster-announce-human-nodename"
            if value.contains(|c| " !#$%&()*+:;<>?@[]^{|}~".contains(c)) =>
        {
            Some("Announced human node name contained invalid character")
        }
        "latency-tracking-info-percentiles" if !value.is_empty() => {
            value.split(' ').find_map(invalid_percentile)
        }
        "rdma-bind" => Some("No RDMA building support."),
        "oom-score-adj-values" => invalid_oom_scores(value),
        _ => None,
    }
}

fn is_hostname_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '.')
}

fn invalid_percentile(word: &str) -> Option<&'static str> {
    match word.parse::<f64>() {
        Ok(0.0..=100.0) => None,
        Ok(_) => {
            Some("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]")
        }
        Err(_) => Some("Invalid latency-tracking-info-percentiles parameters"),
    }
}

fn invalid_oom_scores(value: &str) -> Option<&'static str> {
    if value.split(' ').count() != 3 {
        return Some("wrong number of arguments");
    }
    for score in value.split(' ') {
        if !matches!(number::parse(score.as_bytes()), Some(-2_000..=2_000)) {
            return Some("Invalid oom-score-adj-values, elements must be between -2000 and 2000.");
        }
    }
    None
}

/// Returns the reason why a real server rejects an invalid `client-output-buffer-limit`.
fn invalid_limits(value: &str) -> &'static str {
    let words: Vec<&str> = value.split(' ').collect();
    if !words.len().is_multiple_of(4) {
        "Wrong number of arguments in buffer limit configuration."
    } else if !words.chunks(4).all(|group| setting::CLIENT_CLASSES.contains(&group[0])) {
        "Invalid client class specified in buffer limit configuration."
    } else {
        "Error in hard, soft or soft_seconds setting in buffer limit configuration."
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::Version;

    fn config_of(version: &str) -> Config {
        Config::for_version(Version::named(version).unwrap())
    }

    #[test]
    fn names_are_checked_before_values_and_unmodelled_settings_last() {
        let config = config_of("redis-7.0");
        let settings = [("port", "7001"), ("SAVE", "60"), ("nonsense", "1")];
        assert_eq!(config.with_changes(&settings), Err(ChangeError::Unknown("nonsense")));
        assert_eq!(
            config.with_changes(&settings[..2]),
            Err(rejection_error("save", "60", "Invalid save parameters"))
        );
        assert_eq!(config.with_changes(&settings[..1]), Err(ChangeError::NotModelled("port")));
    }

    #[test]
    fn an_alias_is_a_duplicate_only_in_newer_releases() {
        let settings = [("replica-priority", "1"), ("slave-priority", "2")];
        assert_eq!(config_of("redis-7.0").with_changes(&settings).unwrap().replica_priority, 2);
        assert_eq!(
            config_of("redis-8.10").with_changes(&settings),
            Err(rejection_error("slave-priority", "2", "duplicate parameter"))
        );
    }
}

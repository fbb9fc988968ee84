//! The modelled server versions.

use std::fmt;

use crate::rules::release::Release::{self, Redis, Valkey};
use crate::rules::{Rule, Since};
use crate::shared_sort::SharedSort;

/// The version of a node: a release, optionally with individual rules added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    release: Release,
    rules: u128,
}

const _: () = assert!(Rule::ALL.len() <= u128::BITS as usize);

impl Version {
    /// The modelled versions and their canonical names.
    pub const ALL: [(&str, Version); 10] = [
        ("6.2.3", Version::new(Redis(6, 2, 3))),
        ("redis-7.0", Version::new(Redis(7, 0, 15))),
        ("redis-7.2", Version::new(Redis(7, 2, 11))),
        ("redis-7.4", Version::new(Redis(7, 4, 7))),
        ("redis-8.2", Version::new(Redis(8, 2, 3))),
        ("redis-8.10", Version::new(Redis(8, 10, 2))),
        ("redis-8.12", Version::new(Redis(8, 12, 2))),
        ("valkey-8.1", Version::new(Valkey(8, 1, 8))),
        ("valkey-9.1", Version::new(Valkey(9, 1, 2))),
        ("valkey-9.2", Version::new(Valkey(9, 2, 2))),
    ];

    /// The series between those of [`Version::ALL`]. They are simulated in the same way, but
    /// commands that try every version leave them out.
    pub const INTERMEDIATE: [(&str, Version); 7] = [
        ("redis-8.0", Version::new(Redis(8, 0, 6))),
        ("redis-8.4", Version::new(Redis(8, 4, 0))),
        ("redis-8.6", Version::new(Redis(8, 6, 2))),
        ("redis-8.8", Version::new(Redis(8, 8, 0))),
        ("valkey-7.2", Version::new(Valkey(7, 2, 7))),
        ("valkey-8.0", Version::new(Valkey(8, 0, 1))),
        ("valkey-9.0", Version::new(Valkey(9, 0, 3))),
    ];

    /// The other patch releases of Redis 6.2, 7.2 and 7.4, oldest first. Each has the fixes that
    /// were backported to it.
    pub const PATCHES: [(&str, Version); 29] = [
        ("6.2.4", Version::new(Redis(6, 2, 4))),
        ("6.2.5", Version::new(Redis(6, 2, 5))),
        ("6.2.6", Version::new(Redis(6, 2, 6))),
        ("6.2.7", Version::new(Redis(6, 2, 7))),
        ("6.2.8", Version::new(Redis(6, 2, 8))),
        ("6.2.9", Version::new(Redis(6, 2, 9))),
        ("6.2.10", Version::new(Redis(6, 2, 10))),
        ("6.2.11", Version::new(Redis(6, 2, 11))),
        ("6.2.12", Version::new(Redis(6, 2, 12))),
        ("6.2.13", Version::new(Redis(6, 2, 13))),
        ("6.2.14", Version::new(Redis(6, 2, 14))),
        ("7.2.0", Version::new(Redis(7, 2, 0))),
        ("7.2.1", Version::new(Redis(7, 2, 1))),
        ("7.2.2", Version::new(Redis(7, 2, 2))),
        ("7.2.3", Version::new(Redis(7, 2, 3))),
        ("7.2.4", Version::new(Redis(7, 2, 4))),
        ("7.2.5", Version::new(Redis(7, 2, 5))),
        ("7.2.6", Version::new(Redis(7, 2, 6))),
        ("7.2.7", Version::new(Redis(7, 2, 7))),
        ("7.2.8", Version::new(Redis(7, 2, 8))),
        ("7.2.9", Version::new(Redis(7, 2, 9))),
        ("7.2.10", Version::new(Redis(7, 2, 10))),
        ("7.4.0", Version::new(Redis(7, 4, 0))),
        ("7.4.1", Version::new(Redis(7, 4, 1))),
        ("7.4.2", Version::new(Redis(7, 4, 2))),
        ("7.4.3", Version::new(Redis(7, 4, 3))),
        ("7.4.4", Version::new(Redis(7, 4, 4))),
        ("7.4.5", Version::new(Redis(7, 4, 5))),
        ("7.4.6", Version::new(Redis(7, 4, 6))),
    ];

    const fn new(release: Release) -> Version {
        let mut version = Version { release, rules: 0 };
        let mut index = 0;
        while index < Rule::ALL.len() {
            if Rule::ALL[index].is_in(release) {
                version = version.with(Rule::ALL[index]);
            }
            index += 1;
        }
        version
    }

    /// Looks up a version by its canonical name.
    #[must_use]
    pub fn named(name: &str) -> Option<Version> {
        Version::all_with_patches().find(|(known, _)| *known == name).map(|(_, version)| version)
    }

    /// Returns one version for each series: those of Redis, then those of Valkey, oldest first.
    pub fn one_per_series() -> impl Iterator<Item = (&'static str, Version)> {
        let mut versions = [&Version::ALL[..], &Version::INTERMEDIATE].concat();
        versions.shared_sort_by_key(|(_, version)| version.release.series());
        versions.into_iter()
    }

    /// Returns the entries of [`Version::ALL`], [`Version::INTERMEDIATE`] and [`Version::PATCHES`].
    pub fn all_with_patches() -> impl Iterator<Item = (&'static str, Version)> {
        Version::ALL.into_iter().chain(Version::INTERMEDIATE).chain(Version::PATCHES)
    }

    /// Returns true if a demoted master keeps its slots until its successor claims them.
    #[must_use]
    pub const fn keeps_slots_of_demoted_masters(self) -> bool {
        self.has(Rule::KeepSlotsOnDemotion) || self.has(Rule::KeepSlotsOnShardChange)
    }

    /// Returns this version with `rule` enabled.
    #[must_use]
    pub const fn with(self, rule: Rule) -> Version {
        Version { rules: self.rules | rule.bit(), ..self }
    }

    /// Returns this version with `rule` disabled, restoring the Redis 6.2.3 behaviour.
    #[must_use]
    pub const fn without(self, rule: Rule) -> Version {
        Version { rules: self.rules & !rule.bit(), ..self }
    }

    /// Returns true if `rule` is enabled.
    #[must_use]
    #[inline]
    pub const fn has(self, rule: Rule) -> bool {
        self.rules & rule.bit() != 0
    }

    /// Returns a pair of enabled rules that are mutually exclusive, if there is one.
    #[must_use]
    pub fn conflicting_rules(self) -> Option<(Rule, Rule)> {
        for &rule in Rule::ALL {
            if let Some(conflicting) = rule.conflicting_rule()
                && self.has(rule)
                && self.has(conflicting)
            {
                return Some((rule, conflicting));
            }
        }
        None
    }

    /// Returns true if any enabled rule requires nodes to track shard IDs.
    #[must_use]
    pub const fn has_shards(self) -> bool {
        const SHARD_RULES: u128 = Rule::ShardIds.bit()
            | Rule::TransferSlotsOnDemotion.bit()
            | Rule::KeepSlotsOnDemotion.bit()
            | Rule::IgnoreStaleDemotion.bit()
            | Rule::DropOutdatedDemotion.bit()
            | Rule::ResetDataAgeOnShardChange.bit()
            | Rule::StaggerElectionsByShard.bit()
            | Rule::FollowOnlyWithinShard.bit()
            | Rule::EmptyShardFollowsFailover.bit()
            | Rule::ImportsFollowFailovers.bit()
            | Rule::ResetOffsetOnShardChange.bit();
        self.rules & SHARD_RULES != 0
    }

    #[must_use]
    pub const fn release(self) -> Release {
        self.release
    }

    /// Returns the rules that differ from the base release. Each rule is paired with `true` if it
    /// was added, or `false` if it was removed.
    pub fn overrides(self) -> impl Iterator<Item = (Rule, bool)> {
        let base = Version::new(self.release);
        Rule::ALL
            .iter()
            .map(move |&rule| (rule, self.has(rule)))
            .filter(move |&(rule, is_enabled)| is_enabled != base.has(rule))
    }
}

impl Default for Version {
    fn default() -> Version {
        const OLDEST: Version = Version::new(Redis(6, 2, 3));
        OLDEST
    }
}

/// Formats the version number as INFO reports it.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.release.fmt(f)
    }
}

impl Version {
    /// Returns the `redis_version` reported to clients. Valkey reports 7.2.4 for compatibility.
    #[must_use]
    pub fn redis_compat_version(self) -> String {
        if Since::VALKEY.is_in(self.release) { "7.2.4".to_owned() } else { self.to_string() }
    }

    #[must_use]
    pub const fn product(self) -> &'static str {
        self.release.product()
    }

    /// Returns the product, version and any rule overrides, such as `Valkey 9.1.2 -RULE`. Rules
    /// have their stable names, as in transcripts and JSON.
    #[must_use]
    pub fn title(self) -> String {
        self.title_with(Rule::name)
    }

    /// Returns the [title](Version::title) with the rule names that reports use.
    #[must_use]
    pub fn display_title(self) -> String {
        self.title_with(Rule::display_name)
    }

    fn title_with(self, name_of: fn(Rule) -> &'static str) -> String {
        let changes = self.overrides().map(|(rule, has)| {
            let sign = if has { '+' } else { '-' };
            format!(" {sign}{}", name_of(rule))
        });
        format!("{} {self}{}", self.product(), changes.collect::<String>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn baseline_has_no_rules() {
        let version = Version::default();
        assert_eq!(
            (version.title().as_str(), Version::named("6.2.3")),
            ("Redis 6.2.3", Some(version))
        );
        for &rule in Rule::ALL {
            assert!(!version.has(rule), "{}", rule.name());
            assert_eq!(Rule::named(rule.name()), Some(rule), "duplicate name");
            let mixed = version.with(rule);
            assert_eq!((mixed.has(rule), mixed.release()), (true, version.release()));
            assert_eq!(mixed.overrides().collect::<Vec<_>>(), [(rule, true)]);
            assert_eq!(mixed.without(rule), version);
        }
    }

    #[test]
    fn rules_depend_on_product_and_release() {
        let has = |name| Version::named(name).unwrap().has(Rule::NoVoteRateLimit);
        assert!(has("valkey-8.1") && has("valkey-9.1"));
        assert!(!has("redis-7.0") && !has("redis-8.10"));
        let mixed = Version::named("valkey-9.1").unwrap().without(Rule::ScaleElectionDelay);
        assert_eq!(mixed.title(), "Valkey 9.1.2 -delays-are-short");
        assert_eq!(mixed.redis_compat_version(), "7.2.4");
    }

    #[test]
    fn a_detected_release_keeps_its_series() {
        let name = |release| Version::nearest(release).0;
        for (known, version) in Version::all_with_patches() {
            assert_eq!(version.conflicting_rules(), None, "{known}");
            assert_eq!(name(version.release()), known);
        }
        assert_eq!(name(Redis(5, 0, 14)), "6.2.3");
        assert_eq!(name(Redis(8, 4, 1)), "redis-8.4");
        assert_eq!(name(Redis(8, 6, 0)), "redis-8.6");
        assert_eq!(name(Valkey(7, 2, 8)), "valkey-7.2");
        assert_eq!(name(Valkey(10, 0, 0)), "valkey-9.2");
    }
}

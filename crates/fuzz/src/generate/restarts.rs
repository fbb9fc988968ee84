//! Generates rolling restarts and upgrades.

use crate::generate::pick;
use crate::generate::schedule::ScheduleBuilder;
use sim_scenario::argv;
use sim_scenario::step::ProcessAction;
use sim_store::rules::{Since, Version};
use sim_store::time::Span;

/// A cluster-wide upgrade from one version to another, using the version names from scenarios.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Upgrade {
    pub(super) from: &'static str,
    pub(super) to: &'static str,
}

/// Valkey cannot load RDB files written by Redis 7.4 or later.
const FILES_DIVERGE_FROM_VALKEY: Since = Since::redis(7, 4);

impl Upgrade {
    /// Returns the possible upgrades from `version`. For the newest version, returns the upgrades
    /// from older versions instead.
    pub(super) fn of(version: &str) -> Vec<Upgrade> {
        // A patch release takes the place of its series.
        let own = Version::named(version).unwrap_or_default();
        let names =
            Version::ALL.map(|(name, _)| if name == own.series_name() { own.name() } else { name });
        let Some(version) = names.into_iter().find(|&name| name == version) else {
            return Vec::new();
        };

        let mut upgrades = names.map(|to| Upgrade { from: version, to }).to_vec();
        upgrades.retain(Upgrade::is_possible);
        if upgrades.is_empty() {
            upgrades.extend(names.map(|from| Upgrade { from, to: version }));
            upgrades.retain(Upgrade::is_possible);
        }
        upgrades
    }

    fn is_possible(&self) -> bool {
        let position = |name: &str| {
            let series = Version::named(name)?.series_name();
            Version::ALL.iter().position(|(known, _)| *known == series)
        };
        let product = |name| Version::named(name).map(Version::product);
        let is_common = Version::named(self.from)
            .is_some_and(|from| !FILES_DIVERGE_FROM_VALKEY.is_in(from.release()));
        position(self.from) < position(self.to)
            && (product(self.from) == product(self.to) || is_common)
    }
}

impl ScheduleBuilder<'_> {
    /// Restarts all nodes, either replicas first or in random order. When replicas go first, each
    /// master may also be failed over before its restart.
    pub(super) fn rolling_restart(&mut self) {
        if self.in_maintenance() {
            return;
        }
        let mut nodes = self.nodes.members();
        nodes.retain(|&node| !self.is_dead(node));
        let replicas_first = self.rng.below(2) == 0;
        if replicas_first {
            nodes.sort_by_key(|&node| node < self.nodes.masters);
        } else {
            for left in (1..nodes.len()).rev() {
                nodes.swap(left, pick(self.rng, left + 1));
            }
        }
        let hands_over = replicas_first && self.rng.below(2) == 0;
        let pause = Span::millis(50 << self.rng.below(5));
        let mut later = Span::ZERO;
        for node in nodes {
            if hands_over && node < self.nodes.masters {
                self.hand_over(node, later);
                later = later + pause;
            }
            self.emit_later(later, self.process(ProcessAction::Restart, node));
            later = later + pause;
        }
        self.start_maintenance(later);
    }

    fn hand_over(&mut self, master: u32, later: Span) {
        let replica = self
            .nodes
            .shard(master)
            .into_iter()
            .find(|&other| other != master && !self.is_dead(other));
        if let Some(heir) = replica {
            self.emit_later(later, self.command(heir, argv!["cluster", "failover"]));
        }
    }

    /// Performs a rolling upgrade. The new version is installed at the start of the test case, so a
    /// node that restarts for any other reason is also upgraded.
    pub(super) fn upgrade(&mut self) {
        if !self.in_maintenance()
            && !self.moves_slots
            && self.upgrade.is_none()
            && !self.upgrades.is_empty()
        {
            self.upgrade = Some(self.upgrades[pick(self.rng, self.upgrades.len())]);
        }
        self.rolling_restart();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgrades_stay_within_a_product_or_go_from_old_redis_to_valkey() {
        let names = |version| {
            let upgrades = Upgrade::of(version).into_iter();
            upgrades.map(|Upgrade { from, to }| format!("{from} {to}")).collect::<Vec<_>>()
        };
        assert_eq!(names("redis-8.2"), ["redis-8.2 redis-8.10"]);
        let from_common = ["redis-8.2", "redis-8.10", "valkey-8.1", "valkey-9.1"]
            .map(|to| format!("redis-7.2 {to}"));
        assert_eq!(names("redis-7.2"), from_common);
        assert_eq!(names("valkey-8.1"), ["valkey-8.1 valkey-9.1"]);
        let to_newest = ["6.2.3", "redis-7.0", "redis-7.2", "valkey-8.1"]
            .map(|from| format!("{from} valkey-9.1"));
        assert_eq!(names("valkey-9.1"), to_newest);
    }
}

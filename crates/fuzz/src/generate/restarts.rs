//! Generates rolling restarts and upgrades.

use crate::generate::schedule::ScheduleBuilder;
use crate::generate::{choose, one_in, pick};
use sim_core::{SharedSort, Since, Span, Version};
use sim_scenario::argv;
use sim_scenario::step::ProcessAction;

/// A cluster-wide upgrade from one version to another, using the version names from scenarios.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Upgrade {
    pub(super) from: &'static str,
    pub(super) to: &'static str,
}

/// Valkey cannot load RDB files written by Redis 7.4 or later.
const RDB_INCOMPATIBLE_WITH_VALKEY: Since = Since::redis(7, 4);

/// The versions at the other end of an upgrade. A stored campaign identifies a test case by its
/// seed, so this list must not grow.
const OTHER_VERSIONS: [&str; 7] =
    ["6.2.3", "redis-7.0", "redis-7.2", "redis-8.2", "redis-8.10", "valkey-8.1", "valkey-9.1"];

impl Upgrade {
    /// Returns the possible upgrades from `version`. For the newest version, returns the upgrades
    /// from older versions instead.
    pub(super) fn of(version: &str) -> Vec<Upgrade> {
        let Some((version, _)) = Version::all_with_patches().find(|(name, _)| *name == version)
        else {
            return Vec::new();
        };

        let others = OTHER_VERSIONS.into_iter();
        let mut upgrades = Vec::from_iter(others.clone().map(|to| Upgrade { from: version, to }));
        upgrades.retain(Upgrade::is_possible);
        if upgrades.is_empty() {
            upgrades.extend(others.map(|from| Upgrade { from, to: version }));
            upgrades.retain(Upgrade::is_possible);
        }
        upgrades
    }

    fn is_possible(&self) -> bool {
        let Some(from) = Version::named(self.from) else { return false };
        let Some(to) = Version::named(self.to) else { return false };

        let is_newer = from.release().series() < to.release().series();
        let can_load_files =
            from.product() == to.product() || !RDB_INCOMPATIBLE_WITH_VALKEY.is_in(from.release());
        is_newer && can_load_files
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
        let replicas_first = one_in(self.rng, 2);
        if replicas_first {
            nodes.shared_sort_by_key(|&node| self.nodes.is_original_master(node));
        } else {
            // Fisher-Yates shuffle.
            for index in (1..nodes.len()).rev() {
                nodes.swap(index, pick(self.rng, index + 1));
            }
        }

        let fails_over = replicas_first && one_in(self.rng, 2);
        let pause = Span::millis(choose(self.rng, &[50, 100, 200, 400, 800]));
        let mut delay = Span::ZERO;
        for node in nodes {
            if fails_over && self.nodes.is_original_master(node) {
                self.fail_over(node, delay);
                delay = delay + pause;
            }
            self.emit_later(delay, self.process_step(ProcessAction::Restart, node));
            delay = delay + pause;
        }
        self.start_maintenance(delay);
    }

    fn fail_over(&mut self, master: u32, delay: Span) {
        if let Some(replica) = self.live_member_except(self.nodes.shard_of(master), master) {
            self.emit_later(delay, self.command(replica, argv!["cluster", "failover"]));
        }
    }

    /// Performs a rolling upgrade. The new version is installed at the start of the test case, so a
    /// node that restarts for any other reason is also upgraded.
    pub(super) fn upgrade(&mut self) {
        if !self.in_maintenance()
            && !self.uses_atomic_migration
            && self.upgrade.is_none()
            && !self.upgrades.is_empty()
        {
            self.upgrade = Some(choose(self.rng, &self.upgrades));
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

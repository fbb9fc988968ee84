//! Maintenance of all servers, one after the other.

use crate::fuzz::draw::lines::PlanWriter;
use crate::fuzz::draw::pick;
use sim_scenario::argv;
use sim_scenario::step::ProcessAction;
use sim_store::rules::{Since, Version};
use sim_store::time::Span;

/// The versions between which all nodes are upgraded, by the names that scenarios use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Upgrade {
    pub(super) from: &'static str,
    pub(super) to: &'static str,
}

/// Valkey cannot read the files of these releases.
const FILES_DIVERGE_FROM_VALKEY: Since = Since::redis(7, 4);

impl Upgrade {
    /// The upgrades from this version, or those to it if there is no later one.
    pub(super) fn of(version: &str) -> Vec<Upgrade> {
        let names = Version::ALL.map(|(name, _)| name);
        let all = names.into_iter().flat_map(|from| names.map(|to| Upgrade { from, to }));
        let possible: Vec<Upgrade> = all.filter(|upgrade| upgrade.is_possible()).collect();
        let some = |is_wanted: &dyn Fn(&Upgrade) -> bool| {
            possible.iter().copied().filter(is_wanted).collect::<Vec<_>>()
        };
        let onward = some(&|upgrade| upgrade.from == version);
        if onward.is_empty() { some(&|upgrade| upgrade.to == version) } else { onward }
    }

    fn is_possible(&self) -> bool {
        let place = |name: &str| Version::ALL.iter().position(|(known, _)| *known == name);
        let product = |name| Version::named(name).map(Version::product);
        let is_common = Version::named(self.from)
            .is_some_and(|from| !FILES_DIVERGE_FROM_VALKEY.is_in(from.release()));
        place(self.from) < place(self.to) && (product(self.from) == product(self.to) || is_common)
    }
}

impl PlanWriter<'_> {
    /// Restarts all nodes, those behind the first masters in front or in any order. Careful administrators let a
    /// replica take over before its master is restarted.
    pub(super) fn rolling_restart(&mut self) {
        if self.is_maintained() {
            return;
        }
        let mut nodes = self.cast.members();
        nodes.retain(|&node| !self.is_dead(node));
        let replicas_first = self.draws.below(2) == 0;
        if replicas_first {
            nodes.sort_by_key(|&node| node < self.cast.masters);
        } else {
            for left in (1..nodes.len()).rev() {
                nodes.swap(left, pick(self.draws, left + 1));
            }
        }
        let hands_over = replicas_first && self.draws.below(2) == 0;
        let pause = Span::millis(50 << self.draws.below(5));
        let mut later = Span::ZERO;
        for node in nodes {
            if hands_over && node < self.cast.masters {
                self.hand_over(node, later);
                later = later + pause;
            }
            self.emit_later(later, self.process(ProcessAction::Restart, node));
            later = later + pause;
        }
        self.maintain(later);
    }

    fn hand_over(&mut self, master: u32, later: Span) {
        let heir = self
            .cast
            .shard(master)
            .into_iter()
            .find(|&other| other != master && !self.is_dead(other));
        if let Some(heir) = heir {
            self.emit_later(later, self.command(heir, argv!["cluster", "failover"]));
        }
    }

    /// Restarts all nodes with another version. There is only one in a plan: it is installed before all else, and
    /// nodes that crash have it from then on, too.
    pub(super) fn upgrade(&mut self) {
        if !self.is_maintained()
            && !self.moves_slots
            && self.upgrade.is_none()
            && !self.upgrades.is_empty()
        {
            self.upgrade = Some(self.upgrades[pick(self.draws, self.upgrades.len())]);
        }
        self.rolling_restart();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_get_a_later_version_of_their_own_server_or_the_first_ones_of_valkey() {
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

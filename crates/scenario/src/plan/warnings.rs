//! Warnings about settings with which a simulated cluster may not do what the user expects.

use std::collections::BTreeSet;

use crate::plan::Plan;
use crate::plan::newer_commands::sent;
use crate::source::ByteSpan;
use crate::step::{Command, Step};
use sim_node::config::Config;
use sim_store::rules::Rule;

impl Plan {
    /// Returns a warning for each place that sets a directive which the model ignores, although it
    /// can affect a real cluster. The warnings do not apply to a run on real servers.
    #[must_use]
    pub fn ignored_directives(&self) -> Vec<String> {
        let configs = self.distinct_versions();
        let evicts = self.nodes.iter().any(|node| node.config.evicts());
        let mut warnings = Vec::new();
        let mut check = |name: &str, value: &str, span: &ByteSpan| {
            let is_eviction = evicts && name.eq_ignore_ascii_case("maxmemory");
            let ignored = configs.iter().find_map(|config| config.ignores(name, value));
            let eviction = is_eviction.then_some("keys are never evicted");
            let Some(behaviour) = ignored.or(eviction) else { return };
            let (place, name) = (self.source.location(span.start), name.to_ascii_lowercase());
            let warning = format!(
                "{}:{}: `{name}` has no effect in the simulation: {behaviour}",
                place.name, place.line
            );
            // A step in a `repeat` block occurs many times.
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        };
        for directive in &self.directives {
            // Any port will do, because it only has to make the value valid.
            let value = directive.value.value.replace("{port}", "1");
            check(&directive.name.value, &value, &directive.name.span);
        }
        for ([name, value], span) in self.settings_of_steps() {
            check(&name, &value, span);
        }
        warnings
    }

    /// Makes the nodes accept the ignored directives that steps set. These have a warning, so they
    /// need not fail the run.
    pub(super) fn allow_ignored_settings(&mut self) {
        let mut settings = self.settings_of_steps();
        if settings.is_empty() {
            return;
        }
        let configs = self.distinct_versions();
        settings.retain(|([name, value], _)| {
            configs.iter().any(|it| it.ignores(name, value).is_some())
        });
        let names: BTreeSet<String> = settings.into_iter().map(|([name, _], _)| name).collect();
        for node in &mut self.nodes {
            names.iter().for_each(|name| node.config.allow_ignored(name));
        }
    }

    /// Returns the name, value and location of each setting in a CONFIG SET step.
    fn settings_of_steps(&self) -> Vec<([String; 2], &ByteSpan)> {
        let mut found = Vec::new();
        for step in &self.steps {
            let commands = sent(&step.step, &self.roster).into_iter().map(|(_, words)| words);
            for words in commands.chain(called(&step.step)) {
                found.extend(settings(&words).iter().map(|pair| (pair.clone(), &step.span)));
            }
        }
        found
    }

    /// Returns a warning for each retired version rule that a node enables.
    #[must_use]
    pub fn retired_rules(&self) -> Vec<String> {
        let is_enabled = |rule: Rule| self.nodes.iter().any(|node| node.config.version.has(rule));
        let retired = Rule::ALL.iter().filter(|rule| rule.is_retired() && is_enabled(**rule));
        retired.map(|rule| rule.retirement_warning()).collect()
    }

    /// Returns a configuration for each release that a node starts with or is upgraded to.
    fn distinct_versions(&self) -> Vec<Config> {
        let upgrades = self.steps.iter().filter_map(|step| match step.step {
            Step::Upgrade(_, version) => Some(version),
            _ => None,
        });
        let mut configs: Vec<Config> = Vec::new();
        for version in self.nodes.iter().map(|node| node.config.version).chain(upgrades) {
            if configs.iter().all(|config| config.version.release() != version.release()) {
                configs.push(Config::of(version));
            }
        }
        configs
    }

    /// Returns a note for each replica of the formed cluster that cannot load its master's RDB.
    pub(super) fn incompatible_replicas(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for master in &self.masters {
            for &replica in &master.replicas {
                let configs = [replica, master.node].map(|node| self.nodes.get(node.index()));
                if let [Some(own), Some(other)] = configs
                    && !own.config.can_sync_from(&other.config)
                {
                    notes.push(format!(
                        "{} ({}) cannot load the RDB of its master {} ({}), so it will not sync",
                        self.name(replica),
                        own.config.version.title(),
                        self.name(master.node),
                        other.config.version.title(),
                    ));
                }
            }
        }
        notes
    }
}

/// Returns the command of `redis-cli --cluster call`, if it is a CONFIG command.
fn called(step: &Step) -> Option<Vec<String>> {
    let Step::Command(Command::RedisCli(cli)) = step else { return None };
    let start = cli.words.iter().position(|word| word.eq_ignore_ascii_case("config"))?;
    (cli.cluster_command() == Some("call")).then(|| cli.words[start..].to_vec())
}

/// Returns the names and values that a command sets, if it is CONFIG SET.
fn settings(words: &[String]) -> &[[String; 2]] {
    match words {
        [config, set, pairs @ ..]
            if config.eq_ignore_ascii_case("config") && set.eq_ignore_ascii_case("set") =>
        {
            pairs.as_chunks().0
        }
        _ => &[],
    }
}

//! Converts CONFIG GET output and Helm values to redis.conf, so that `--config` accepts all three.

mod config_get;
mod helm;
mod notes;

pub use notes::{SettingsNotes, changed_directives};

use sim_node::config::{self, Config};
use sim_scenario::listing::Origin;
use sim_scenario::step::PodOptions;
use sim_scenario::{Directive, Directives};

/// Settings that were converted from another format.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConvertedSettings {
    /// The settings in the syntax of redis.conf.
    pub conf: String,
    /// The server that the settings are for, if the input shows it.
    pub origin: Option<Origin>,
    /// Notes about the parts of the input that were used.
    pub notes: Vec<String>,
    /// The server in a chart's default image, if the values select no other.
    pub default_origin: Option<Origin>,
    /// The options of a chart's pods.
    pub pods: Option<PodOptions>,
    pub settings_notes: SettingsNotes,
}

/// An error in CONFIG GET output or Helm values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    #[error("line {0}: expected the name of a directive in CONFIG GET output")]
    NoName(usize),
    #[error("line {0}: truncated CONFIG GET output")]
    Truncated(usize),
    #[error("invalid JSON: {0}")]
    Json(String),
    #[error("invalid YAML: {0}")]
    Yaml(String),
    #[error("more than {0} YAML aliases")]
    TooManyAliases(usize),
    #[error("the YAML has no values of a supported Helm chart")]
    UnknownChart,
    #[error("the file contains no settings")]
    Empty,
    #[error("line {0}: found an error message instead of settings")]
    ErrorReply(usize),
}

/// Converts `text` to redis.conf. Returns `None` if it is neither CONFIG GET output nor YAML.
///
/// # Errors
/// Fails if the text has no settings, or is in one of these formats, but invalid.
pub fn convert(text: &str) -> Result<Option<ConvertedSettings>, SettingsError> {
    // Blank out Markdown fences, which keeps the line numbers.
    let lines = text.lines().map(|line| if line.starts_with("```") { "" } else { line });
    let text = &lines.collect::<Vec<_>>().join("\n");
    if helm::is_yaml(text) { helm::convert(text).map(Some) } else { config_get::convert(text) }
}

/// Directives that describe one node rather than the cluster.
const PER_NODE_DIRECTIVES: [&str; 5] = [
    "availability-zone",
    "port",
    "cluster-enabled",
    "cluster-replica-no-failover",
    "cluster-slave-no-failover",
];

/// Returns the modelled directives in `config` that differ from the defaults of its version.
#[must_use]
pub fn non_default(config: &Config) -> Directives {
    // In later versions, the pattern `*` does not match the two delays.
    let mut all = config.matching_directives(b"*");
    for name in ["rdb-key-save-delay", "key-load-delay"] {
        if all.iter().all(|(listed, _)| *listed != name) {
            all.extend(config.matching_directives(name.as_bytes()));
        }
    }

    let defaults = Config::for_version(config.version);
    let mut changed = Vec::new();
    for (name, value) in all {
        let is_relevant = is_modelled(name) && !PER_NODE_DIRECTIVES.contains(&name);
        if is_relevant && defaults.get(name).as_ref() != Some(&value) {
            changed.push(Directive::new(name, value));
        }
    }
    Directives(changed)
}

fn is_modelled(name: &str) -> bool {
    match config::find(name) {
        // An alias would list the directive a second time.
        Some(directive) => directive.is_modelled() && directive.name == name,
        None => config::newer_directive(name)
            .is_some_and(|later| later.support == config::Support::Modelled),
    }
}

//! Randomises the server configuration of a test case.

use crate::generate::{DEFAULT_VERSION, GeneratorStream, pick};
use crate::profile::RandomisedSetting;
use sim_core::{Seed, Version};
use sim_node::config::Config;
use sim_scenario::Directive;

/// Picks a value for each setting, omitting defaults and settings that the version does not
/// support.
///
/// This uses a separate random stream, so the settings do not affect the fault schedule.
pub(crate) fn generate(
    seed: Seed,
    settings: &[RandomisedSetting],
    version: Option<&str>,
) -> Vec<Directive> {
    let mut rng = GeneratorStream::Settings.rng(seed);
    let mut config =
        Config::for_version(Version::named(version.unwrap_or(DEFAULT_VERSION)).unwrap_or_default());

    let mut directives = Vec::new();
    for RandomisedSetting { name, values } in settings {
        let value = &values[pick(&mut rng, values.len())];
        let default = config.get(name);
        let is_supported = config.set(name, value).is_ok();
        if is_supported && config.get(name) != default {
            directives.push(Directive::new(name, value));
        }
    }
    directives
}

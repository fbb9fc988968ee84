//! Randomises the server configuration of a test case.

use crate::generate::{OLDEST, pick};
use crate::profile::VariedSetting;
use sim_node::config::Config;
use sim_scenario::file::Directive;
use sim_store::rng::{Purpose, Seed};
use sim_store::rules::Version;

/// Picks a value for each setting, omitting defaults and settings that the version does not
/// support.
///
/// This uses a separate random stream, so the settings do not affect the fault schedule.
pub(crate) fn generate(
    seed: Seed,
    settings: &[VariedSetting],
    version: Option<&str>,
) -> Vec<Directive> {
    let mut rng = seed.small_stream(Purpose::Plan, 1, 0);
    let mut config = Config::of(Version::named(version.unwrap_or(OLDEST)).unwrap_or_default());
    let mut draw = |VariedSetting { name, values }: &VariedSetting| {
        let value = &values[pick(&mut rng, values.len())];
        let default = config.get(name);
        let is_known = config.set(name, value).is_ok();
        (is_known && config.get(name) != default).then(|| Directive::new(name, value))
    };
    settings.iter().filter_map(&mut draw).collect()
}

//! Measures how many test cases `sim fuzz` needs to find each injected defect, and how many steps
//! remain after shrinking.
//!
//! Run `cargo run --release --example defects`, optionally followed by `--` and defect names.

use std::collections::BTreeSet;
use std::error::Error;

use redis_cluster_sim::fuzz::campaign::Campaign;
use redis_cluster_sim::fuzz::profile::Profile;
use redis_cluster_sim::fuzz::{Signature, shrink};
use redis_cluster_sim::node::config::Defect;
use redis_cluster_sim::rng::Seed;
use redis_cluster_sim::scenario::diagnostic::Rejected;

/// The maximum number of test cases per defect.
const PLANS: u64 = 2_000;
/// A violation counts as rare if it occurs at most once in this many test cases.
const RARE: u64 = 500;

fn main() -> Result<(), Box<dyn Error>> {
    let names: Vec<String> = std::env::args().skip(1).collect();
    let sound = Campaign { profile: Profile::default(), ground: None };
    let real = sound.run((0..PLANS).map(Seed).collect::<Vec<_>>());
    let real = real.map_err(|rejected| rejected.render())?.broken.into_iter();
    // Ignore violations that also occur without a defect, unless they are rare.
    let real = real.filter(|(_, hits)| hits.count * RARE > PLANS);
    let real: BTreeSet<Signature> = real.map(|(signature, _)| signature).collect();

    println!("| defect | violates | cases | steps |\n|---|---|---|---|");
    let is_selected =
        |defect: &&Defect| names.is_empty() || names.iter().any(|name| name == defect.name());
    for &defect in Defect::ALL.iter().filter(is_selected) {
        let row = match first(defect, &real).map_err(|rejected| rejected.render())? {
            Some((signature, plans, steps)) => {
                format!("`{}`: {} | {plans} | {steps}", signature.invariant, signature.way)
            }
            None => "nothing | | ".to_owned(),
        };
        println!("| `{}` | {row} |", defect.name());
    }
    Ok(())
}

/// Finds the first test case that exposes a defect. Returns the violation, the number of cases run
/// and the number of steps after shrinking.
fn first(
    defect: Defect,
    real: &BTreeSet<Signature>,
) -> Result<Option<(Signature, u64, usize)>, Box<Rejected>> {
    let mut profile = Profile::default();
    profile.defects = vec![defect];
    let campaign = Campaign { profile, ground: None };
    for seed in (0..PLANS).map(Seed) {
        let broken = campaign.run([seed])?.broken.into_keys();
        for signature in broken.filter(|signature| !real.contains(signature)) {
            if let Some(shrunk) = shrink::shrink(&campaign.plan(seed), &signature) {
                let steps = shrunk.file.script.value.steps.len();
                return Ok(Some((signature, seed.0 + 1, steps)));
            }
        }
    }
    Ok(None)
}

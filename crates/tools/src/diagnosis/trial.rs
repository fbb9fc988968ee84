//! A trouble and its remedy, carried out on simulated nodes.

use std::net::SocketAddr;

use sim_runner::runner::record::{Ending, Silence};
use sim_runner::runner::{self, Options};
use sim_scenario::Added;
use sim_scenario::listing::ListedCluster;
use sim_store::rng::Seed;

/// A remedy has to help with each of these.
const SEEDS: u64 = 3;

/// What is done, in steps of a scenario.
#[derive(Debug, Default)]
pub(super) struct RemedyTrial {
    /// A server that is no part of the cluster yet.
    pub(super) newcomer: Option<SocketAddr>,
    /// What brings the trouble about.
    pub(super) trouble: Vec<String>,
    /// What is typed.
    pub(super) cure: Vec<String>,
    /// What has to be so in the end.
    pub(super) goal: Vec<String>,
}

impl RemedyTrial {
    /// Whether the goal is reached in each run, with nodes of this version.
    pub(super) fn succeeds(&self, cluster: &ListedCluster, version: &str) -> bool {
        let newcomer = self.newcomer.map_or(String::new(), |at| {
            format!("[[node]]\nip = \"{}\"\nport = {}\n", at.ip(), at.port())
        });
        let head = format!("{newcomer}[script]\nsteps = []\n");
        let start = self.newcomer.map(|at| format!("start {at}"));
        let start = ["wait 5s".to_owned()].into_iter().chain(start).collect::<Vec<_>>();
        let steps = start.iter().chain(&self.trouble).chain(&self.cure).chain(&self.goal);
        let steps: Vec<Added<'_>> = steps.map(|text| Added { place: "the remedy", text }).collect();
        let no_files = |_: &str| Err("there is none".to_owned());
        let version = [format!("cluster.version=\"{version}\"")];
        let plan = sim_scenario::compose(
            "the trial",
            head.as_bytes(),
            &version,
            cluster,
            &steps,
            &no_files,
        );
        let Ok(plan) = plan else { return false };
        (0..SEEDS).all(|seed| {
            let options = Options {
                seed: Some(Seed(seed)),
                without_logs: true,
                ends_despite_clients: true,
                ..Options::default()
            };
            runner::run(&plan, &options, &mut Silence).summary.ending == Ending::Done
        })
    }
}

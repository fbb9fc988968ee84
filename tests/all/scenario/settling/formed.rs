//! A formed cluster starts settled.

use std::cell::RefCell;
use std::rc::Rc;

use sim_core::{Ids, Version};
use sim_engine::{Observer, RecordPayload, Subscription, WorldRecord};
use sim_runner::{Options, Silence};

use crate::support::project::{Project, unwrapped};
use crate::support::size::sample;

const SETTINGS: [&str; 4] = [
    "",
    "config.cluster-replica-no-failover = true",
    "node = [{ port = 7004, member = true, config.cluster-replica-no-failover = true }]",
    "config.appendonly = true",
];

#[derive(Default)]
struct SaveCounter(u32);

impl Observer for SaveCounter {
    fn subscription(&self) -> Subscription {
        Subscription { disk: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        self.0 += u32::from(matches!(record.payload, RecordPayload::ConfigSaved { .. }));
    }
}

/// Runs a script. Returns the number of saves, and the sum of the change counters of all node tables.
fn saves_and_changes(version: &str, settings: &str, step: &str) -> (u32, u64) {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 2, formed = true, version = '{version}' }}\n\
         {settings}\nconfig.cluster-node-timeout = 2000\nscript.steps = ['{step}']"
    );
    let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();
    let saves = Rc::new(RefCell::new(SaveCounter::default()));
    let observer = Box::new(Rc::clone(&saves));
    let finished =
        sim_runner::run_watched(&plan, &Options::default(), &mut Silence, Some(observer));

    let buses = plan.roster.all().map(|node| finished.world.node(node).unwrap().cluster().unwrap());
    let changes = buses.map(|bus| bus.table.revision() + bus.slots.revision()).sum();
    (saves.borrow().0, changes)
}

#[test]
fn an_idle_cluster_saves_nothing_and_changes_no_table() {
    let versions = Version::all_with_patches().map(|(name, _)| name);
    let cases = versions.flat_map(|version| SETTINGS.map(|settings| (version, settings)));
    for (version, settings) in sample(6, cases) {
        let at_start = saves_and_changes(version, settings, "# the start");
        assert_eq!(
            saves_and_changes(version, settings, "wait 12s"),
            at_start,
            "{version} {settings}"
        );
    }

    let (idle_saves, idle_changes) = saves_and_changes("redis-8.10", "", "wait 1s");
    let (saves, changes) = saves_and_changes("redis-8.10", "", "failover 7003, wait 1s");
    assert!(saves > idle_saves && changes > idle_changes);
}

fn project(settings: &str, steps: &[&str]) -> Project {
    let cluster = "masters = 3, replicas-per-master = 1, formed = true, version = 'redis-8.10'";
    Project::with(&[(
        "a.toml",
        &format!("cluster = {{ {cluster} }}\n{settings}\nscript.steps = {steps:?}"),
    )])
}

#[test]
#[ignore = "slow"]
fn disk_faults_do_not_affect_an_idle_master() {
    let slow_disk = ["slow disk 7002 2s for 60s", "wait 70s", "expect 7002 is master"];
    let project_with_slow_disk = project("config.cluster-node-timeout = 5000", &slow_disk);
    project_with_slow_disk.sim("run a.toml").assert(0, &[]);
    let timeline = unwrapped(project_with_slow_disk.sim("timeline a.toml"));
    timeline.assert(0, &["All slots were served throughout"]);

    let crash_point = ["crash 7002 before fsync", "wait 10s", "expect 7002 running", "disarm 7002"];
    project("", &crash_point).sim("run a.toml").assert(0, &[]);
}

#[test]
fn every_node_lists_the_nofailover_flags_of_its_peers() {
    let steps = ["expect on all cluster nodes contains nofailover = 6 times"];
    project("config.cluster-replica-no-failover = true", &steps).sim("run a.toml").assert(0, &[]);
}

//! Tests that a page only calls a write lost if no node or file can bring it back, and says why.

use crate::support::project::{Project, unwrapped};

/// 7003 replaces 7000, which keeps running, and then accepts a write.
const WRITE_AFTER_FAILOVER: &str =
    "partition 7000 | rest; wait until 7003 is master; wait 1s; redis-cli -p 7003 set b new";

/// Returns what the page says about the write, after the further steps.
fn losses(config: &str, steps: &str, seed: u32) -> (Vec<String>, String) {
    let steps = format!("{WRITE_AFTER_FAILOVER}; {steps}; wait 8s; redis-cli -c -p 7001 get b");
    let text = format!(
        "seed = {seed}\nconfig = {{ cluster-node-timeout = 1000, {config} }}\n\
         cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\nscript.steps = {:?}",
        Vec::from_iter(steps.split("; "))
    );
    let project = Project::with(&[("a.toml", &text)]);
    project.sim("page a.toml -o a.html").assert(0, &[]);

    let page = project.read("a.html");
    let reasons = page.split("\"text\":\"the acknowledged SET b new is lost: ").skip(1);
    let reasons = reasons.map(|rest| rest.split('"').next().unwrap().to_owned());
    let transcript = project.sim("run a.toml").stdout;
    (reasons.collect(), transcript.lines().last().unwrap().to_owned())
}

#[test]
fn a_write_on_the_disk_of_a_stopped_node_is_not_lost() {
    for (config, exit) in
        [("save = '60 1'", "redis-cli -p 7003 shutdown"), ("appendonly = true", "kill 7003")]
    {
        let (reasons, value) = losses(config, &format!("{exit}; wait 3s; start 7003; heal"), 1);
        assert_eq!((&reasons[..], value.as_str()), (&[][..], "\"new\""), "{exit}");
    }
}

#[test]
fn a_write_that_its_node_takes_with_it_is_lost_for_that_reason() {
    let (reasons, value) = losses("save = ''", "kill 7003; wait 3s; start 7003; heal", 1);
    assert_eq!(value, "(nil)");
    assert!(!reasons.is_empty());
    for reason in reasons {
        assert!(
            reason.starts_with("7003 exited") || reason.starts_with("7003 restarted"),
            "{reason}"
        );
    }
}

#[test]
fn a_write_is_lost_if_the_replaced_master_wins_its_slot_back() {
    // Both masters get the same epoch, so their IDs decide.
    let mut values = Vec::new();
    for seed in 1..=4 {
        let steps = "redis-cli -p 7000 cluster bumpepoch; heal";
        let (reasons, value) = losses("appendonly = true", steps, seed);
        let expected = "7000 had taken the slot from 7003, and 7003 then dropped its data";
        assert_eq!(
            reasons.last().is_some_and(|it| it == expected),
            value == "(nil)",
            "{reasons:?}"
        );
        values.push(value);
    }
    assert!(values.contains(&"(nil)".to_owned()) && values.contains(&"\"new\"".to_owned()));
}

#[test]
fn a_write_is_lost_if_its_slot_migrates_from_the_replaced_master() {
    unwrapped(Project::with(&[]).sim("timeline @later/replaced_master_gives_slots_away"))
        .assert(0, &["`SET c new` was lost: the slot migrated to 7002 without it"]);
}

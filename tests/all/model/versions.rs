//! Tests for version rules. Each test enables a single rule on Redis 6.2.3 and checks that the rule
//! has its documented effect.

use sim_core::{Rule, Version};
use sim_fuzz::trial;
use sim_runner::Ending;

use crate::common;
use crate::support::process::sim_command;
use crate::support::size::sample;

/// A test case for a rule: the rule, `[masters, replicas per master]`, and a script that only
/// passes when the rule is enabled.
type Experiment = (Rule, [u32; 2], &'static [&'static str]);

/// Rules that are not listed here are covered by unit tests.
const EXPERIMENTS: &[Experiment] = &[
    (Rule::SingleMasterMarksFail, [1, 1], &["kill 7001", "wait 10s", "expect 7000 sees 7001 fail"]),
    (Rule::CheckQuorumOnPfail, [1, 1], &["kill 7001", "wait 10s", "expect 7000 sees 7001 fail"]),
    (
        Rule::QuorumOfSlotOwners,
        [3, 1],
        &[
            "send on 7004 7005 cluster reset",
            "send on 7004 7005 cluster meet 127.0.0.1 7000",
            "wait 5s",
            "cut 7000 -> 7004 7005 for 5s",
            "wait 10s",
            "expect 7000 info role = master",
        ],
    ),
    (
        Rule::MarkNoaddrAsFail,
        [3, 1],
        &[
            "kill 7000",
            "lose nodes.conf 7000",
            "start 7000",
            "wait 20s",
            "expect 7003 info role = master",
        ],
    ),
    (
        Rule::BestReplicaSkipsDelay,
        [3, 1],
        &[
            "send via 7000 set shop open",
            "wait 2s",
            "kill 7000",
            "wait 10s",
            "cat 7003/redis.log | grep 'best ranked replica'",
            "expect output contains 'immediately'",
        ],
    ),
    (
        Rule::ResetElectionState,
        [3, 1],
        &[
            "redis-cli -p 7003 cluster failover",
            "wait 3s",
            "redis-cli -p 7000 cluster failover",
            "wait 1s",
            "cat 7000/redis.log | grep 'Failover election won'",
            "expect output contains 'won'",
            "redis-cli -p 7003 cluster failover",
            "wait 100ms",
            "cat 7003/redis.log | grep 'Starting a failover election' | wc -l",
            "expect output contains 2",
        ],
    ),
    (
        Rule::UpdateOnVoteDenial,
        [3, 1],
        &[
            "cut 7000 -> 7003 for 4s",
            "redis-cli -p 7000 cluster bumpepoch",
            "wait 1500ms",
            "power-off 7000",
            "wait 1m",
            "expect 7003 info role = master",
        ],
    ),
    (
        Rule::RetryMeet,
        [3, 1],
        &[
            "send on 7000 7001 7002 7004 7005 cluster forget {7003.id}",
            "wait 30s",
            "expect 7000 knows 6",
        ],
    ),
    (
        Rule::FollowGossipedAddress,
        [3, 1],
        &[
            "cut 7000 -> 7003 for 30s",
            "restart 7000 at 127.0.0.1:7100",
            "wait 10s",
            "expect 7003 info master_port = 7100",
        ],
    ),
    (
        Rule::ReplicateSetslot,
        [3, 1],
        &[
            "send on 7000 cluster setslot 0 migrating {7001.id}",
            "wait 1s",
            "redis-cli -p 7003 cluster nodes",
            "expect output contains '[0->-'",
        ],
    ),
    (
        Rule::TryagainOnPartialMigration,
        [3, 1],
        &[
            "send on 7000 set ahy 1",
            "send on 7001 cluster setslot 358 importing {7000.id}",
            "send on 7000 cluster setslot 358 migrating {7001.id}",
            "redis-cli -p 7000 mget ahy iaa",
            "expect output contains 'TRYAGAIN'",
        ],
    ),
    (
        Rule::UnpauseAfterFailover,
        [3, 1],
        &[
            "redis-cli -p 7003 cluster failover",
            "wait 2s",
            "send via 7003 set shop open",
            "wait 2s",
            "expect 7000 shop = open",
        ],
    ),
    (
        Rule::DisklessSyncByDefault,
        [1, 1],
        &["redis-cli -p 7000 config get repl-diskless-sync", "expect output contains yes"],
    ),
    (
        Rule::BroadcastEpochBump,
        [3, 1],
        &["send on 7000 cluster bumpepoch", "wait 20ms", "expect all cluster_current_epoch 7"],
    ),
    (
        Rule::BroadcastRoleChange,
        [2, 2],
        &[
            "redis-cli -p 7002 cluster replicate {7001.id}",
            "wait 20ms",
            "expect on 7000 cluster replicas {7001.id} contains slave >= 3 times",
        ],
    ),
    (Rule::TransferSlotsOnDemotion, [3, 1], DELAYED_NEW_MASTER),
    (Rule::KeepSlotsOnDemotion, [3, 1], DELAYED_NEW_MASTER),
    (
        Rule::ReassignUnclaimedSlots,
        [3, 1],
        &[
            "redis-cli -p 7002 cluster bumpepoch",
            "wait 3s",
            "cut 7002 -> 7004 for 4s",
            "redis-cli --cluster reshard 127.0.0.1:7002 --cluster-from {7001.id} --cluster-to {7002.id} --cluster-slots 1 --cluster-yes",
            "redis-cli -p 7001 cluster bumpepoch",
            "after 30s kill 7001",
            "wait 90s",
            "expect slot 5461 owner 7002",
        ],
    ),
    (
        Rule::RejectSetslotToReplica,
        [2, 1],
        &[
            "redis-cli -p 7001 cluster setslot 16383 node {7002.id}",
            "expect output contains 'Target node is not a master'",
        ],
    ),
    (
        Rule::DemoteOnLastSetslot,
        [2, 0],
        &[
            "send on 7000 cluster flushslots",
            "send on 7000 cluster addslots 0",
            "redis-cli -p 7000 cluster setslot 0 node {7001.id}",
            "expect 7000 info role = slave",
        ],
    ),
    (Rule::ReplicasFollowMasters, [1, 2], MISSED_FAILOVER),
    (
        Rule::RepointOnMasterDemotion,
        [1, 2],
        &[
            "cut 7001 -> 7002",
            "redis-cli -p 7001 cluster failover",
            "wait 2s",
            "expect 7002 info master_port = 7001",
        ],
    ),
    (
        Rule::ReplicaIgnoresSavedEpoch,
        [1, 1],
        &[
            "redis-cli -p 7000 cluster bumpepoch",
            "wait 3s",
            "restart 7001",
            "wait 3s",
            "redis-cli -p 7001 cluster failover takeover",
            "wait 30s",
            "expect 7001 info role = master",
        ],
    ),
    (
        Rule::ImportsFollowFailovers,
        [3, 1],
        &[
            "redis-cli -p 7002 cluster setslot 0 importing {7000.id}",
            "redis-cli -p 7000 cluster setslot 0 migrating {7002.id}",
            "kill 7000",
            "wait 1m",
            "expect cluster ok",
        ],
    ),
    (
        Rule::GossipForgottenNodes,
        [3, 1],
        &[
            "kill 7005",
            "wait 5s",
            "redis-cli -p 7000 cluster forget {7005.id}",
            "wait 10s",
            "expect 7001 sees 7005 unknown",
        ],
    ),
    (
        Rule::NoFailReportsAfterRejoin,
        [3, 1],
        &[
            "partition 7000 7003 | 7001 7004 | 7002 7005 for 10s",
            "wait 30s",
            "expect all cluster_current_epoch 6",
        ],
    ),
    (
        Rule::SkipEpochsOnFailover,
        [1, 1],
        &[
            "send on 7000 cluster bumpepoch",
            "redis-cli -p 7001 cluster failover takeover",
            "expect invariant winner-is-newest holds",
        ],
    ),
    (
        Rule::ResetOffsetOnShardChange,
        [3, 1],
        &[
            "send via 7000 set shop open",
            "send 500 times via 7001 set {c}{n} value",
            "wait 5s",
            "pause 7000",
            "redis-cli -p 7004 cluster replicate {7000.id}",
            "wait 20s",
            "expect 7003 info role = master",
        ],
    ),
];

/// Steps in which a third node hears from the demoted master before it hears from the new master.
const DELAYED_NEW_MASTER: &[&str] = &[
    "cut 7001 -> 7003 and 7003 -> 7001 for 4s",
    "redis-cli -p 7003 cluster failover",
    "wait 3s",
    "expect 7001 cluster_slots_assigned 16384",
];

/// Steps in which a replica misses the news that its master has been replaced.
const MISSED_FAILOVER: &[&str] = &[
    "cut 7001 -> 7002 for 4s",
    "redis-cli -p 7001 cluster failover",
    "wait 1m",
    "expect 7001 info connected_slaves = 2",
];

#[test]
#[ignore = "slow"]
fn each_rule_has_its_documented_effect() {
    let mut wrong = Vec::new();
    for (rule, [masters, replicas], steps) in sample(6, EXPERIMENTS) {
        for enabled in [false, true] {
            let rules = if enabled { format!("[\"+{}\"]", rule.name()) } else { "[]".to_owned() };
            let text = format!(
                "[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = {masters}\n\
                 replicas-per-master = {replicas}\nformed = true\nrules = {rules}\n\
                 [script]\nsteps = {steps:?}\n"
            );
            let plan = sim_scenario::load(rule.name(), text.as_bytes(), &[]);
            let plan = plan.unwrap_or_else(|error| panic!("{}", error.render()));
            let (text, summary) = common::try_run(&plan);
            let expected = if enabled { Ending::Done } else { Ending::Unexpected };
            if summary.ending != expected {
                wrong.push(format!("{rule:?} {enabled}: {:?}\n{text}", summary.failure));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Fixes that were proposed before any release had them, each paired with the scenario that it
/// fixes.
const PROPOSED_FIXES: &[(Rule, &str)] = &[
    (Rule::ReconnectOnPingTimeout, "found/rebooted_master_stays_failed"),
    (Rule::MonotonicClock, "found/clock_ahead_at_start"),
    (Rule::RetryManualElection, "found/confirmed_failover_never_comes"),
    (Rule::CandidateSetsLastVoteEpoch, "found/winner_votes_for_a_rival"),
    (Rule::NoFailBeforeSlotCoverage, "found/restarted_master_needs_no_majority"),
    (Rule::ResetDataAgeOnDemotion, "found/demoted_master_never_takes_over"),
    (Rule::NoFailoverBeforeSync, "found/planned_failover_empties_a_shard"),
    (Rule::NoEpochBumpDuringElection, "found/old_master_takes_a_newer_epoch"),
    (Rule::UpdateOnEpochTie, "found/takeover_ties_with_a_dead_master"),
    (Rule::RejectAddslotsOnReplica, "found/replica_adds_slots"),
    (Rule::FsyncOnSetslot, "found/power_loss_undoes_a_move"),
    (Rule::SetslotRequiresQuorum, "found/minority_moves_slots"),
    (Rule::NoClaimOnMigratingSlots, "found/two_reshards_lose_slots"),
    (Rule::ReplicaMigrationFallback, "found/dead_replica_is_to_migrate"),
    (Rule::ReplicaMigrationRequiresLink, "found/replica_leaves_a_dead_master"),
    (Rule::FailoverOnMasterRestart, "found/restarted_master_is_empty"),
    (Rule::IgnoreOwnMessages, "found/hears_itself"),
    (Rule::NoSlotClaimsWithoutPeers, "found/keys_claim_slots"),
    (Rule::RejectForgetOfSlotOwner, "found/forgotten_master_is_not_replaced"),
    (Rule::IgnoreStaleMessages, "found/old_message_ends_a_shard"),
    (Rule::VerifyMasterIdOnSync, "later/replica_copies_a_stranger"),
];

#[test]
fn each_proposed_fix_prevents_its_violation() {
    for (rule, name) in sample(1, PROPOSED_FIXES) {
        let text = std::fs::read(common::path(&format!("scenarios/{name}.toml"))).unwrap();
        let violates = |rules: &str| {
            let rules = format!("cluster.rules=[{rules}]");
            let plan = sim_scenario::load(name, &text, &[rules]).unwrap();
            let expected = trial::expected_invariants(&plan);
            let broken = trial::run_case_to_end(&plan).violations;
            broken.iter().any(|broken| expected.contains(&broken.invariant))
        };
        let rule = format!("\"+{}\"", rule.name());
        assert_eq!([violates(""), violates(&rule)], [true, false], "{name} {rule}");
    }
}

#[test]
fn retired_rule_is_accepted_with_a_warning_and_has_no_effect() {
    let load =
        |overrides: &[&str]| common::load("scenarios/found/slot_has_two_owners.toml", overrides);
    let retired = Rule::ALL.iter().filter(|rule| rule.is_retired());
    let names: Vec<String> = retired.map(|rule| format!("+{}", rule.name())).collect();
    let (plain, changed) = (load(&[]), load(&[&format!("cluster.rules={names:?}")]));
    assert_eq!((plain.retired_rules().len(), changed.retired_rules().len()), (0, 6));
    assert_eq!(
        changed.retired_rules()[0],
        "the rule `takeovers-have-no-vote` is retired and has no effect"
    );
    assert_eq!(trial::run_case(&plain), trial::run_case(&changed));
}

/// This is not in `tests/data/version_rules`, because real servers may not run scripts.
#[test]
fn a_replica_redirects_a_script_that_may_write() {
    for version in ["redis-7.0", "valkey-9.1"] {
        let steps = [
            "redis-cli -p 7003",
            "> readonly",
            r##"> eval "#!lua\nreturn redis.call('set', KEYS[1], 1)" 1 hello"##,
            r##"> eval "#!lua flags=no-writes\nreturn 6 * 7" 1 hello"##,
            "expect output contains 'MOVED 866 127.0.0.1:7000'",
            "expect output contains '(integer) 42'",
        ];
        let text = common::three_masters(2_000, "")
            + &format!("version = \"{version}\"\n[script]\nsteps = {steps:?}\n");
        let (text, summary) =
            common::try_run(&sim_scenario::load(version, text.as_bytes(), &[]).unwrap());
        assert_eq!(summary.ending, Ending::Done, "{text}");
    }
}

#[test]
fn nodes_of_one_cluster_can_be_of_different_versions() {
    let text = common::three_masters(2_000, "")
        + "version = \"redis-7.2\"\n[[node]]\nport = 7003\nmember = true\nversion = \"valkey-9.1\"\n\
           [script]\nsteps = [\"kill 7000\", \"wait 20s\", \"expect 7003 info role = master\"]\n";
    let plan = sim_scenario::load("mixed.toml", text.as_bytes(), &[]).unwrap();
    assert_eq!(plan.servers(), "Redis 7.2.11 and Valkey 9.1.2");
    assert_eq!(plan.warnings(), []);
    common::run(&plan);

    let newer = ["cluster.version=redis-8.10".to_owned()];
    let plan = sim_scenario::load("mixed.toml", text.as_bytes(), &newer).unwrap();
    assert!(
        plan.warnings()[0]
            .message
            .starts_with("7003 (Valkey 9.1.2) cannot load the RDB of its master 7000")
    );
    assert_eq!(common::try_run(&plan).1.ending, Ending::Unexpected, "7003 has never synced");
}

/// Returns a step that prints the node's own line of CLUSTER NODES.
fn own_line(port: u16) -> String {
    format!("redis-cli -p {port} cluster nodes | grep myself")
}

/// This behaviour was observed on Valkey 8.1.8 and 9.1.2.
#[test]
fn open_slots_stay_with_their_shard() {
    let steps = [
        "send on 7001 cluster setslot 5 importing {7000.id}",
        "send on 7000 cluster setslot 5 migrating {7001.id}",
        "send on 7003 cluster failover",
        "wait 2s",
        &own_line(7000),
        "expect output contains '[5->-'",
        "send on 7004 cluster replicate {7003.id}",
        &own_line(7004),
        "expect not output contains '[5-'",
        "wait 8s",
        &own_line(7004),
        "expect output contains '[5->-'",
    ];
    for version in ["valkey-8.1", "valkey-9.1"] {
        let text = common::three_masters(2_000, "")
            + &format!("version = \"{version}\"\n[script]\nsteps = {steps:?}\n");
        common::run(&sim_scenario::load("open.toml", text.as_bytes(), &[]).unwrap());
    }
}

/// The expected replies and the replica's final state were observed on Valkey 9.1.2.
#[test]
fn setslot_waits_for_the_replicas() {
    let steps = [
        "redis-cli -p 7000 cluster setslot 1 stable other words timeout 100",
        "expect output contains OK",
        "redis-cli -p 7000 cluster setslot 1 stable timeout",
        "expect output contains 'ERR Missing timeout value'",
        "pause 7003 for 2500ms",
        "redis-cli -p 7000 cluster setslot 6000 migrating {7001.id} timeout x",
        "expect output contains 'not the owner of hash slot 6000'",
        "redis-cli -p 7000 cluster setslot 1 migrating {7001.id} timeout 200",
        "expect output contains 'NOREPLICAS Not enough good replicas to write.'",
        "redis-cli -p 7000 cluster setslot 2 migrating {7001.id}",
        "expect output contains NOREPLICAS",
        "redis-cli -p 7000 cluster setslot 3 migrating {7001.id}",
        "expect output contains OK",
        &own_line(7000),
        "expect output contains '0-5460 [3->-'",
        &own_line(7003),
        "expect output contains '[1->-'",
        "expect output contains '[2->-'",
    ];
    let text = common::three_masters(15_000, "")
        + &format!("version = \"valkey-9.1\"\n[script]\nsteps = {steps:?}\n");
    let ending = |rules: &str| {
        let plan = sim_scenario::load(
            "waits.toml",
            text.as_bytes(),
            &[format!("cluster.rules=[{rules}]")],
        );
        common::try_run(&plan.unwrap()).1.ending
    };
    assert_eq!(ending(""), Ending::Done);
    assert_eq!(ending("\"-setslot-waits-for-replicas\""), Ending::Unexpected);
}

/// Valkey 9.1.2 logs `Target node is not a master` in this situation.
#[test]
fn replica_does_not_assign_a_slot_to_a_demoted_master() {
    let text = common::three_masters(2_000, "")
        + "version = \"valkey-9.1\"\n[script]\nsteps = [\n\
           \"after 5s redis-cli --cluster reshard 127.0.0.1:7001 --cluster-from {7000.id} --cluster-to {7001.id} --cluster-slots 20 --cluster-yes\",\n\
           \"after 10s redis-cli -p 7004 cluster failover takeover\",\n\"after 10s kill 7005 for 10s\",\n\
           \"wait 30s\",\n\"expect invariant only-masters-own-slots holds\",\n]\n";
    common::run(&sim_scenario::load("reshard.toml", text.as_bytes(), &[]).unwrap());
}

#[test]
fn replicas_start_in_sync() {
    for (version, _) in sample(2, Version::ALL) {
        for replica in [7003, 7006] {
            let text = format!(
                "[cluster]\nmasters = 3\nreplicas-per-master = 2\nformed = true\nversion = \"{version}\"\n\
                 [script]\nsteps = [\"redis-cli -p {replica} cluster failover\", \"wait 3s\", \
                 \"expect {replica} info role = master\"]\n"
            );
            common::run(&sim_scenario::load(version, text.as_bytes(), &[]).unwrap());
        }
    }
}

/// This ordering was confirmed with strace on Valkey 8.1.8 and 9.1.2.
#[test]
fn setslot_delayed_by_a_pause_is_saved_before_broadcast() {
    for version in ["valkey-8.1", "valkey-9.1"] {
        let text = common::three_masters(2_000, "")
            + &format!(
                "version = \"{version}\"\n[script]\nsteps = [\n\
                 \"redis-cli -p 7001 cluster setslot 0 importing {{7000.id}}\",\n\
                 \"redis-cli -p 7001 client pause 1000 write\",\n\
                 \"redis-cli -p 7001 cluster setslot 0 node {{7001.id}}\",\n\
                 \"wait 2s\",\n\"expect invariant saved-before-said holds\",\n]\n"
            );
        common::run(&sim_scenario::load("pause.toml", text.as_bytes(), &[]).unwrap());
    }
}

#[test]
fn shutdown_on_sigterm_can_fail_over() {
    let text = "[config]\ncluster-node-timeout = 5000\nshutdown-on-sigterm = \"failover\"\n\
         [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\nversion = \"valkey-9.1\"\n\
         [script]\nsteps = [\"wait 3s\", \"redis-cli -p 7000 set b v\", \"stop 7000\", \
         \"wait until 7003 info role = master within 1s\", \"expect on 7003 get b = v\"]\n";
    common::run(&sim_scenario::load("handover.toml", text.as_bytes(), &[]).unwrap());
}

#[test]
fn unsupported_command_is_reported_before_the_run() {
    let of = |version: &str, step: &str| {
        let cluster = common::three_masters(2_000, "");
        let text = format!("{cluster}version = \"{version}\"\n[script]\nsteps = [\"{step}\"]\n");
        sim_scenario::load("words.toml", text.as_bytes(), &[])
    };
    let (shards, call) = ("redis-cli -p 7001 cluster shards", "send on 7000 fcall f 0");
    assert_eq!(
        of("6.2.3", shards).unwrap().warnings()[0].message,
        "`cluster shards` will fail because 7001 runs Redis 6.2.3"
    );
    let refused = |version, step| of(version, step).unwrap_err().render();
    assert_eq!(of("redis-7.0", shards).unwrap().warnings(), [], "Redis 7.0 has CLUSTER SHARDS");
    let vector = "redis-cli -p 7001 vcard k";
    assert!(refused("redis-8.2", vector).contains("`vcard` is not modelled"));
    assert!(refused("6.2.3", call).contains("Redis 6.2.3 does not support the command `fcall`"));
    assert!(
        refused("redis-8.10", "send on 7000 hotkeys get").contains("`hotkeys` is not modelled")
    );
}

/// Runs `sim whatif` on the example listing with `lines` prepended, and returns stdout and stderr.
fn run_whatif(lines: &str, options: &[&str]) -> (String, String) {
    let nodes = std::fs::read_to_string(common::path("examples/nodes.txt")).unwrap();
    let dir = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = tempfile::Builder::new().tempfile_in(dir).unwrap();
    std::fs::write(file.path(), format!("{lines}\n{nodes}")).unwrap();
    let mut program = sim_command();
    program
        .arg("whatif")
        .arg(file.path())
        .args(["kill 10.0.0.2:6379", "--runs", "1"])
        .args(options);
    let output = program.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap().replace('\n', " ");
    let stderr = String::from_utf8(output.stderr).unwrap();
    let notes: Vec<&str> = stderr.lines().filter(|line| !line.contains("unoptimised")).collect();
    (text(output.stdout), notes.join(" "))
}

#[test]
#[ignore = "slow"]
fn whatif_detects_the_version_from_its_input() {
    let info = "# Server\nredis_version:7.2.4\nserver_name:valkey\nvalkey_version:9.1.2\nexecutable:/usr/bin/valkey-server\n";
    let log = "25:M 20 Dec 2026 17:15:21.168 * Redis version=7.4.1, bits=64, commit=00000000, modified=0, pid=25, just started";
    let cases = [
        ("", &[][..], "Redis 8.12.2", ""),
        (
            info,
            &[],
            "Valkey 9.1.2",
            "comes from Valkey 9.1.2, so the nodes are simulated as `valkey-9.1`",
        ),
        (log, &[], "Redis 7.4.1", "comes from Redis 7.4.1, so the nodes are simulated as `7.4.1`"),
        (info, &["--as", "redis-7.0"], "Redis 7.0.15", ""),
    ];
    for (lines, options, version, note) in sample(1, cases) {
        let (answer, notes) = run_whatif(lines, options);
        assert!(answer.contains(&format!("Assumptions: {version}")), "{answer}{notes}");
        assert!(notes.contains(note) && notes.is_empty() == note.is_empty(), "{notes}");
    }
}

#[test]
fn the_manual_lists_all_versions_and_rules() {
    let pages = ["docs/versions.md", "docs/tables/version-rules.md"];
    let manual = pages.map(|page| std::fs::read_to_string(common::path(page)).unwrap()).concat();
    for (name, version) in Version::ALL {
        let row = format!("| `{name}` | {} |", version.title());
        assert!(manual.contains(&row), "{row}");
    }
    let mut program = sim_command();
    let printed = String::from_utf8(program.arg("versions").output().unwrap().stdout).unwrap();
    let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    for rule in Rule::ALL.iter().filter(|rule| !rule.is_retired()) {
        let versions = rule.versions_text();
        if rule.versions().is_empty() {
            // The manual lists experimental rules by name only. `sim versions` has the details.
            assert!(manual.contains(&format!("`{}`", rule.name())), "{}", rule.name());
            let entry = format!("{} ({versions}) {}", rule.display_name(), rule.description());
            assert!(printed.contains(&entry), "{entry}");
        } else {
            let row =
                format!("| `{}` | {} | {versions} |", rule.display_name(), rule.description());
            assert!(manual.contains(&row), "{row}");
        }
    }
}

#[test]
fn valkey_9_logs_the_slot_migration_cleanup_before_loading_an_aof() {
    let text = r#"
        cluster = { masters = 1, formed = true, version = "valkey-9.1" }
        config.appendonly = true
        script.steps = [
          "set key value",
          "restart 7000",
          "log 7000",
          "expect output contains 'Cleaning slot migration log'",
        ]"#;
    let plan = sim_scenario::load("aof", text.as_bytes(), &[]).unwrap();
    let options = sim_runner::Options::default();
    let finished = sim_runner::run(&plan, &options, &mut sim_runner::Silence);
    assert!(finished.summary.failure.is_none(), "{:?}", finished.summary.failure);
}

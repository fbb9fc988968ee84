//! `delete pod`, `drain` and `rolling restart`.

use crate::scenario::faults::{CLUSTER, assert_passes};

/// Returns a scenario header with the given pods, which are spread over three workers. The first
/// three are masters, and each of the others is the replica on the same worker.
fn header(pods: [&str; 6]) -> String {
    let line = |(n, pod): (usize, &str)| {
        let slots = ["0-5460", "5461-10922", "10923-16383"].get(n).unwrap_or(&"");
        let role = if n < 3 { "master -".to_owned() } else { format!("slave {:040}", n - 2) };
        let (id, shard) = (n + 1, n % 3 + 1);
        format!(
            "{id:040} 10.1.0.{id}:6379@16379,,pod={pod},worker=worker-{shard} {role} 0 0 {shard} \
             connected {slots}\n"
        )
    };
    let nodes: String = pods.into_iter().enumerate().map(line).collect();
    format!("config.cluster-node-timeout = 2000\ncluster.nodes = '''\n{nodes}'''\nscript.steps = ")
}

fn pods() -> String {
    header(["cache-0", "cache-1", "cache-2", "cache-10", "cache-4", "cache-5"])
}

/// Returns the events of a transcript that end with `suffix`, as seconds and pod names.
fn events<'t>(transcript: &'t str, suffix: &str) -> Vec<(f64, &'t str)> {
    let event = |line: &'t str| {
        let (time, pod) = line.strip_suffix(suffix)?.strip_prefix("# 00:")?.split_once(" pod ")?;
        let (minutes, seconds) = time.split_once(':')?;
        Some((minutes.parse::<f64>().ok()? * 60.0 + seconds.parse::<f64>().ok()?, pod.trim()))
    };
    transcript.lines().filter_map(event).collect()
}

#[test]
fn a_rollout_takes_the_highest_ordinal_first_and_waits_for_each_pod() {
    let step =
        "kubectl -n prod rollout restart statefulset/cache readiness ping min-ready 3s for 1s";
    let printed = assert_passes(&pods(), &[step]);
    let (deleted, ready) = (events(&printed, "is deleted"), events(&printed, "is ready"));
    let order: Vec<&str> = deleted.iter().map(|it| it.1).collect();
    assert_eq!(order, ["cache-10", "cache-5", "cache-4", "cache-2", "cache-1", "cache-0"]);
    assert!(ready.iter().zip(&deleted).all(|(ready, deleted)| ready.0 >= deleted.0 + 5.0));
    assert!(ready.iter().zip(&deleted[1..]).all(|(ready, next)| ready.0 == next.0), "{printed}");
}

#[test]
fn a_drain_evicts_all_pods_at_once_unless_they_go_one_at_a_time() {
    let drain = "kubectl drain worker-3 --ignore-daemonsets --delete-emptydir-data for 8s";
    let printed = assert_passes(&pods(), &[drain, "wait until cluster ok within 30s"]);
    let deleted = events(&printed, "is deleted");
    assert_eq!(deleted, [(deleted[0].0, "cache-2"), (deleted[0].0, "cache-5")]);
    let printed = assert_passes(&pods(), &["drain worker-3 one-at-a-time for 8s"]);
    assert_eq!(events(&printed, "is ready")[0].0, events(&printed, "is deleted")[1].0);
}

#[test]
fn the_old_address_is_silent_and_the_peers_learn_the_new_one() {
    let steps = [
        "delete pod 7003 for 1s",
        "expect output contains 'starts at 10.244.0.1:7003'",
        "wait 3s",
        "expect on 7000 cluster nodes contains 10.244.0.1:7003",
        "redis-cli -p 7003 ping",
        "expect output contains 'Could not connect'",
        "note given up",
        "wait 1ms",
    ];
    let printed = assert_passes(&CLUSTER, &steps);
    // A refusal would be immediate, whereas the kernel retries for two minutes.
    assert!(
        printed.lines().any(|it| it.starts_with("# 00:02:") && it.contains("1ms")),
        "{printed}"
    );
    let same =
        ["delete pod 7003 same address", "redis-cli -p 7003 ping", "expect output contains PONG"];
    assert_passes(&CLUSTER, &same);
}

#[test]
fn a_loading_pod_replies_loading_and_is_not_ready() {
    let steps = [
        "send on 7000 set hello world",
        "after 1ms delete pod 7000 loading 20s for 1s same address readiness ping probe-period 1s",
        "wait 19s",
        "expect not 7000 stopped", // The final save takes as long as the load.
        "wait 11s",
        "redis-cli -p 7000 ping",
        "expect output contains LOADING",
        "expect 7003 info role = master",
        "wait for pods",
    ];
    let printed = assert_passes(&CLUSTER, &steps);
    assert!(events(&printed, "is ready")[0].0 > 41.0, "{printed}");
}

#[test]
fn a_server_that_outlasts_the_grace_period_is_killed() {
    let printed = assert_passes(&CLUSTER, &["pause 7003", "delete pod 7003 --grace-period=7"]);
    let killed = events(&printed, "has exceeded its grace period")[0].0;
    assert!((killed - events(&printed, "is deleted")[0].0 - 7.0).abs() < 0.01, "{printed}");
}

#[test]
fn a_hook_hands_over_if_it_has_a_replica() {
    let steps = [
        "after 1ms delete pod 7000 prestop failover",
        "wait 1s",
        "expect 7003 info role = master",
        "expect 7000 stopped",
        "delete pod 7003 prestop failover",
        "expect output contains 'has no connected replica'",
        "wait for pods",
    ];
    assert_passes(&CLUSTER, &steps);
}

#[test]
fn a_workload_does_not_count_failovers_from_before_its_start() {
    let head = CLUSTER.replace("[script]", "[[workload]]\nname = 'late'\n[script]");
    let steps = [
        "delete pod 7000 prestop failover",
        "start workload late",
        "wait 100ms",
        "stop workload late",
        "expect workload late failovers = 0",
    ];
    assert_passes(&head, &steps);
}

#[test]
fn invalid_pod_steps_name_their_cause() {
    let two_sets = header(["a-0", "a-1", "a-2", "b-0", "b-1", "b-2"]);
    for (head, step, message) in [
        (pods(), "delete pod", "expected a pod"),
        (pods(), "delete cache-2", "expected `pod`"),
        (pods(), "delete pod cache-9", "unknown node `cache-9`"),
        (pods(), "delete pod cache-2 pod/cache-2", "listed twice"),
        (pods(), "delete pod cache-2 withuot volume", "did you mean `without`?"),
        (pods(), "delete pod cache-2 readiness tcp", "expected a readiness probe"),
        (pods(), "delete pod cache-2 for 10ms", "must be at least 1s"),
        (pods(), "delete pod cache-2 --grace-period=soon", "found `soon`"),
        (pods(), "delete pod cache-2 --dry-run", "unsupported flag"),
        (pods(), "delete pod -l app=cache", "name the pods or workers instead"),
        (pods(), "drain worker-1 --timeout=soon", "found `soon`"),
        (pods(), "drain worker-1 --timeout", "expected a value"),
        (pods(), "drain worker-1 min-available 101%", "between 0 and 100"),
        (pods(), "rolling restart max-unavailable 1", "only a drain"),
        (pods(), "drain worker-9", "expected a worker"),
        (pods(), "rolling restart cahce", "did you mean `cache`?"),
        (two_sets, "rolling restart", "the name of a StatefulSet: a, b"),
    ] {
        let text = format!("{head}[{step:?}]\n");
        let error = sim_scenario::load("pods.toml", text.as_bytes(), &[]).unwrap_err().render();
        assert!(error.contains(message) && error.contains("pods.toml:"), "{step}: {error}");
    }
}

fn deleted_pods(head: &str, steps: &[&str]) -> Vec<String> {
    let printed = assert_passes(head, steps);
    events(&printed, "is deleted").iter().map(|event| event.1.to_owned()).collect()
}

fn parsed(head: &str, step: &str) -> sim_scenario::step::Step {
    let plan = sim_scenario::load("pods.toml", format!("{head}[{step:?}]\n").as_bytes(), &[]);
    plan.unwrap_or_else(|error| panic!("{}", error.render())).steps.remove(0).step
}

#[test]
fn kubectl_flags_have_their_documented_meaning() {
    for (command, step) in [
        ("drain worker-1 --grace-period=-1 --force --timeout 0", "drain worker-1"),
        ("drain worker-1 --timeout=4m60s", "drain worker-1 --timeout=300s"),
        ("drain worker-1 --disable-eviction max-unavailable 1", "drain worker-1"),
        ("--context prod --namespace=a delete pods --all --wait=true", "delete pod all"),
        ("delete pods --wait=false --all", "delete pod all --wait=false"),
        ("delete pod cache-2 --force", "delete pod cache-2 grace 0s"),
        ("delete pod cache-2 --force=false --timeout=1s", "delete pod cache-2"),
        ("delete pod cache-2 --grace-period=0", "delete pod cache-2 grace 1s"),
        ("delete pod cache-2 --grace-period=0 --force", "delete pod cache-2 grace 0s"),
        ("delete pod cache-2 --grace-period 9 --force", "delete pod cache-2 grace 9s"),
    ] {
        assert_eq!(
            parsed(&pods(), &format!("kubectl {command}")),
            parsed(&pods(), step),
            "{command}"
        );
    }
}

#[test]
fn ordinal_zero_is_restarted_last_even_if_no_other_name_is_known() {
    let head = header(["cache-0", "x", "x", "x", "x", "x"]).replace("pod=x,", "");
    let order = "rolling restart 10.1.0.2 10.1.0.3 10.1.0.4 10.1.0.5 10.1.0.6 cache-0";
    assert_eq!(parsed(&head, "rolling restart"), parsed(&head, order));
}

#[test]
fn an_unready_pod_uses_up_the_budget_until_it_is_ready() {
    let printed =
        assert_passes(&pods(), &["kill cache-4 for 7s", "drain worker-3 one-at-a-time for 1s"]);
    let deleted = events(&printed, "is deleted");
    assert!(deleted.len() == 2 && deleted[0].0 > 7.0, "{printed}");
}

#[test]
fn a_budget_allows_evictions_up_to_its_limit() {
    for (budget, evicted) in [
        ("max-unavailable 1", 0),
        ("max-unavailable 20%", 1),
        ("min-available 51%", 1),
        ("min-available 3", 2),
    ] {
        let drain = format!("drain worker-3 {budget} --timeout=1s for 1s");
        assert_eq!(deleted_pods(&pods(), &["kill cache-4", &drain]).len(), evicted, "{budget}");
    }
}

#[test]
fn the_only_unready_pod_can_be_evicted() {
    let steps = ["kill cache-5", "drain worker-3 one-at-a-time for 1s"];
    assert_eq!(deleted_pods(&pods(), &steps), ["cache-5", "cache-2"]);
}

#[test]
fn each_statefulset_has_its_own_budget() {
    let head = header(["a-0", "a-1", "a-2", "b-0", "b-1", "b-2"]);
    let steps = ["kill b-0", "drain worker-3 max-unavailable 1 --timeout=1s for 1s"];
    assert_eq!(deleted_pods(&head, &steps), ["a-2"]);
}

#[test]
fn only_a_parallel_rollout_starts_while_a_pod_is_down() {
    let ordered =
        ["kill cache-4", "rolling restart", "expect output contains 'cache-4 is not ready'"];
    assert!(deleted_pods(&pods(), &ordered).is_empty());
    let parallel = ["kill cache-4", "rolling restart policy parallel for 1s"];
    assert_eq!(deleted_pods(&pods(), &parallel).len(), 6);
}

#[test]
fn ordered_pods_are_created_from_the_lowest_ordinal() {
    let printed = assert_passes(&pods(), &["delete pod cache-5 cache-4 policy ordered for 2s"]);
    let ready = events(&printed, "is ready");
    assert!(ready[0].1 == "cache-4" && ready[1].0 >= ready[0].0 + 3.0, "{printed}");
}

#[test]
fn pods_that_all_move_find_each_other_in_a_rewritten_nodes_conf() {
    let steps = [
        "delete pod all nodes-conf rewritten for 1s",
        "wait 8s",
        "expect cluster ok",
        "expect 7003 info master_link_status = up",
    ];
    assert_passes(&CLUSTER, &steps);
}

#[test]
fn a_master_without_its_data_keeps_its_slots() {
    let steps = [
        "send on cache-0 set hello world",
        "send on cache-0 save",
        "delete pod cache-0 without data for 1s",
        "wait 3s",
        "expect on cache-0 exists hello = 0",
    ];
    assert_passes(&pods(), &steps);
}

#[test]
fn a_hook_that_does_not_wait_is_followed_by_sigterm() {
    let steps = [
        "after 1ms delete pod 7000 prestop failover-nowait",
        "pause 7001 7002 for 2s",
        "wait 1s",
        "expect 7000 stopped",
        "expect 7003 info role = slave",
        "wait for pods",
    ];
    assert_passes(&CLUSTER, &steps);
}

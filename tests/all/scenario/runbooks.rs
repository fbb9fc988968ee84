//! Tests of the steps that a pasted runbook leaves out, and of the hints for its other commands.

use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::{load, parse};

use super::names::{NAMED, ON_OWN_HOSTS, UNNAMED, arguments, assert_refused, plan, printed, text};
use crate::common;
use crate::support::project::Project;

const CREATE: &str = "redis-cli --cluster create 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379";
const RESHARD: &str = "redis-cli --cluster reshard 127.0.0.1:7000";

fn as_string(nodes: &str, steps: &[&str]) -> String {
    format!("{nodes}\nscript.auto-wait = true\nscript.steps = '''\n{}\n'''\n", steps.join("\n"))
}

fn with_auto_wait(nodes: &str, steps: &[&str]) -> String {
    format!("script.auto-wait = true\n{}", text(nodes, steps))
}

fn lines(plan: &Plan) -> Vec<String> {
    plan.steps.iter().filter(|step| !step.is_auto_wait()).flat_map(PlannedStep::lines).collect()
}

#[track_caller]
fn loaded(scenario: &str) -> Plan {
    load("a.toml", scenario.as_bytes(), &[]).unwrap()
}

fn project(scenario: &str) -> Project {
    Project::with(&[("a.toml", scenario)])
}

#[test]
fn implied_steps_run_and_survive_serialisation() {
    let expected = ["start cache-a cache-b cache-c", CREATE, "> yes"];
    for scenario in [as_string(ON_OWN_HOSTS, &[CREATE]), with_auto_wait(ON_OWN_HOSTS, &[CREATE])] {
        assert_eq!(lines(&loaded(&scenario)), expected);
        let file = parse("a.toml", scenario.as_bytes(), &[]).unwrap();
        let again = loaded(&file.to_toml().unwrap());
        assert_eq!(lines(&again), expected);
        assert!(again.notes.is_empty(), "{:?}", again.notes);

        let texts = ["assuming `start cache-a", "answering `yes`", "All 16384 slots covered"];
        project(&scenario).sim("run a.toml").assert(0, &texts).assert_lacks("warning");
    }

    assert_refused(ON_OWN_HOSTS, &[CREATE], "`start cache-a` or `start all`");
    assert_refused(ON_OWN_HOSTS, &["start cache-a", CREATE], "`start cache-b` before");
    assert_refused(ON_OWN_HOSTS, &["start all", CREATE], "missing answer");
}

#[test]
fn a_runbook_is_confirmed_after_other_commands() {
    let nodes = "cluster.addresses = '10.0.0.{1..3}:6379'";
    let last_line = |steps: &[&str]| lines(&loaded(&as_string(nodes, steps))).pop().unwrap();
    let flush = "redis-cli -h 10.0.0.1 flushall";
    assert_eq!(last_line(&[flush, CREATE]), "> yes");

    common::run(&loaded(&as_string(nodes, &[flush, CREATE, "expect output contains covered"])));
}

#[test]
fn a_written_answer_is_kept() {
    for (answer, expected) in [("yes", "> yes"), ("> no", "> no")] {
        let plan = loaded(&as_string(ON_OWN_HOSTS, &["start all", CREATE, answer]));
        assert_eq!(lines(&plan), ["start all", CREATE, expected]);
        assert!(!plan.notes.concat().contains("answering"));
    }
}

#[test]
fn only_nodes_that_must_be_running_are_started() {
    let first_line = |steps: &[&str]| lines(&loaded(&as_string(ON_OWN_HOSTS, steps))).remove(0);
    let meet = "on cache-a cluster meet 10.0.0.3 6379";
    assert_eq!(first_line(&[meet, "docker compose up -d"]), "start cache-a cache-c");
    assert_eq!(first_line(&[meet, "start cache-c"]), "start cache-a");

    let ping_a = "redis-cli -h cache-a ping";
    let ping_b = "redis-cli -h cache-b ping";
    assert_eq!(first_line(&[ping_a, "start cache-b", ping_b]), "start cache-a");
    assert_eq!(first_line(&[ping_a, ping_b, "expect output contains connect"]), "start cache-a");
    assert_eq!(first_line(&[meet]), "start cache-a cache-c");
    assert_eq!(first_line(&["docker stop cache-b", "docker start cache-b"]), "start cache-b");

    let shutdown = "redis-cli -h cache-a shutdown";
    assert_eq!(first_line(&[shutdown, ping_b, "start cache-a"]), "start cache-a cache-b");

    let too_early = as_string(ON_OWN_HOSTS, &[ping_a, "start cache-a"]);
    assert!(load("a.toml", too_early.as_bytes(), &[]).is_err());
}

#[test]
fn the_hint_for_a_prompt_has_an_answer_that_fits() {
    let answers = [RESHARD, "> 1", "> {7001.id}", "> all"];
    project(&text(UNNAMED, &answers)).sim("run a.toml").assert(2, &["\"> yes\""]);

    for (steps, hint) in [
        (&[RESHARD][..], "such as \"> 100\""),
        (&["set a 1", RESHARD], "such as \"> 100\""),
        (&answers[..2], "such as \"> {NODE.id}\""),
    ] {
        project(&as_string(UNNAMED, steps)).sim("run a.toml").assert(2, &[hint]);
    }
}

#[test]
fn bare_commands_are_the_input_of_a_session_in_a_container() {
    let exec = "docker exec -it redis-3 redis-cli";
    let steps = [exec, "CLUSTER MYID # its own", "cluster saveconfig", "cluster nodes on redis-1"];
    let session = plan(NAMED, &steps);
    assert_eq!(
        lines(&session),
        [exec, "> CLUSTER MYID", "> cluster saveconfig", "on redis-1 cluster nodes"]
    );
    assert!(session.notes.is_empty());

    for (steps, has_note) in [
        (&["redis-cli -p 7002", "ping"][..], true),
        (&["redis-cli -p 7002", "# a comment", "ping"], true),
        (&["redis-cli -p 7002", "> role", "ping"], false),
    ] {
        let plan = plan(NAMED, steps);
        assert_eq!(lines(&plan), steps);
        assert_eq!(plan.notes.concat().contains("starts with `> `"), has_note, "{steps:?}");
    }
}

#[test]
fn a_prompt_of_another_node_gets_a_note() {
    let run = |last| {
        let steps = ["redis-cli -c -p 7000", "127.0.0.1:7000> get foo", last];
        project(&text(UNNAMED, &steps)).sim("run a.toml")
    };
    run("127.0.0.1:7004> cluster myid").assert(0, &["is sent to 7002", "shows 7004"]);
    run("127.0.0.1:7002> cluster myid").assert(0, &[]).assert_lacks("is sent to");
}

#[test]
fn the_command_of_a_runbook_goes_to_the_node_in_its_prompt() {
    let nodes = "cluster = { masters = 3, formed = true, names = 'r{1..3}', addresses = '10.0.0.{1..3}:6379' }";
    let session = "redis-cli -c -h r1";
    let on_r2 = "redis-cli -c -h 10.0.0.2 -p 6379";
    for (first, second, new_session) in [
        ("ping", "10.0.0.2:6379> cluster reset", Some(on_r2)),
        ("ping", "10.0.0.2:6379> get a", Some(on_r2)),
        ("get a", "10.0.0.2:6379> cluster reset", Some(on_r2)),
        ("get a", "10.0.0.2:6379> get b", None),
        ("multi", "10.0.0.1:6379> exec", None),
    ] {
        let plan = plan(nodes, &[session, &format!("10.0.0.1:6379> {first}"), second]);
        assert_eq!(plan.steps.get(1).map(|step| step.text.as_str()), new_session, "{second}");
    }

    let exec = "docker exec -it r1 redis-cli -c";
    let steps = [exec, "10.0.0.2:6379> echo two", "127.0.0.1:6379> echo one"];
    let transcript = printed(nodes, &steps);
    for expected in ["10.0.0.2:6379> echo two", "10.0.0.1:6379> echo one"] {
        assert!(transcript.contains(expected), "{transcript}");
    }
}

#[test]
fn input_needs_a_container_with_stdin() {
    for (exec, has_stdin) in [
        ("docker exec cache-a", false),
        ("docker exec -t cache-a", false),
        ("docker exec -i cache-a", true),
        ("docker compose exec -T cache-a", true),
        ("kubectl exec cache-a --", false),
        ("kubectl exec --stdin cache-a --", true),
    ] {
        let session = format!("{exec} redis-cli");
        let create = format!("{exec} {CREATE}");
        for steps in [&[&session, "ping"][..], &[&create], &[&format!("echo yes | {create}")]] {
            let run = project(&as_string(ON_OWN_HOSTS, steps)).sim("check a.toml");
            if has_stdin {
                run.assert(0, &[]);
            } else {
                run.assert(2, &["add `-i`"]);
            }
        }
        loaded(&as_string(ON_OWN_HOSTS, &[&format!("{create} --cluster-yes"), "> yes"]));
    }
}

#[test]
fn a_comment_can_have_a_hash_tag() {
    assert!(printed(UNNAMED, &["# keys with {user1}"]).contains("# keys with {user1}"));
    assert_refused(UNNAMED, &["# stop {7009.id}"], "unknown placeholder");
}

#[test]
fn a_comment_needs_no_space_in_a_runbook() {
    let listed = "cluster = { masters = 3, formed = true, addresses = '127.0.0.1:{7000..7002}' }";
    for (nodes, line, sent, has_note) in [
        (listed, "redis-cli -p 7000 get a #the key", "-p 7000 get a", false),
        (listed, "redis-cli -p 7000 get '#a' b#c", "-p 7000 get #a b#c", false),
        (NAMED, "docker exec redis-1 redis-cli get a #why", "-p 7000 get a", false),
        (UNNAMED, "redis-cli -p 7000 get #a", "-p 7000 get #a", true),
    ] {
        assert_eq!(arguments(nodes, &[line]), sent);
        assert_eq!(plan(nodes, &[line]).notes.concat().contains("is an argument"), has_note);
    }

    for (input, has_note) in [("> get a #the key", true), ("> set a 'b #c'", false)] {
        let notes = plan(UNNAMED, &["redis-cli -p 7000", input]).notes.concat();
        assert_eq!(notes.contains("has no comments"), has_note, "{input}");
    }
}

#[test]
fn a_password_for_a_server_without_one_gets_a_hint() {
    for option in ["--cluster-yes", ""] {
        let steps = ["start all", &format!("{CREATE} -a secret {option}")];
        let run = project(&as_string(ON_OWN_HOSTS, &steps)).sim("run a.toml");
        run.assert(0, &["`requirepass`"]);
    }
}

#[test]
fn other_commands_get_a_specific_hint() {
    for (line, hint) in [
        ("redis-cli (127.0.0.1:7000) > cluster failover", "remove the prompt"),
        ("> redis-cli -p 7000 ping", "remove the `> `"),
        ("redis-cli -p 7000 cluster nodes > nodes.txt", "output is printed"),
        ("for port in 7000 7001; do", "write out the loop's commands"),
        ("done", "remove this line"),
        ("docker network rm backend", "remove this line"),
        ("helm install cache redis", "`[cluster]` and `[config]` replace"),
        ("id=$(redis-cli -p 7000 cluster myid)", "`{7005.id}`"),
        ("redis-cli --cluster create $(kubectl get pods)", "list the nodes by address or by name"),
        ("redis-cli --cluster check 10.0.0.9:7000", "`addresses = [\"10.0.0.9:7000\", …]`"),
        ("redis-server --port 7000 --appendonly yes", "`start 7000`"),
        ("docker start redis-1", "running from the start"),
        ("kubectl delete pvc data-redis-1", "`lose disk NAME`"),
        ("yes | redis-cli --cluster fix 127.0.0.1:7000", "`> yes`"),
        ("ps aux | grep redis | xargs kill", "separate step"),
        ("echo 'port 7000' > redis.conf", "redirection"),
        ("docker exec redis-1 sh -c 'redis-cli ping; rm a'", "separate step"),
        ("docker network disconnect backend redis-1", "`isolate NAME`"),
        ("redis-cli -p 7000 monitor", "remove this line"),
        ("kubectl scale statefulset redis --replicas=4", "to scale up or `stop NAME`"),
        ("nc -z 127.0.0.1 7000", "`redis-cli -p 7000 ping`"),
        ("journalctl -u redis", "`log 7000`"),
        ("sudo iptables -F", "`heal`"),
        ("firewall-cmd --state", "`heal`"),
        ("./launch.sh", "paste the script's commands"),
        ("redis-cli --cluster add-node --slave redis-1:7000 redis-2:7001", "`--cluster-slave`"),
    ] {
        assert_refused(NAMED, &[line], hint);
    }
}

#[test]
fn options_of_redis_trib_get_their_new_names() {
    for name in ["replicas", "from", "to", "slots", "yes", "master-id", "use-empty-masters"] {
        let line = format!("redis-cli --cluster rebalance 127.0.0.1:7000 --{name}");
        let notes = plan(UNNAMED, &[&line]).notes.concat();
        assert!(notes.contains(&format!("write `--cluster-{name}`")), "{notes}");
    }
    assert!(plan(UNNAMED, &["redis-cli -p 7000 set a --yes"]).notes.is_empty());
}

#[test]
fn a_suggested_check_with_an_apostrophe_is_valid() {
    let check = r#"expect output contains "[ERR] Sorry, can't""#;
    let add = "redis-cli --cluster add-node 127.0.0.1:7005 127.0.0.1:7000";
    let run = |steps: &[&str]| project(&with_auto_wait(UNNAMED, steps)).sim("run a.toml");
    run(&["kill 7005", add, "expect cluster is ok"]).assert(0, &[check]);
    run(&["kill 7005", add, check]).assert(0, &[]).assert_lacks("warning");
}

/// Three masters on one host, and an empty node on another.
const LISTED: &str = r#"
cluster.masters = 3
cluster.formed = true
cluster.names = "redis-{1..4}"
cluster.addresses = ["10.0.0.1:{7001..7003}", "10.0.0.2:7003"]
"#;

fn listed(steps: &[&str]) -> Plan {
    loaded(&as_string(LISTED, steps))
}

#[test]
fn addresses_declare_members_and_empty_nodes() {
    let plan = listed(&["on redis-1 cluster meet 10.0.0.2 7003", "expect redis-1 knows 4"]);
    assert_eq!(lines(&plan)[0], "start redis-4");
    assert!(plan.notes.concat().contains("3 members of the cluster, followed by 1 empty node"));
    common::run(&plan);

    let plan = self::plan("cluster.addresses = '10.0.0.{1..2}:{7000..7001}'", &["start all"]);
    let addresses: Vec<String> = plan.nodes.iter().map(|node| node.address.to_string()).collect();
    assert_eq!(addresses, ["10.0.0.1:7000", "10.0.0.1:7001", "10.0.0.2:7000", "10.0.0.2:7001"]);
    assert!(plan.initial_cluster.is_none());

    for (keys, fix) in [
        ("addresses = 'redis-{1..3}:6379'", "host names go in `names`"),
        ("addresses = []", "at least one address"),
        ("addresses = ['10.0.0.1:1', '10.0.0.1:1']", "listed twice"),
        ("addresses = '10.0.0.1:60000'", "between 1 and 55535"),
        ("addresses = '10.0.{0..255}.{0..255}:6379'", "the maximum is 10000 addresses"),
        ("addresses = '10.0.0.1:7000', masters = 3", "1 for 3 nodes"),
        ("addresses = '10.0.0.1:7000', formed = true", "needs `masters`"),
        ("addresses = '10.0.0.1:7000', first-port = 7000", "`first-port` has no effect"),
    ] {
        assert_refused(&format!("cluster = {{ {keys} }}"), &["wait 1s"], fix);
    }
    let member = format!("{UNNAMED}\nnode = [{{ ip = '10.0.0.1', port = 7000, member = true }}]");
    assert_refused(&member, &["wait 1s"], "`addresses = [\"10.0.0.1:7000\", …]`");
}

#[test]
fn a_port_on_localhost_leads_to_its_only_listed_node() {
    let nodes =
        "cluster = { masters = 3, formed = true, addresses = ['10.0.0.1:{1..2}', '10.0.0.2:2'] }";
    assert_eq!(arguments(nodes, &["redis-cli -p 1 ping"]), "-h 10.0.0.1 -p 1 ping");
    assert_refused(nodes, &["redis-cli -p 2 ping"], "no node has the address");
}

#[test]
fn a_session_continues_after_comments_until_exit() {
    let session = "redis-cli -c -p 7002";
    let plan = listed(&[session, "# one", "role", "# two", "10.0.0.1:7002> ping", "exit", "ping"]);
    assert_eq!(lines(&plan), [session, "> role", "> ping", "> exit", "# one", "# two", "$ ping"]);
}

#[test]
fn commands_follow_a_shell_into_its_container() {
    let shell = "kubectl exec -it redis-2 -- /bin/bash";
    let outside = "redis-cli -p 7001 ping";
    let inside = "kubectl exec -it redis-2 -- redis-cli -p 7001 ping";
    for (between, last) in [
        (&["root@redis-2:/data# ls"][..], inside),
        (&["docker stop redis-3"], inside),
        (&["redis-cli", "exit"], inside),
        (&["redis-cli", "root@redis-2:/data# exit"], outside),
        (&["exit"], outside),
        (&["docker restart redis-2"], outside),
        (&["docker exec -it redis-3 sh"], "docker exec -it redis-3 redis-cli -p 7001 ping"),
    ] {
        let steps = [&[shell], between, &["$redis-cli -p 7001 ping"]].concat();
        assert_eq!(lines(&listed(&steps)).last().unwrap(), last, "{between:?}");
    }

    let transcript = printed(NAMED, &[shell, "cat /data/nodes.conf | grep myself"]);
    assert!(transcript.contains(":7001@17001 myself"), "{transcript}");
}

#[test]
fn wrapped_commands_are_plain_redis_cli() {
    let in_a = format!("docker exec -i cache-a {CREATE}");
    let with_replicas = format!("{CREATE} --cluster-replicas 0");
    for (pasted, expected) in [
        (format!("$ echo \"yes\" | {CREATE}"), CREATE),
        (format!("docker exec cache-a sh -c 'yes yes | {CREATE}'"), &in_a),
        (
            format!("echo yes | {CREATE} --replicas 0")
                .replace("redis-cli --cluster", "ruby ./redis-trib.rb"),
            &with_replicas,
        ),
    ] {
        let plan = plan(ON_OWN_HOSTS, &["start all", &pasted]);
        assert_eq!(lines(&plan), ["start all", expected, "> yes"]);
        assert_eq!(plan.notes.concat().contains("redis-trib"), pasted.contains("redis-trib"));
    }
    assert_eq!(arguments(NAMED, &["redis-cli -p 7000 get redis-trib"]), "-p 7000 get redis-trib");
}

#[test]
fn skipped_output_and_literal_variables_get_a_note() {
    for (line, note) in [
        ("ps -ef | grep redis", "`ps` is not simulated"),
        ("docker exec redis-1 ls /data", "`ls` is not simulated"),
        ("docker inspect redis-1 | grep IPAddress", "`docker inspect` is not simulated"),
        ("docker network create backend", "`docker network` is not simulated"),
        ("redis-cli -p 7000 -a \"$SECRET\" ping", "`$SECRET` is literal text"),
    ] {
        assert!(plan(NAMED, &[line]).notes.concat().contains(note), "{line}");
    }
    assert!(plan(NAMED, &["redis-cli -p 7000 set a '$b'"]).notes.is_empty());
}

const SIX_EMPTY: &str = "cluster.addresses = '10.0.0.{1..6}:6379'";

#[test]
fn each_create_of_a_runbook_is_confirmed_if_it_prompts() {
    let second = "redis-cli --cluster create 10.0.0.4:6379 10.0.0.5:6379 10.0.0.6:6379";
    let run = project(&as_string(SIX_EMPTY, &[CREATE, second, CREATE])).sim("run a.toml");
    assert_eq!(run.stdout.matches("All 16384 slots covered").count(), 2);
    run.assert(0, &["is not empty", "2 later commands"]).assert_lacks("was not used");
}

#[test]
fn a_yes_can_be_omitted_or_left_unread() {
    let fix = "redis-cli --cluster fix 127.0.0.1:7000";
    let reshard =
        format!("{RESHARD} --cluster-from all --cluster-to {{7001.id}} --cluster-slots 2");
    let nodes = "cluster = { masters = 3, formed = true, addresses = '127.0.0.1:{7000..7002}' }";
    let run = |nodes, steps: &[&str]| project(&as_string(nodes, steps)).sim("run a.toml");

    run(nodes, &[fix, "> yes"]).assert(0, &["this `yes` was not used"]);
    run(nodes, &[&fix.replace("fix", "check"), "> yes"]).assert(0, &["this `yes` was not used"]);
    run(nodes, &[&reshard]).assert(0, &["answering `yes`", "Moving slot 0 from 127"]);
    run(nodes, &[fix, "> no"]).assert(2, &["needed no more input; remove this line"]);
    run(UNNAMED, &[fix, "> yes"]).assert(0, &["this `yes` was not used"]);
    run(UNNAMED, &[&reshard]).assert(0, &["answering `yes`"]);
    project(&text(UNNAMED, &[&reshard])).sim("run a.toml").assert(2, &["\"> yes\""]);
}

#[test]
fn unread_input_gets_the_reason_and_its_fix() {
    let protected = format!("{UNNAMED}\nconfig.requirepass = 'secret'");
    project(&text(&protected, &[RESHARD, "> 1"])).sim("run a.toml").assert(2, &["`-a PASSWORD`"]);
    let empty = format!("{SIX_EMPTY}\nconfig.requirepass = 'secret'");
    project(&as_string(&empty, &[CREATE])).sim("run a.toml").assert(0, &["`-a PASSWORD`"]);
    project(&text(UNNAMED, &["kill 7000", RESHARD, "> 1"]))
        .sim("run a.toml")
        .assert(2, &["reported: Could not connect", "start that node"]);
}

#[test]
fn the_input_of_an_invalid_step_is_not_reported() {
    let ping = "redis-cli -p 7000 ping";
    let steps = [ping, "redis-cli --cluster reshard 10.9.9.9:1", "> 1", "# next", "> all", "yes"];
    let rejected = load("a.toml", text(UNNAMED, &steps).as_bytes(), &[]).unwrap_err();
    assert_eq!(rejected.diagnostics.len(), 1, "{:?}", rejected.diagnostics);
    assert_refused(UNNAMED, &[ping, "# next", "> all"], "remove this line");
}

#[test]
fn a_replaced_pod_is_reached_at_its_new_address_or_by_name() {
    // The first address after this one is taken.
    let nodes = format!("{LISTED}network.pod-network = '10.0.0.1'");
    let delete = "$ kubectl delete pod redis-1";
    let check = |address| format!("redis-cli --cluster check {address}");
    for address in ["10.0.0.3:7001", "redis-1:7001"] {
        let call = format!("redis-cli --cluster call {address} echo {{redis-2.id}}");
        let steps = [delete, &check(address), "expect output contains '16384 slots'", &call];
        common::run(&loaded(&as_string(&nodes, &steps)));
    }

    assert_refused(&nodes, &[delete, &check("10.0.0.4:7001")], "as in `redis-1:7001`");
    assert_refused(&nodes, &[&check("10.0.0.3:7001")], "to declare it");
}

#[test]
fn shared_directives_must_fit_every_address() {
    let with = |directive| format!("{SIX_EMPTY}\nconfig.{directive}");
    for directive in [
        "port = 6379",
        "bind = '0.0.0.0'",
        "bind = '* -::*'",
        "cluster-announce-port = 6379",
        "cluster-announce-bus-port = 16379",
    ] {
        common::run(&loaded(&as_string(&with(directive), &[CREATE, "expect output contains OK"])));
    }
    for directive in [
        "port = 7000",
        "bind = '127.0.0.1'",
        "bind = '10.0.0.1 127.0.0.1'",
        "cluster-announce-ip = '10.0.0.1'",
        "cluster-announce-port = 7000",
        "cluster-announce-bus-port = 17000",
        "include = 'other.conf'",
    ] {
        assert_refused(&with(directive), &["wait 1s"], "remove it");
    }
    assert_refused(&format!("{UNNAMED}\nconfig.port = 7000"), &["wait 1s"], "remove it");
}

#[test]
fn a_line_of_redis_conf_gets_its_toml_spelling() {
    let hint = |table: &str, line: &str| {
        let scenario = format!("{}[{table}]\n{line}\n", text(UNNAMED, &["wait 1s"]));
        load("a.toml", scenario.as_bytes(), &[]).unwrap_err().diagnostics[0].hint.clone()
    };
    assert_eq!(hint("config", "save 900 1").unwrap(), "write `save = \"900 1\"`");
    assert_eq!(hint("config", "appendonly = yes").unwrap(), "write `appendonly = \"yes\"`");
    assert!(hint("config", "save = '1 1'\nsave = '2 2'").unwrap().contains("once"));
    assert_eq!(hint("network", "save 900 1"), None);
}

#[test]
fn obsolete_sort_keys_count_from_zero() {
    let sorted = |key: &str| {
        let transcript =
            printed(UNNAMED, &[&format!("redis-cli -p 7000 cluster nodes | sort {key}")]);
        transcript.replace(&format!("sort {key}"), "sort")
    };
    assert_eq!(sorted("+1"), sorted("-k2"));
    assert_eq!(sorted("+2 -3"), sorted("-k3,3"));
    assert_ne!(sorted("+1"), sorted("+0"));
    for (filter, fix) in
        [("sort -2", "`-k 2`"), ("sort a", "remove it"), ("sort -h", "remove `sort`")]
    {
        assert_refused(UNNAMED, &[&format!("redis-cli -p 7000 ping | {filter}")], fix);
    }
}

#[test]
fn only_a_node_that_is_joining_gets_a_note() {
    const NOTE: &str = "had not finished joining";
    let nodes = "cluster = { masters = 3, formed = true, names = 'r{1..5}', addresses = '10.0.0.{1..5}:6379' }";
    let run = |between: &str, last: &str| {
        let add = "redis-cli --cluster add-node 10.0.0.5:6379 10.0.0.1:6379";
        project(&text(nodes, &["start r4 r5", add, between, last])).sim("run a.toml")
    };
    let replicate = "redis-cli --cluster add-node 10.0.0.4:6379 10.0.0.1:6379 --cluster-slave --cluster-master-id 0";
    let hasty = "redis-cli --cluster del-node 10.0.0.2:6379 {r5.id}";
    let settle = "wait until cluster settles";

    run("wait 0s", hasty).assert(0, &[&format!("r5 {NOTE}")]);
    run(settle, replicate).assert(0, &["No such master ID"]).assert_lacks(NOTE);
    run("wait 0s", "redis-cli --cluster add-node 10.0.0.2:6379 10.0.0.1:6379")
        .assert(0, &["is not empty"])
        .assert_lacks(NOTE);
}

#[test]
fn the_first_failure_is_named_before_its_consequence() {
    const EARLIER: &str = "first correct the earlier command";
    let reshard = ["redis-cli --cluster reshard 10.0.0.1:6379", "> 1"];
    let run = |first: &str| {
        let steps = [&["start all", first], &reshard[..]].concat();
        project(&as_string(ON_OWN_HOSTS, &steps)).sim("run a.toml")
    };
    let with_tls = CREATE.replace("redis-cli", "redis-cli --tls") + " --cluster-yes";
    run(&with_tls).assert(2, &["remove `--tls`", EARLIER]);
    run("wait 1s").assert(2, &["--cluster fix"]).assert_lacks(EARLIER);
}

#[test]
fn a_job_and_a_remote_command_get_their_replacement() {
    assert_refused(NAMED, &["kubectl logs -f job/scale"], "commands that the job runs");
    assert_refused(NAMED, &["ssh a@b 'redis-cli ping'"], "only the remote command");
}

#[test]
fn echo_and_clear_stay_in_a_bare_session() {
    let steps = ["docker exec -it redis-2 redis-cli", "multi", "echo hi", "clear", "ping", "exec"];
    assert_eq!(printed(NAMED, &steps).matches("QUEUED").count(), 2);
}

#[test]
fn a_shell_ends_only_with_its_own_pod() {
    let last_line = |deleted: &str| {
        let delete = format!("kubectl delete pod {deleted}");
        let steps = ["kubectl exec -it redis-2 -- bash", &delete, "redis-cli -p 7001 ping"];
        loaded(&text(NAMED, &steps)).steps.pop().unwrap().text
    };
    assert!(last_line("redis-3").starts_with("kubectl exec"));
    assert!(last_line("redis-2").starts_with("redis-cli"));
}

#[test]
fn an_invalid_tail_is_refused() {
    assert_refused(NAMED, &["docker logs --tail x redis-1"], "a number of lines");
    plan(NAMED, &["docker logs --tail all redis-1"]);
}

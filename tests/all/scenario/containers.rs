//! Tests of the commands of Docker and kubectl, and of the leftovers of a terminal.

use super::names::{
    NAMED, ON_OWN_HOSTS, UNNAMED, arguments, assert_refused, assert_warns, parsed, plan, printed,
    text,
};
use crate::common;
use crate::support::project::Project;

#[test]
fn exec_connects_to_the_named_node() {
    for exec in [
        "docker exec redis-2 redis-cli",
        "docker container exec -itu root -w /data --privileged redis-2 /usr/local/bin/redis-cli",
        "docker exec redis-2 redis-cli -p 6379",
        "docker compose -f a.yml exec -T redis-2 redis-cli",
        "docker-compose exec --user=redis redis-2 valkey-cli",
        "kubectl -n prod exec -it pod/redis-2 -c redis -- redis-cli",
        "kubectl exec --namespace=prod redis-2 redis-cli",
        "docker exec toolbox redis-cli -p 7001",
        "docker run --rm -it --net host redis:7 redis-cli -p 7001",
    ] {
        assert_eq!(arguments(NAMED, &[&format!("{exec} ping")]), "-p 7001 ping", "{exec}");
    }

    let in_b = |command| {
        let line = format!("docker exec -e REDISCLI_AUTH=x cache-b redis-cli {command}");
        arguments(ON_OWN_HOSTS, &["start all", &line]).replace("--no-auth-warning -a x ", "AUTH ")
    };
    assert_eq!(in_b("--cluster check 127.0.0.1:6379"), "AUTH --cluster check 10.0.0.2:6379");
    assert_eq!(in_b("-h 10.0.0.3 ping"), "AUTH -h 10.0.0.3 ping");
}

#[test]
fn exec_runs_on_its_side_of_a_partition() {
    let nodes = format!("limit = '10s'\n{NAMED}");
    let reaches = |command| {
        let plan = plan(&nodes, &["partition redis-1 | rest clients", "wait 1s", command]);
        common::try_run(&plan).0.contains("PONG")
    };
    assert!(reaches("docker exec redis-1 redis-cli ping"));
    assert!(!reaches("docker exec redis-1 redis-cli -h redis-2 ping"));
    assert!(!reaches("redis-cli -h redis-1 ping"));
}

#[test]
fn a_name_follows_its_pod_to_a_new_address() {
    let transcript = printed(
        NAMED,
        &[
            "kubectl delete pod redis-4 # a replica",
            "kubectl wait --for=condition=Ready pod/redis-4",
            "kubectl exec -it redis-4 -- redis-cli",
            "127.0.0.1:6379> ping",
            "redis-cli -h redis-4 echo now",
            "after 1s kubectl exec redis-4 -- redis-cli echo later",
            "wait 2s",
        ],
    );
    for expected in ["10.244.0.1:7003> ping\nPONG", "\n\"now\"", "\nlater\n"] {
        assert!(transcript.contains(expected), "{transcript}");
    }
}

#[test]
fn replies_are_raw_without_a_tty() {
    let commands = [
        ("docker exec redis-1", false),
        ("docker exec -t redis-1", true),
        ("docker compose exec redis-1", true),
        ("docker compose exec -T redis-1", false),
        ("kubectl exec -t redis-1 --", false),
        ("kubectl exec redis-1 -it --", true),
    ];
    let steps = commands.map(|(exec, _)| format!("{exec} redis-cli dbsize"));
    let transcript = printed(NAMED, &steps.each_ref().map(String::as_str));
    for (step, (_, has_tty)) in steps.iter().zip(commands) {
        let reply = if has_tty { "(integer) 0" } else { "0" };
        assert!(transcript.contains(&format!("{step}\n{reply}\n")), "{transcript}");
    }
}

#[test]
fn nothing_runs_in_a_stopped_container() {
    let steps = [
        "docker stop redis-4",
        "docker exec redis-4 redis-cli -h redis-5 cluster failover",
        "wait 1s",
        "expect redis-5 is replica",
    ];
    let printed =
        ["Error: container redis-4 is not running", "failed, and no step checks for that"];
    Project::with(&[("a.toml", &text(NAMED, &steps))]).sim("run a.toml").assert(0, &printed);

    let session = ["docker stop redis-4", "docker exec -it redis-4 redis-cli", "ping"];
    let run = Project::with(&[("a.toml", &text(NAMED, &session))]).sim("run a.toml");
    run.assert(0, &printed[..1]).assert_lacks("not connected>");
}

#[test]
fn container_commands_are_the_process_steps() {
    for (command, step) in [
        ("docker stop redis-1 redis-2", "stop 7000 7001"),
        ("docker container stop -t 5 redis-1 # why", "stop 7000"),
        ("docker stop redis-1 --time=0", "kill 7000"),
        ("docker kill --signal=SIGSTOP redis-1", "pause 7000"),
        ("docker compose -p shop restart redis-1", "restart 7000"),
        ("docker-compose stop", "stop all"),
        ("docker pause redis-1, wait 1s, docker unpause redis-1", "pause 7000, wait 1s, resume"),
        ("at +1s docker kill redis-1 for 2s", "at +1s kill 7000 for 2s"),
        ("kubectl logs -n prod redis-1", "log 7000"),
        ("docker logs -f --tail 5 redis-1", "log redis-1 | tail -n 5"),
        ("docker logs redis-1 | grep -i fail", "log redis-1 | grep -i fail"),
    ] {
        assert_eq!(parsed(NAMED, &[command]), parsed(NAMED, &[step]), "{command}");
    }
    assert_eq!(
        parsed(ON_OWN_HOSTS, &["docker compose up -d"]),
        parsed(ON_OWN_HOSTS, &["start all"])
    );
}

#[test]
fn errors_name_their_fix() {
    for (line, fix) in [
        ("docker stop redis-3", r#"add `names = "redis-{1..6}"` to `[cluster]`"#),
        ("docker exec redis-7001 redis-cli ping", r#"names = "redis-{7000..7005}""#),
        ("docker exec redis-3 redis-cli -p 6379 ping", r#"names = "redis-{1..6}""#),
        ("kubectl exec cache-3 -- redis-cli ping", r#"names = "cache-{0..5}""#),
        ("kubectl delete pod cache-3", r#"names = "cache-{0..5}""#),
        ("docker exec -it 7000 bash init.sh", "`docker exec -it 7000 redis-cli …`"),
        ("docker exec -d 7000 redis-cli ping", "`in background:`"),
        ("docker exec --env-file a 7000 redis-cli ping", "remove it"),
        ("docker kill -s HUP 7000", "expected KILL, TERM"),
        ("docker rm -f 7000", "`kill NAME` for `rm -f`"),
        ("docker run -d --name redis-7 redis", "declare a server as a node"),
        ("docker stop 7000 && docker start 7000", "as a separate step"),
        ("redis-cli -p 7000 cluster forget <node-id>", "`{7005.id}`"),
        ("redis-cli --cluster check 127.0.0.1:<port>", "`<port>` is a placeholder"),
        ("redis-cli -p 7000 cluster forget $(redis-cli -p 7005 cluster myid)", "`{7005.id}`"),
        ("redis-cli -p 7000 < commands.txt", "input redirection"),
        ("root@box:~# touch nodes.conf", "the shell command `touch`"),
        ("cache> cluster nodes", "unknown step"),
        ("./stop 7000", "unknown step"),
        ("./deploy.sh # kill 7000", "unknown step"),
    ] {
        assert_refused(UNNAMED, &[line], fix);
    }

    let add_node = "docker exec cache-a redis-cli --cluster add-node 10.0.0.2:6379 127.0.0.1:6379";
    assert_refused(
        ON_OWN_HOSTS,
        &["start all", add_node],
        "write the container's address, 10.0.0.1",
    );
}

#[test]
fn the_hint_for_a_wrong_address_keeps_the_port() {
    let nodes = "node = [{ ip = '10.1.1.1', port = 7000 }, { ip = '10.1.1.1', port = 7002 }]";
    assert_refused(nodes, &["start all", "redis-cli -p 7002 ping"], "-h 10.1.1.1 -p 7002");
}

#[test]
fn a_copied_node_id_gets_a_hint() {
    let check = "expect 7000 is master";
    let copied = format!("redis-cli --cluster del-node 127.0.0.1:7000 {}", "ab".repeat(20));
    assert_warns(UNNAMED, &[&copied, check], "no node has this ID; write `{7005.id}`");
    let session = ["redis-cli -p 7000", "> cluster forget <node-id>", check];
    assert_warns(UNNAMED, &session, "this is not a node ID; write `{7005.id}`");

    // This ID is right, but 7000 has forgotten it.
    let forget = "on 7000 cluster forget {7005.id}";
    assert_warns(UNNAMED, &[forget, forget, check], "if it is meant to fail");
}

#[test]
fn the_leftovers_of_a_terminal_are_stripped_from_any_step() {
    let lines = |line: &str| plan(NAMED, &[line]).steps[0].lines();
    for prompt in [
        "$ ",
        "$ sudo ",
        "sudo -E -u redis ",
        "admin@box:~$ ",
        "[root@box bin]# ",
        "[root@box cluster]#",
        "user@mac cluster % ",
        "mac:redis user$ ",
        "I have no name!@redis-0:/$ ",
        "/data # ",
        "(node1) > ",
        "❯ ",
        "➜  cluster git:(main) ✗ ",
        r"PS C:\Users\me> ",
    ] {
        for (pasted, step) in [
            ("./src/redis-cli -p 7000 ping", "redis-cli -p 7000 ping"),
            ("/usr/bin/valkey-cli -p 7000 ping", "redis-cli -p 7000 ping"),
            ("/usr/bin/docker stop redis-2", "docker stop redis-2"),
            ("kubectl exec redis-1 -- redis-cli ping", "kubectl exec redis-1 -- redis-cli ping"),
            ("kill -9 7000", "kill 7000"),
            ("sleep 5 # until it has failed over", "wait 5s"),
        ] {
            assert_eq!(lines(&format!("{prompt}{pasted}")), [step], "{prompt}");
        }
    }
    let server = plan(NAMED, &["stop 7000", "root@box:~# bin/redis-server 7000/redis.conf&"]);
    assert_eq!(server.steps[1].text, "redis-server 7000/redis.conf");
}

#[test]
fn the_marks_of_a_prompt_can_be_data() {
    for line in ["set a$ cat", "7000 rpush a% kill 7000", "redis-1 rpush me@home$ wait 1s"] {
        let (_, data) = line.rsplit_once(['$', '%']).unwrap();
        assert!(arguments(NAMED, &[line]).ends_with(data), "{line}");
    }
    assert_eq!(
        plan(NAMED, &["# sudo docker stop redis-1"]).steps[0].text,
        "# sudo docker stop redis-1"
    );
}

#[test]
fn no_break_spaces_separate_words_of_input() {
    let transcript = printed(
        NAMED,
        &[
            "redis-cli -c -p 7000",
            ">\u{a0}set\u{a0}foo\u{a0}'a\u{a0}b'",
            "redis-cli -c -p 7000 -x set bar",
            "> a\u{a0}b",
            "expect get foo = 'a\u{a0}b'",
            "expect get bar contains 'a\u{a0}b'",
        ],
    );
    assert!(!transcript.contains("error"), "{transcript}");
}

//! Tests of the playground's JSON protocol.

use serde_json::{Value, json};

use super::*;

const TEXT: &str = "# Mine\n[config]\ncluster-node-timeout = 2000 # as at home\n[cluster]\nmasters = 3\nreplicas-per-master = 1\n\
    formed = true\n\n[script]\nsteps = [\n  \"wait 1m\", # look on\n]\n";

fn ask(request: &Value) -> Value {
    serde_json::from_slice(&handle_request(request.to_string().as_bytes())).unwrap()
}

fn text(reply: &Value) -> String {
    reply["text"].as_str().unwrap_or_else(|| panic!("{reply}")).to_owned()
}

fn act(text: &str, at: u64, step: &str, duration: u64) -> Value {
    ask(&json!({ "ask": "act", "text": text, "at": at, "step": step, "lasts": duration }))
}

#[test]
fn every_check_question_gives_a_reason_for_any_answer() {
    for name in BuiltIn::lessons().map(|lesson| lesson.name()) {
        let Some(Check::Question(question)) = lesson_named(&name).unwrap().1.check else {
            continue;
        };
        for answer in &question.choices {
            let request =
                json!({ "ask": "answer", "lesson": name, "question": "check", "answer": answer });
            assert!(ask(&request)["why"].as_str().unwrap().ends_with('.'), "{name}");
        }
    }
}

#[test]
fn action_is_inserted_in_time_order() {
    let later = text(&act(TEXT, 9_000_000, "kill 7000", 60_000_000));
    let both = text(&act(&later, 2_500_001, "redis-cli -p 7001 get \"b\"", 69_000_000));
    let steps = "steps = [\n  'after 2.501s redis-cli -p 7001 get \"b\"',\n  \"after 9s kill 7000\",\n  \"wait 69s\", # look on\n]\n";
    assert_eq!(both, TEXT.replace("steps = [\n  \"wait 1m\", # look on\n]\n", steps));
}

#[test]
fn steps_on_lines_keep_their_form() {
    let scenario = |steps: &str| {
        TEXT.replace("[\n  \"wait 1m\", # look on\n]", &format!("'''\n{steps}''' # mine"))
    };
    let original = scenario("  after 1s set a \\\n    b\n\n  wait 1m\n");
    let edited = text(&act(&original, 9_000_000, "redis-cli -p 7000\n> get \"a\"", 60_000_000));
    let added = "  after 9s redis-cli -p 7000\n  > get \"a\"\n  wait 69s\n";
    assert_eq!(edited, scenario(&format!("  after 1s set a \\\n    b\n\n{added}")));

    let edited = text(&act(&scenario("get a \\"), 1_000, "kill 7000", 1_000));
    assert_eq!(edited, scenario("after 1ms kill 7000\nget a \\\n\nwait 1m\n"));
}

#[test]
fn steps_alone_gain_their_settings_when_edited() {
    let parsed = |text: &str, overrides: &[String]| {
        sim_scenario::parse("", text.as_bytes(), overrides).unwrap()
    };
    let edited = text(&act("wait 1m", 9_000_000, "set a '''b'", 60_000_000));
    assert_eq!(parsed(&edited, &[]), parsed("after 9s set a '''b'\nwait 69s", &[]));

    for original in ["ping", "cluster.masters = 3\nscript.steps = 'ping'"] {
        for key in ["seed", "config.cluster-node-timeout", "cluster.masters"] {
            let request = json!({ "ask": "set", "text": original, "key": key, "value": "5" });
            assert_eq!(parsed(&text(&ask(&request)), &[]), parsed(original, &[format!("{key}=5")]));
        }
    }
}

#[test]
fn new_server_is_declared_and_leaves_the_past_unchanged() {
    let events_before_start = |text: &str| {
        let reply = ask(&json!({ "ask": "run", "name": "a", "text": text }));
        let events = reply["page"]["events"].as_array().unwrap().iter();
        let past = events.filter(|event| event["at"].as_u64() < Some(20_000_000));
        // The events of a partition and of the service list every node.
        Vec::from_iter(past.map(|event| json!([event["at"], event["is"], event["node"]])))
    };
    let killed = text(&act(TEXT, 1_000_000, "kill 7000", 60_000_000));
    let before = text(&act(&killed, 9_000_000, "partition 7001 | rest", 61_000_000));

    for step in ["start 7006", "redis-server ./7006/redis.conf", "vi 7006/redis.conf"] {
        let after = text(&act(&before, 20_000_000, step, 69_000_000));
        assert!(after.ends_with("[[node]]\nport = 7006\n"), "{after}");
        assert_eq!(events_before_start(&after), events_before_start(&before));

        let again = text(&act(&after, 30_000_000, "vi 7006/redis.conf", 80_000_000));
        assert_eq!(again.matches("[[node]]").count(), 1);
    }
}

#[test]
fn later_actions_can_be_discarded() {
    let on_lines = "[cluster]\nmasters = 3\n[script]\nsteps = '''\nwait 1m..2m\nwait 9m\n'''\n";
    for original in [&TEXT.replace("wait 1m", "wait 9m"), on_lines] {
        let early = text(&act(original, 1_000_000, "kill 7000", 540_000_000));
        let late = text(&act(&early, 9_000_000, "redis-cli -p 7001\n> ping", 540_000_000));
        assert_eq!(text(&ask(&json!({ "ask": "discard", "text": late, "at": 1_000_000 }))), early);
    }
}

#[test]
fn invalid_action_is_rejected() {
    let mistakes = &act(TEXT, 0, "kill 7009", 60_000_000)["mistakes"];
    assert!(mistakes[0]["message"].as_str().unwrap().contains("7009"), "{mistakes}");
    assert_eq!(mistakes[0].get("line"), None);
}

#[test]
fn typed_line_is_classified_by_the_step_parser() {
    let interpret = |line: &str| ask(&json!({ "ask": "interpret", "text": TEXT, "line": line }));
    for line in ["get b", "cluster failover", "wait 1 1000", "set b 1; get b", "nonsense"] {
        assert_eq!(interpret(line)["is"], "command", "{line}");
    }
    for line in ["kill 7001", "crash 7001", "cut 7000 -> 7003", "kill 7009", "on all dbsize"] {
        assert_eq!(interpret(line)["is"], "step", "{line}");
    }
    for line in ["$ redis-server 7009/redis.conf", "vi 7000/redis.conf", "mkdir 7009"] {
        assert_eq!(interpret(line)["has_output"], true, "{line}");
    }
    for (line, has_address, is_interactive) in [
        ("$ redis-cli -c -p 7000", true, true),
        ("src/redis-trib.rb fix 127.0.0.1:7000", true, true),
        ("valkey-cli -h 127.0.0.1 -p 7000 ping", true, false),
        ("redis-cli -c", false, true),
    ] {
        let input = interpret(line);
        assert_eq!(
            [&input["has_address"], &input["is_interactive"]],
            [has_address, is_interactive]
        );
    }
    for (line, text) in
        [("127.0.0.1:7000> get b", "get b"), ("> 10", "10"), ("exit", "exit"), ("echo a", "echo a")]
    {
        assert_eq!(interpret(line), json!({ "is": "command", "text": text }));
    }
    assert_eq!(interpret("wait 2.5s")["duration_us"], 2_500_000);
    for line in ["wait until cluster is ok", "wait 1h"] {
        assert!(interpret(line).to_string().contains("only works in a script"), "{line}");
    }
}

#[test]
fn setting_is_updated_in_place_or_added() {
    let set = |text: &str, key: &str, value: &str| {
        ask(&json!({ "ask": "set", "text": text, "key": key, "value": value }))["text"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let timeout = set(TEXT, "config.cluster-node-timeout", "500");
    assert_eq!(timeout, TEXT.replace("2000", "500"));
    assert!(set(TEXT, "seed", "7").contains("seed = 7\n"));
    let latency = set(TEXT, "network.latency", "5ms");
    assert_eq!(latency, TEXT.replace("[script]", "[network]\nlatency = \"5ms\"\n\n[script]"));
    assert_eq!(set(&latency, "network.latency", "1ms..2ms"), latency.replace("5ms", "1ms..2ms"));
}

#[test]
fn run_returns_page_data_and_terminal_output() {
    let killed = text(&act(TEXT, 1_000_000, "kill 7000", 60_000_000));
    let asked = text(&act(&killed, 9_000_000, "redis-cli -p 7001 cluster info", 61_000_000));
    let reply = ask(&json!({ "ask": "run", "name": "mine", "text": asked }));
    assert_eq!(
        (&reply["began"], &reply["ending"]),
        (&json!(0), &json!("done")),
        "{}",
        reply["failure"]
    );
    let [command] = reply["commands"].as_array().unwrap().as_slice() else { panic!("{reply}") };
    assert_eq!(command["line"], "redis-cli -p 7001 cluster info");
    assert!(command["printed"].as_str().unwrap().starts_with("cluster_state:ok"), "{command}");
    assert!(
        reply["page"]["events"].as_array().unwrap().iter().any(|event| event["is"] == "promoted")
    );
}

#[test]
fn two_commands_can_run_concurrently() {
    let sleep = text(&act(TEXT, 1_000_000, "redis-cli -p 7000 debug sleep 1", 60_000_000));
    let ping = text(&act(&sleep, 1_500_000, "redis-cli -p 7001 ping", 61_000_000));
    let reply = ask(&json!({ "ask": "run", "name": "mine", "text": ping }));
    let printed: Vec<_> =
        reply["commands"].as_array().unwrap().iter().map(|command| &command["printed"]).collect();
    assert_eq!(printed, ["OK\n", "PONG\n"]);
}

#[test]
fn page_tracks_key_values_per_node() {
    let set = text(&act(TEXT, 1_000_000, "redis-cli -p 7000 set b hello", 60_000_000));
    let killed = text(&act(&set, 2_000_000, "kill 7001", 61_000_000));
    let changed = text(&act(&killed, 4_000_000, "redis-cli -p 7000 set b new", 62_000_000));
    let reply = ask(&json!({ "ask": "run", "name": "mine", "text": changed }));
    let of = |events: &Value| -> Vec<(u64, String)> {
        let events = events.as_array().unwrap().iter().filter(|event| event["is"] == "key");
        events
            .map(|event| {
                assert_eq!(event["key"], "b");
                (event["node"].as_u64().unwrap(), event["value"].as_str().unwrap().to_owned())
            })
            .collect()
    };
    let both = |value: &str| vec![(0, value.to_owned()), (3, value.to_owned())];
    assert_eq!(of(&reply["page"]["opening"]["otherwise"]), both("hello"), "{reply}");
    assert_eq!(of(&reply["page"]["events"]), both("new"), "{reply}");
}

#[test]
fn multiple_commands_share_one_connection() {
    let session = "redis-cli -p 7000\n> set b new\n> wait 1 1000";
    let typed = text(&act(TEXT, 1_000_000, session, 60_000_000));
    let later = text(&act(&typed, 2_000_000, "redis-cli -p 7001 ping", 61_000_000));
    let reply = ask(&json!({ "ask": "run", "name": "mine", "text": later }));
    let [session, ping] = reply["commands"].as_array().unwrap().as_slice() else {
        panic!("{reply}")
    };
    let printed = session["printed"].as_str().unwrap();
    assert!(printed.contains("> set b new\nOK\n") && printed.contains("(integer) 1"), "{printed}");
    assert_eq!(ping["printed"], "PONG\n");
}

#[test]
fn error_ranges_use_utf16_offsets() {
    let text = TEXT.replace("# Mine", "# 😀 mine").replace("masters = 3", "mastres = 3");
    let reply = ask(&json!({ "ask": "run", "name": "mine", "text": text }));
    let mistake = &reply["mistakes"][0];
    let units: Vec<u16> = text.encode_utf16().collect();
    let (from, to) =
        (mistake["from"].as_u64().unwrap() as usize, mistake["to"].as_u64().unwrap() as usize);
    assert_eq!(String::from_utf16(&units[from..to]).unwrap(), "mastres", "{mistake}");
}

#[test]
fn oversized_cluster_is_rejected() {
    let text = TEXT.replace("masters = 3", "masters = 2500");
    let reply = ask(&json!({ "ask": "run", "name": "mine", "text": text }));
    assert_eq!(
        reply["mistakes"][0]["message"],
        "too many nodes for the playground: 5000 (the limit is 200)"
    );
}

fn open_built_in_scenarios(stride: usize) {
    let library = ask(&json!({ "ask": "library" }));
    for scenario in library["scenarios"].as_array().unwrap().iter().step_by(stride) {
        text(&ask(&json!({ "ask": "open", "name": scenario["name"] })));
    }
    assert_eq!(library["lessons"].as_array().unwrap().len(), 13);
    let lesson = ask(&json!({ "ask": "open", "name": "lessons/01-kill-a-master" }));
    assert_eq!(lesson["lesson"]["predict"]["choices"].as_array().unwrap().len(), 3);
}

#[test]
fn built_in_scenarios_open() {
    open_built_in_scenarios(20);
}

#[test]
#[ignore = "slow"]
fn all_built_in_scenarios_open() {
    open_built_in_scenarios(1);
}

#[test]
fn fractional_times_are_rounded() {
    let at = |at: Value| {
        ask(&json!({ "ask": "act", "text": TEXT, "at": at, "step": "kill 7000", "lasts": 60e6 }))
    };
    let exact = text(&at(json!(6_254_000)));
    assert!(exact.contains("after 6.254s kill 7000"), "{exact}");
    for same in [json!(6_254_000.000_000_1), json!(6_253_999.999_999_814), json!("6254000")] {
        assert_eq!(text(&at(same)), exact);
    }
    assert_eq!(text(&at(json!(-0.2))), text(&at(json!(0))));
    let messages = |at: Value| ask(&json!({ "ask": "messages", "text": TEXT, "at": at }));
    assert_eq!(messages(json!(1_100_000.4)), messages(json!(1_100_000)));
    let refused = [
        (json!(null), "null"),
        (json!(-5), "-5"),
        (json!("soon"), "`soon`"),
        (json!(1e300), "1e300"),
        (json!(u64::MAX), "18446744073709551615"),
    ];
    for (wrong, found) in refused {
        let reply = at(wrong);
        let message = reply["mistakes"][0]["message"].as_str().unwrap();
        let needed = format!("expected a number from 0 to 9007199254740991, found {found}");
        assert!(message.contains(&needed), "{message}");
    }
}

#[test]
fn seed_above_2_pow_53_is_exact() {
    let text = format!("seed = 9007199254740993\n{TEXT}");
    let reply = ask(&json!({ "ask": "run", "name": "mine", "text": text }));
    assert_eq!(reply["settings"]["seed"], "9007199254740993");
    assert_eq!(reply["page"]["seed"], "9007199254740993");
}

#[test]
fn malformed_requests_return_errors() {
    for question in
        ["", "{", "{}", "[1]", r#"{"ask":"everything"}"#, r#"{"ask":"open","name":"none"}"#]
    {
        let reply: Value = serde_json::from_slice(&handle_request(question.as_bytes())).unwrap();
        assert!(reply["mistakes"][0]["message"].is_string(), "{question}: {reply}");
    }
}

#[test]
fn script_rows_have_their_own_times_and_commands() {
    let steps = json!([
        "after 1s on 7001 ping",
        "on all dbsize",
        "on 7000 dbsize",
        "pause 7002 for 100ms",
        "wait 2s",
        "expect cluster is down",
        "kill 7000",
    ]);
    let text = format!("cluster = {{ masters = 3, formed = true }}\nscript.steps = {steps}");
    let reply = ask(&json!({ "ask": "run", "name": "a", "text": text }));
    let rows = &reply["script"];

    assert_eq!(rows[0]["at"], 1_000_000);
    assert_eq!(rows[0]["commands"], json!([4]));
    assert_eq!(rows[1]["commands"], json!([0, 1, 2]));
    assert_eq!(rows[2]["commands"], json!([3]));
    assert_eq!(rows[4]["until"], rows[4]["at"].as_u64().unwrap() + 2_000_000);
    assert_eq!(rows[5]["at"], rows[4]["until"]);
    assert!(rows[5]["until"].is_null() && rows[6]["at"].is_null());
}

#[test]
fn a_typed_step_does_not_change_earlier_random_choices() {
    let past = |text: &str| {
        let plan = sim_scenario::load("a", text.as_bytes(), &[]).unwrap();
        let until = Some(sim_core::Time(5_000_000));
        let options = crate::Options { until, ..Default::default() };
        crate::run(&plan, &options, &mut crate::Silence).summary.fingerprint
    };
    let original = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                    script.steps = ['after 1s kill 1 replica', 'wait 1s..2s', 'kill 1 master', 'wait 60s']";
    let once = text(&act(original, 10_000_000, "dbsize", 60_000_000));
    let twice = text(&act(&once, 8_000_000, "kill 1 master", 70_000_000));
    assert_eq!([past(&once), past(&twice)], [past(original); 2], "{twice}");
}

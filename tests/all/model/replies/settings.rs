//! Tests CONFIG against every directive of the real servers, and the memory accounting behind
//! `maxmemory`.

use super::{Mode, ReplyHarness, Version, args, client};

/// See `tests/data/replies/record_directives.py` for the format.
const DIRECTIVES: &str = include_str!("../../../data/replies/directives.tsv");

/// Sends a command and returns the lines of its reply, without the lengths of arrays and strings.
fn ask(lab: &mut ReplyHarness, words: &[&str]) -> Vec<String> {
    lab.send(client(1), args(words));
    let reply = String::from_utf8(lab.replies.pop().unwrap().1.unwrap()).unwrap();
    let is_length = |line: &&str| {
        line.strip_prefix(['*', '$']).is_some_and(|number| number.parse::<u32>().is_ok())
    };
    reply.lines().filter(|line| !is_length(line)).map(str::to_owned).collect()
}

/// Returns a node of each recorded version, with the fields of its directives.
fn recorded() -> impl Iterator<Item = (ReplyHarness, Vec<Vec<&'static str>>)> {
    ["6.2.3", "redis-7.0", "redis-8.2", "redis-8.10", "valkey-8.1", "valkey-9.1"].into_iter().map(
        |version| {
            let rows = DIRECTIVES.lines().map(|line| line.split('\t').collect::<Vec<_>>());
            let rows: Vec<_> =
                rows.filter(|row| row[1].split(' ').any(|it| it == version)).collect();
            assert!(rows.len() > 140, "{version}");
            let mut lab = ReplyHarness::new(Mode::Cluster, Version::named(version).unwrap());
            ask(&mut lab, &["CONFIG", "SET", "cluster-node-timeout", "15000"]);
            (lab, rows)
        },
    )
}

#[test]
#[ignore = "slow"]
fn config_get_has_the_real_names_and_defaults() {
    let mut wrong = Vec::new();
    for (mut lab, rows) in recorded() {
        let version = lab.node.config.version;
        let mut listed: Vec<String> =
            ask(&mut lab, &["CONFIG", "GET", "*"]).into_iter().step_by(2).collect();
        for row in rows {
            let at = listed.iter().position(|name| name == row[0]);
            let reply = ask(&mut lab, &["CONFIG", "GET", row[0]]);
            let is_right = reply.len() == 2 && row.get(3).is_none_or(|value| reply[1] == *value);
            if !is_right || at.map(|at| listed.remove(at)).is_some() != (row[2] == "listed") {
                wrong.push(format!("{version}: {reply:?} instead of {:?}", row.get(..4)));
            }
        }
        wrong.extend(listed.iter().map(|name| format!("{version} has no {name}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[ignore = "slow"]
fn config_set_replies_like_the_real_server_or_is_not_modelled() {
    let mut wrong = Vec::new();
    for (mut lab, rows) in recorded() {
        let version = lab.node.config.version;
        for row in rows.iter().filter(|row| row.len() > 3) {
            let (name, default) = (row[0], row[3]);
            for (value, real) in [default, "x y!", "-99999999999"].into_iter().zip(&row[4..]) {
                let reply = ask(&mut lab, &["CONFIG", "SET", name, value]).remove(0);
                if reply == "+OK" && value != default {
                    ask(&mut lab, &["CONFIG", "SET", name, default]);
                }
                let reason = reply.split_once(" - ").map_or(&*reply, |(_, reason)| reason);
                // Only Redis 8.2 has a separate error for a negative unsigned number.
                let is_right = reason == *real
                    || value != default && reply.ends_with("is not modelled here")
                    || real.ends_with("greater or equal to 0") && reason.contains("between");
                if !is_right {
                    wrong.push(format!("{version} {name} {value}: {reason} instead of {real}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_setting_without_effect_is_refused_and_changes_nothing() {
    let mut lab = ReplyHarness::new(Mode::Cluster, Version::named("valkey-9.1").unwrap());
    let before = ask(&mut lab, &["CONFIG", "GET", "*"]);
    for (settings, name) in [
        ("tcp-keepalive 60", "tcp-keepalive"),
        ("maxmemory-clients 10%", "maxmemory-clients"),
        ("tls-port 7100", "tls-port"),
        ("port 7100", "port"),
        ("bind 127.0.0.1", "bind"),
        ("loglevel nothing", "loglevel"),
        ("cluster-announce-ip db.example", "cluster-announce-ip"),
        ("lua-time-limit 7 latency-monitor-threshold 1", "latency-monitor-threshold"),
        ("maxmemory 1gb maxmemory-policy allkeys-lru", "maxmemory with eviction"),
    ] {
        let command = format!("CONFIG SET hz 20 {settings}");
        let reply = ask(&mut lab, &command.split(' ').collect::<Vec<_>>());
        assert_eq!(reply, [format!("-ERR 'config set {name}' is not modelled here")]);
        assert_eq!(ask(&mut lab, &["CONFIG", "GET", "*"]), before, "{settings}");
    }
    assert_eq!(ask(&mut lab, &["CONFIG", "SET", "tcp-keepalive", "0"]), ["+OK"]);
    assert_eq!(ask(&mut lab, &["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]), ["+OK"]);
    assert!(ask(&mut lab, &["CONFIG", "SET", "maxmemory", "1gb"])[0].contains("not modelled"));
}

fn used_memory(lab: &mut ReplyHarness) -> u64 {
    let info = ask(lab, &["INFO", "memory"]);
    info.iter().find_map(|line| line.strip_prefix("used_memory:")).unwrap().parse().unwrap()
}

#[test]
fn writes_fail_once_the_data_has_grown_past_maxmemory() {
    let value = "v".repeat(1_000);
    for command in
        ["SET k{n} {v}", "RPUSH k {v}", "HSET k {n} {v}", "ZADD k 1 {n}{v}", "XADD k * f {v}"]
    {
        let mut lab = ReplyHarness::new(Mode::Standalone, Version::default());
        ask(&mut lab, &["SET", "old", &value.repeat(20)]);
        let limit = used_memory(&mut lab) + 200_000;
        ask(&mut lab, &["CONFIG", "SET", "maxmemory", &limit.to_string()]);
        let is_rejected = |lab: &mut ReplyHarness, n: usize| {
            let command = command.replace("{n}", &n.to_string()).replace("{v}", &value);
            ask(lab, &command.split(' ').collect::<Vec<_>>())[0].starts_with("-OOM")
        };
        let written = (0..300).find(|n| is_rejected(&mut lab, *n)).unwrap();
        assert!((170..=200).contains(&written), "{command}: {written}");
        assert!((limit..limit + 1_200).contains(&used_memory(&mut lab)), "{command}");
        ask(&mut lab, &["PEXPIRE", "old", "50"]);
        assert!(is_rejected(&mut lab, 300), "{command}");
        lab.wait(300);
        assert!(!is_rejected(&mut lab, 300), "{command}: the expired key frees memory");
    }
}

//! Compares redis-cli without `--cluster`: single commands, and commands piped to stdin.

use sim_engine::redis_cli::ShellEnvironment;

use super::{Comparison, assert_same, three_masters};
use crate::support::real::Binaries;
use crate::support::tcp_host::run_ours;

#[test]
#[ignore = "wall clock"]
fn one_command_prints_the_same_18() {
    let binaries = Binaries::find();
    let servers = three_masters(&binaries, 1);
    let comparison = Comparison { binaries: &binaries };
    let (first, fresh) = (servers.port(0).to_string(), servers.port(3).to_string());
    for words in [
        &["-c", "-p", &first, "set", "foo", "b\"a\\r\u{1}\u{e9}\n"][..],
        &["-c", "-p", &first, "get", "foo"],
        &["-c", "--no-raw", "-p", &first, "get", "foo"],
        &["-c", "--csv", "-p", &first, "get", "foo"],
        &["-c", "--csv", "-p", &first, "cluster", "slots"],
        &["-c", "--no-raw", "-p", &first, "cluster", "slots"],
        &["-c", "-p", &first, "cluster", "slots", "-d", "x"],
        &["-d", ";", "-D", "!", "-c", "-p", &first, "cluster", "slots"],
        &["-c", "-p", &first, "cluster", "keyslot", "foo"],
        &["--no-raw", "-p", &first, "cluster", "myid"],
        &["--no-raw", "-c", "-p", &first, "get", "nosuch"],
        &["-c", "-p", &first, "get", "nosuch"],
        &["-r", "3", "-c", "-p", &first, "set", "foo", "1"],
        &["-p", &first, "get", "foo"],
        &["-e", "-p", &first, "get", "foo"],
        &["--no-raw", "-p", &first, "mget", "foo", "bar"],
        &["-p", &fresh, "set", "foo", "1"],
        &["-p", "1", "set", "foo", "1"],
        &["-a", "x", "-p", "1", "set", "foo", "1"],
        &["-u", &format!("redis://127.0.0.1:{first}"), "ping"],
        &["-p", &first, "nosuch", "command"],
        &["--nosuch"],
        &["-n"],
        &["--quoted-input", "-p", &first, "echo", "\"a\\x41\""],
        &["--quoted-input", "-p", &first, "echo", "\"a"],
    ] {
        comparison.same(words);
    }
}

#[test]
#[ignore = "wall clock"]
fn lines_from_a_pipe_print_the_same_18() {
    let binaries = Binaries::find();
    let servers = three_masters(&binaries, 0);
    let (first, second) = (servers.port(0).to_string(), servers.port(1).to_string());
    let lines = [
        "set foo 1",
        "get foo",
        "3 incr cnt",
        "0 ping",
        "  ",
        "echo \"unbalanced",
        "echo 'it\\'s' ",
        "multi",
        "set foo 2",
        "set bar 2",
        "exec",
        "multi",
        "discard",
        ":set hints",
        ":set nosuch",
        ":nosuch",
        "restart",
        "help nosuchcommand",
        "cluster keyslot foo",
        "select 0",
        &format!("connect 127.0.0.1 {second}"),
        "get foo",
        "connect 127.0.0.1 1",
        "get foo",
        "quit",
        "never reached",
    ];
    for format in [&[][..], &["--no-raw"], &["--csv"]] {
        let words = [&["-c", "-p", &first], format].concat();
        let forget = || {
            for number in 0..3 {
                servers.call_ok(number, "FLUSHALL");
            }
        };
        forget();
        let real = binaries.feed_cli(&words, &lines);
        forget();
        let ours = run_ours(&words, &ShellEnvironment::default(), &lines);
        assert_same(&words, &ours, &real);
    }
}

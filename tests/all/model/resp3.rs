//! RESP3 types and out-of-band messages, as `sim serve` and redis-cli deliver them.
//!
//! The `replies` module checks each command's reply type against recordings.

#[cfg(unix)]
use std::{io::Write as _, net::Shutdown};

#[cfg(unix)]
use sim_core::Reply;

use crate::common;
#[cfg(unix)]
use crate::support::served::{Client, serve};

/// Reads until the received text ends with `end`, and returns it.
#[cfg(unix)]
#[track_caller]
fn read_until(client: &mut Client, end: &str) -> String {
    let (mut text, mut buffer) = (String::new(), [0; 4096]);
    while !text.ends_with(end) {
        let count = client.read(&mut buffer).unwrap_or_else(|error| panic!("{error}: {text:?}"));
        assert!(count > 0, "closed after {text:?}");
        text += std::str::from_utf8(&buffer[..count]).unwrap();
    }
    text
}

#[cfg(unix)]
#[test]
fn slot_migration_pushes_sunsubscribe() {
    let served = serve(&["--as", "redis-8.10"]);
    let mut subscriber = Client::connect(served.port + 2);
    subscriber.stream.write_all(b"HELLO 3\r\nSSUBSCRIBE a\r\n").unwrap();
    read_until(&mut subscriber, ">3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n");
    let mut nodes = [1, 2].map(|node| Client::connect(served.port + node));
    let [target, source] = nodes.each_mut().map(|node| node.call(&["CLUSTER", "MYID"]));
    let set_slot = |node: &mut Client, state, id: &Reply| {
        let reply = node.call(&["CLUSTER", "SETSLOT", "15495", state, id.text().unwrap()]);
        assert_eq!(reply, Reply::ok());
    };
    set_slot(&mut nodes[0], "IMPORTING", &source);
    for node in &mut nodes {
        set_slot(node, "NODE", &target);
    }
    let push = read_until(&mut subscriber, ":0\r\n");
    assert_eq!(push, ">3\r\n$12\r\nsunsubscribe\r\n$1\r\na\r\n:0\r\n");
}

/// The server keeps a half-closed connection open while its commands are being answered. Extra push
/// frames must not make it close early.
#[cfg(unix)]
#[test]
fn pushes_do_not_count_as_replies() {
    let served = serve(&["--as", "redis-8.10"]);
    let mut client = Client::connect(served.port);
    let commands = "SUBSCRIBE a b\r\nUNSUBSCRIBE\r\nHELLO 3\r\nSSUBSCRIBE a b c\r\nSET b invalidate\r\n\
                    LPOP {b}list\r\nMGET b {b}missing\r\n";
    client.stream.write_all(commands.as_bytes()).unwrap();
    client.stream.shutdown(Shutdown::Write).unwrap();
    read_until(&mut client, "+OK\r\n_\r\n*2\r\n$10\r\ninvalidate\r\n_\r\n");
    assert!(client.is_closed());
}

#[cfg(unix)]
#[test]
fn the_control_port_answers_hello_3_with_a_map() {
    let mut served = serve(&[]);
    served.control.send(&["HELLO", "3"]);
    assert!(read_until(&mut served.control, "*0\r\n").starts_with("%7\r\n"));
}

#[test]
fn redis_cli_prints_the_type_that_the_command_returned() {
    let text = r#"
        cluster = { masters = 1, formed = true, version = "redis-8.10" }
        script.steps = [
          "redis-cli -p 7000 hset b tracking-redir-broken x",
          "redis-cli --json -p 7000 hgetall b",
          "expect output contains '{\"tracking-redir-broken\":\"x\"}'",
          "redis-cli --json -p 7000 eval 'return {map={a={double=1.5}}}' 0",
          "expect output contains '{\"a\":1.5}'",
          "redis-cli --json -p 7000 debug protocol push",
          "expect output contains 'Some real reply'",
        ]"#;
    let plan = sim_scenario::load("inline", text.as_bytes(), &[])
        .unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let (output, summary) = common::try_run(&plan);
    assert_eq!(summary.failure, None, "{output}");
}

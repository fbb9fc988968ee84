//! Tests of the allow-list for commands, configuration files and redis-cli.

use super::*;
use sim_node::clients::command;
use sim_node::config;

fn allowlist() -> Allowlist {
    Allowlist::loopback([7000, 7001])
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

/// Asserts that each input is refused with the expected `subject`. An empty subject means that the
/// input must be allowed.
#[track_caller]
fn assert_verdicts(check: impl Fn(&str) -> Result<(), NotAllowed>, cases: &[(&str, &str)]) {
    for (input, subject) in cases {
        let refused = check(input).err().map(|refusal| refusal.subject).unwrap_or_default();
        assert_eq!(refused, *subject, "{input}");
    }
}

#[test]
fn commands_are_checked_with_their_subcommands_and_arguments() {
    assert_verdicts(
        |line| allowlist().check_command(&words(line)),
        &[
            ("SeT dir /x", ""),
            ("shutdown nosave", ""),
            ("debug sleep 1", ""),
            ("config set hz 20 dbfilename a.rdb", ""),
            ("config set hz 20 DIR /x", "the directive `dir`"),
            ("config set dbfilename redis.conf", "this value of `dbfilename`"),
            ("config set dbfilename ../a.rdb", "this value of `dbfilename`"),
            ("config set slave-announce-ip 127.0.0.2", "this value of `slave-announce-ip`"),
            ("config set masterauth a\nb", "a control character in the directive `masterauth`"),
            ("config set\0x dir /x", "`CONFIG SET\0X`"),
            ("acl save", "`ACL SAVE`"),
            ("module load a.so", "`MODULE LOAD`"),
            ("debug error MOVED", "`DEBUG ERROR`"),
            ("eval return 0", "`EVAL`"),
            ("function load code", "`FUNCTION LOAD`"),
            ("function restore 0123456789", ""),
            ("function restore code0123456789", "`FUNCTION RESTORE`"),
            ("replconf listening-port 1", "`REPLCONF`"),
            ("newcommand", "`NEWCOMMAND`"),
            ("replicaof NO ONE", ""),
            ("slaveof localhost 7001", ""),
            ("slaveof localhost 7002", "the address `localhost:7002`"),
            ("migrate 127.0.0.2 7001 k 0 1", "the address `127.0.0.2:7001`"),
            ("failover timeout 5 TO 127.0.0.1 7002", "the address `127.0.0.1:7002`"),
            ("cluster meet 127.0.0.1 7001 17001", ""),
            ("cluster meet 127.0.0.1 7001 7002", "the address `127.0.0.1:7001@7002`"),
        ],
    );
}

#[test]
fn config_lines_are_parsed_like_the_server() {
    assert_verdicts(
        |line| allowlist().check_config_line(line),
        &[
            ("save \"\"", ""),
            ("appenddirname aof-7000", ""),
            ("appenddirname ..", "this value of `appenddirname`"),
            ("\"\\x64ir\" /x", "the directive `dir`"),
            ("include other.conf", "the directive `include`"),
            ("enable-protected-configs no", ""),
            ("Enable-Protected-Configs local", "this value of `enable-protected-configs`"),
            ("requirepass a\rdir /x", "a control character in the directive `requirepass`"),
            ("requirepass \"a\\nb\"", "a control character in the directive `requirepass`"),
            ("requirepass \"a", "an unbalanced quote in the directive `requirepass`"),
        ],
    );
}

#[test]
fn nodes_conf_rejects_foreign_addresses() {
    assert_verdicts(
        |line| allowlist().check_nodes_conf_line(line),
        &[
            ("vars currentEpoch 0", ""),
            ("id :6379@16379 myself,master", ""),
            ("id :0@0 master,noaddr", ""),
            ("id 127.0.0.1:7001@17001,,tls-port=0,shard-id=1 master", ""),
            ("id :7001@17001 master", "the address `:7001@17001`"),
            ("id 127.0.0.1:7002@17002 master", "the address `127.0.0.1:7002@17002`"),
            ("id 127.0.0.1:7001@7002 master", "the address `127.0.0.1:7001@7002`"),
            ("id 127.0.0.1:7001@17001,,tcp-port=1 master", "the field `tcp-port` of nodes.conf"),
        ],
    );
}

#[test]
fn arguments_of_redis_cli_are_checked() {
    assert_verdicts(
        |line| allowlist().check_cli_arguments(&words(line)).map(drop),
        &[
            ("--version", ""),
            ("-c -p 7000 set --rdb -s", ""),
            ("-p 7000 -x set k", ""),
            ("-p 7000 -x config set hz", "`-x` with this command"),
            ("-p 7000 -a get acl save", "`ACL SAVE`"),
            ("ping", "the address `127.0.0.1:6379`"),
            ("-p 7000 -p 7002 ping", "the address `127.0.0.1:7002`"),
            ("-h 127.0.0.2 -p 7000 ping", "the address `127.0.0.2:7000`"),
            ("-p 7000 --rdb out", "`redis-cli --rdb`"),
            ("-p 7000 --eval a.lua", "`redis-cli --eval`"),
            ("-p 7000 --pipe", "`redis-cli --pipe`"),
            ("-p 7000 --quoted-input get k", "`redis-cli --quoted-input`"),
            ("--cluster help", ""),
            ("--cluster create --cluster-yes 127.0.0.1:7000 127.0.0.1:7001", ""),
            ("--cluster rebalance 127.0.0.1:7000 --cluster-weight a=1 b=2 --cluster-yes", ""),
            ("--cluster del-node 127.0.0.1:7000 id", ""),
            ("--cluster add-node 127.0.0.1:7000 127.0.0.1:7002", "the address `127.0.0.1:7002`"),
            ("--cluster check 127.0.0.1 7002", "the address `127.0.0.1`"),
            ("--cluster backup 127.0.0.1:7000 .", "`redis-cli --cluster backup`"),
            ("--cluster call 127.0.0.1:7000 config set dir .", "the directive `dir`"),
            ("--cluster call 127.0.0.1:7000 config -c set dir .", "the argument `set`"),
            ("-x --cluster call 127.0.0.1:7000", "`-x` with this command"),
            ("--cluster import 127.0.0.1:7000 --cluster-from 127.0.0.1:7001", ""),
            (
                "--cluster import 127.0.0.1:7000 --cluster-from 127.0.0.1:7002",
                "the address `127.0.0.1:7002`",
            ),
        ],
    );
}

#[test]
fn typed_lines_are_checked() {
    let truncated = format!("{}cluster meet 127.0.0.1 7001", " ".repeat(4_070));
    assert_verdicts(
        |line| allowlist().check_cli_input(CliInput::Commands, line),
        &[
            ("", ""),
            ("3 incr n", ""),
            ("exit", ""),
            ("connect 127.0.0.1 7001", ""),
            ("connect 127.0.0.1 7002", "the address `127.0.0.1:7002`"),
            ("+2 'config' \"\\x73et\" dir .", "the directive `dir`"),
            ("2x acl save", "`2X`"),
            (":set hints", "`:SET`"),
            ("get k\u{15}acl save", "a control character in a typed line"),
            (&truncated, "a typed line of more than 4000 bytes"),
        ],
    );
    assert_eq!(allowlist().check_cli_input(CliInput::Data, "yes"), Ok(()));
}

/// Fails when a command or directive is added to the model but not to the allow-list.
#[test]
fn allowlist_covers_the_modelled_commands_and_directives() {
    let is_refused = |name: &&str| allowlist().check_command(&[name]).is_err();
    let refused: Vec<&str> = command::names().filter(is_refused).collect();
    let expected = "eval evalsha host: pfdebug pfselftest post psync replconf sync";
    assert_eq!(refused.join(" "), expected);
    for directive in config::directives() {
        let default = config::Config::default().get(directive.name).unwrap_or_default();
        for name in directive.names() {
            let line = format!("{name} \"{default}\"");
            assert!(
                is_host_specific_directive(&line) || allowlist().check_config_line(&line).is_ok(),
                "{line}"
            );
        }
    }
}

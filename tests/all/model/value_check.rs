//! `redis-cli --cluster` compares a key that two nodes have with DEBUG, which may be disabled. The
//! expected output is that of Redis 7.0.15, 7.4.7 and 8.10.2, and of Valkey 8.1.8 and 9.1.0.

use crate::support::project::{Finished, Project};
use crate::support::size::sample;

const REFUSAL: &str = "ERR DEBUG command not allowed. If the enable-debug-command option is set \
    to \"local\", you can run it from a local connection, otherwise you need to set this option in \
    the configuration file, and then restart the server.\n";
const VALKEY_ADVICE: &str = "DEBUG command is not allowed.\n\
    You can turn on the enable-debug-command option.\n\
    Or you can relaunch the command with --cluster-replace option to force key overriding.\n";

/// Runs `fix` with a key on both nodes, and expects redis-cli to exit with `code`.
fn fix(version: &str, settings: &str, code: u8) -> Finished {
    let text = format!(
        "cluster = {{ masters = 3, formed = true, version = '{version}' }}
        {settings}
        script.steps = [
            'set b one',
            'on 7001 cluster setslot 3300 importing {{7000.id}}',
            'on 7000 cluster setslot 3300 migrating {{7001.id}}',
            'redis-cli -p 7001', '> asking', '> set b one',
            'redis-cli --cluster fix 127.0.0.1:7000',
        ]"
    );
    let project = Project::with(&[("a.toml", &text)]);
    let records = project.sim("run a.toml --format json").stdout;
    let last_exit = records.lines().rfind(|line| line.contains(r#""type":"exited""#)).unwrap();
    assert!(last_exit.contains(&format!(r#""code":{code}"#)), "{version}: {last_exit}");
    project.sim("run a.toml")
}

#[test]
fn fix_prints_the_refusals_and_fails() {
    for (version, advice) in
        sample(1, [("redis-7.0", ""), ("redis-8.10", ""), ("valkey-9.1", VALKEY_ADVICE)])
    {
        let expected = format!(
            "*** Target key exists\n*** Checking key values on both nodes...\n\
             Node 127.0.0.1:7001 replied with error:\n{REFUSAL}\
             Node 127.0.0.1:7000 replied with error:\n{REFUSAL}\
             *** Value check failed!\n{advice}\n>>> Check slots coverage...\n"
        );
        let output = fix(version, "", 1).stdout;
        assert!(output.contains(&expected), "{version}: {output}");
    }
}

#[test]
fn the_check_works_where_debug_is_enabled() {
    for value in sample(1, ["yes", "local"]) {
        let setting = format!("config.enable-debug-command = '{value}'");
        fix("redis-7.4", &setting, 0).assert(0, &["Replacing target keys"]);
    }

    let only_on_7000 =
        "node = [{ port = 7000, member = true, config.enable-debug-command = 'yes' }]";
    fix("redis-7.4", only_on_7000, 1)
        .assert(0, &["7001 replied with error"])
        .assert_lacks("7000 replied with error");
}

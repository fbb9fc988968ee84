use std::cell::Cell;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;

use super::*;
use crate::imports::Files;

const HEADER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n";

fn hide(text: &str, overrides: &[&str], conf: &str) -> (String, Vec<String>) {
    let files: Files<'_> = &|_| Ok(conf.into());
    let overrides = Vec::from_iter(overrides.iter().map(|pair| (*pair).to_owned()));
    let hidden = hide_passwords("a.toml", text.as_bytes(), &overrides, &files).unwrap();
    (String::from_utf8(hidden.text).unwrap(), hidden.overrides)
}

/// Checks a text in which `«…»` marks the password, in every way to write a script.
#[track_caller]
fn assert_steps(marked: &str) {
    let written = marked.replace(['«', '»'], "");
    let pieces = marked.split(['«', '»']).enumerate();
    let expected = String::from_iter(pieces.map(|(index, it)| [it, "hidden-1"][index % 2]));

    let as_lines = |steps: &str| format!("{HEADER}script.steps = '''\n{steps}\n'''\n");
    let as_array = |steps: &str| {
        let entries = steps.lines().map(|line| serde_json::Value::from(line).to_string());
        format!("{HEADER}script.steps = [{}]\n", Vec::from_iter(entries).join(", "))
    };
    assert_eq!(hide(&as_lines(&written), &[], "").0, as_lines(&expected));
    assert_eq!(hide(&as_array(&written), &[], "").0, as_array(&expected));
    assert_eq!(hide(&written, &[], "").0, expected);
}

#[test]
fn replaces_the_passwords_of_commands() {
    assert_steps("on 7001 auth «7001»");
    assert_steps("on 7000 AUTH test «test»");
    assert_steps("on 7000 hello 3 setname auth auth default «auth»");
    assert_steps("on all config set maxmemory 0 masterauth «master» requirepass «master»");
    assert_steps("on 7000 acl setuser default on >«on»");
    assert_steps("on 7000 migrate 127.0.0.1 7001 \"\" 0 5000 auth2 default «k» keys auth k");
    assert_steps("on 7000 auth \"«two words»\"");
    assert_steps("on 7000 auth “«two words»”");
    assert_steps("on 7000 auth “«two\u{a0}words»”");
    assert_steps("on 7000 auth “«word»”");
    assert_steps("redis-cli –p 7000 —pass ‘«it’s»’ ping");
    assert_steps("redis-cli -p 7000 -a «—a–b» ping");
    assert_steps("on 7000 config set tls-key-file-pass «set»");
    assert_steps("kill 7001, on 7000 auth «7001», restart 7001");
    assert_steps("after 1s on 7000 auth «1s»");
}

#[test]
fn replaces_the_passwords_of_config_edits() {
    assert_steps("configure all requirepass «all»");
    assert_steps("configure 7000 7001 MasterAuth \"«two words»\"");
    assert_steps("configure 7000 masterauth «7000», restart 7000");
    assert_steps("kill 7000, configure 7000 requirepass «user», start 7000");
    assert_steps("at +1s configure all requirepass «requirepass»");
}

#[test]
fn replaces_the_passwords_of_redis_cli() {
    assert_steps("export REDISCLI_AUTH=«test»\nset test test");
    assert_steps("redis-cli -p 7001 -a «7001» get 7001");
    assert_steps("$ redis-cli --user default --pass '«a b»' auth '«a b»'");
    assert_steps("redis-cli -u redis://default:«a%40b»@127.0.0.1:7000 auth «a@b»");
    assert_steps("REDISCLI_AUTH=«ping» redis-cli -p 7000 ping");
    assert_steps("docker exec 7000 sh -c 'redis-cli -a «ping» ping'");
    assert_steps("redis-cli --cluster call 127.0.0.1:7000 config set requirepass «call»");
    assert_steps("redis-cli -p 7000\n127.0.0.1:7000> auth «get»\n127.0.0.1:7000> get get");
}

#[test]
fn replaces_an_expected_password_only_where_the_reply_can_have_one() {
    assert_steps("expect on 7000 auth «OK» = OK");
    assert_steps("on 7000 auth «test»\nexpect on 7000 config get requirepass contains «test»");
    assert_steps("on 7000 auth «test»\nexpect on 7000 get test contains test");
    assert_steps("on 7000 auth «test»\non 7000 config get *pass\nexpect output contains «test»");
    assert_steps("on 7000 auth «test»\nget test\nexpect output contains test");
}

#[test]
fn leaves_other_text_alone() {
    assert_steps("set auth secret\non 7000 get requirepass\non 7000 config set requirepass \"\"");
}

#[test]
fn different_passwords_stay_different() {
    let scenario = |[first, second, third]: [&str; 3]| {
        format!(
            "redis-conf = 'redis.conf'\n{HEADER}config.masterauth = \"{second}\"\n\
             script.steps = ['on 7000 auth {third}', 'on 7000 auth {first}']\n"
        )
    };
    let overrides = ["config.masteruser=two", "config.requirepass=two"];
    let hidden = hide(&scenario(["one", "two", "three"]), &overrides, "requirepass one\n");
    assert_eq!(hidden.0, scenario(["hidden-1", "hidden-2", "hidden-3"]));
    assert_eq!(hidden.1, ["config.masteruser=two", "config.requirepass=\"hidden-2\""]);
}

#[test]
fn a_second_replacement_changes_nothing() {
    let text = format!("{HEADER}script.steps = ['on 7000 auth one', 'on 7000 auth hidden-1']\n");
    let (once, _) = hide(&text, &[], "");
    assert_eq!(once, text.replace("one", "hidden-2"));
    assert_eq!(hide(&once, &[], "").0, once);
    assert!(spells_out_password(text.as_bytes()) && !spells_out_password(once.as_bytes()));
}

#[test]
fn a_shared_text_has_comments_only_if_it_had_no_password() {
    let scenario = |password: &str, comment: &str| {
        format!(
            "# Recorded with model revision 9\n{comment}\n{HEADER}config.masterauth = \"{password}\" {comment}\n\
             script.steps = ['# a note']\n"
        )
    };
    assert_eq!(for_sharing(&scenario("secret", "# secret")).unwrap(), scenario("hidden-1", ""));

    let harmless = scenario("", "# no secret");
    assert_eq!(for_sharing(&harmless).unwrap(), harmless);
}

#[test]
fn the_hash_of_a_password_becomes_that_of_its_stand_in() {
    let conf = |password: &str| {
        let hash = sim_node::clients::command::password_hash(password.as_bytes());
        format!("user default on #{hash} ~* &* +@all\nrequirepass \"{password}\"\n")
    };
    let inline = |password| format!("redis-conf = '''\n{}'''\n{HEADER}", conf(password));
    assert_eq!(hide(&inline("secret"), &[], "").0, inline("hidden-1"));
}

#[test]
fn a_password_with_a_placeholder_stays_different_for_each_node() {
    let steps = |prefix| {
        format!("on all config set requirepass {prefix}-{{port}}\non 7001 auth {prefix}-7001")
    };
    assert_eq!(hide(&steps("node"), &[], "").0, steps("hidden-1"));
}

const OPENINGS: &str = "on 7000|redis-cli -p 7000|$ redis-cli –p 7000|expect on all|send via 7000|export|\
    wait until on 7000|docker exec 7000 redis-cli|kill 7001, on 7000|127.0.0.1:7000>|after 1s|";
const COMMANDS: &str = "auth|hello 3 auth default|config set requirepass|acl setuser a|echo|";
const WORDS: &str = "auth|AUTH|hello 3 auth default|config set requirepass|config get *|acl setuser a|-a|\
    —pass|-u|-x|--askpass|--cluster call|REDISCLI_AUTH=é|redis://é:é%@é|>é|é|“é é”|‘é’|\"\\xc3\\n\"|'|\\|\
    é\u{a0}é|on 7000|is|=|contains|within 1s|for|{port}|,|#|7000|ping|master|ok";

#[test]
fn replacement_never_panics_and_keeps_a_scenario_valid() {
    let words = prop::collection::vec(select(Vec::from_iter(WORDS.split('|'))), 1..5);
    let command = select(Vec::from_iter(COMMANDS.split('|')));
    let steps = (select(Vec::from_iter(OPENINGS.split('|'))), command, words);
    let valid_count = Cell::new(0);
    let mut runner = TestRunner::deterministic();
    let result = runner.run(&steps, |(opening, command, words)| {
        let step = serde_json::Value::from(format!("{opening} {command} {}", words.join(" ")));
        let text = format!("{HEADER}script.steps = [{step}]\n");
        let hidden = without_passwords(&text);
        if crate::load("a.toml", text.as_bytes(), &[]).is_ok() {
            valid_count.set(valid_count.get() + 1);
            let loaded = hidden.and_then(|hidden| crate::load("a.toml", hidden.as_bytes(), &[]));
            prop_assert!(loaded.is_ok(), "{step}: {}", loaded.unwrap_err());
        }
        Ok(())
    });
    result.unwrap();
    assert!(
        valid_count.get() >= runner.config().cases / 4,
        "only {} steps are valid",
        valid_count.get()
    );
}

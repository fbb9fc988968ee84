//! Tests that the passwords of a redis.conf take effect, and reach nothing that is shared.

use crate::support::project::Project;

const CONF: &str = "requirepass hunter2\nprimaryauth \"hunter2\"\n";
const SCENARIO: &str = r#"redis-conf = "redis.conf"
cluster = { masters = 3, replicas-per-master = 1, formed = true }
workload = [{ name = "shop", started = true }]
script.steps = """
expect on 7000 ping contains NOAUTH
export REDISCLI_AUTH=hunter2
expect on 7000 ping = PONG
redis-cli -p 7000 -a hunter2 config get requirepass
redis-cli -p 7003 -a hunter2 config set masterauth hunter2
cat 7000/redis.conf
wait 200ms
expect on 7003 info replication contains master_link_status:up
expect workload shop acknowledged > 5
"""
"#;

#[test]
fn clients_replicas_and_workloads_need_the_imported_password() {
    let project = Project::with(&[("a.toml", SCENARIO), ("redis.conf", CONF)]);
    project.sim("run a.toml").assert(0, &[]).assert_lacks("not modelled");

    project.write("redis.conf", "requirepass hunter2\nmasterauth hunter3\n");
    let finished = project.sim("check a.toml");
    finished.assert(0, &["cannot authenticate with its master", "redis.conf:2:1"]);
    finished.assert_lacks("hunter");
}

#[test]
fn a_page_has_stand_ins() {
    let project = Project::with(&[("a.toml", SCENARIO), ("redis.conf", CONF)]);
    project.sim("page a.toml -o a.html").assert(0, &[]);
    let page = project.read("a.html");
    assert!(page.contains("hidden-1") && !page.contains("hunter2"));
}

#[test]
fn the_text_of_a_link_has_stand_ins_and_the_same_result() {
    let files: sim_scenario::Files<'_> = &|_| Ok(CONF.into());
    let file = sim_scenario::parse("a.toml", SCENARIO.as_bytes(), &[]).unwrap();
    let text = sim_fuzz::embed_files(file, &files).unwrap().to_toml().unwrap();
    assert!(!text.contains("hunter2"), "{text}");
    Project::with(&[("a.toml", &text)]).sim("run a.toml").assert(0, &["requirepass"]);
}

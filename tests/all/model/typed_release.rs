//! Nodes run the series that a scenario names, or the scenario gets a note.

use sim_core::Version;
use sim_scenario::listing::Origin;
use sim_scenario::plan::Plan;

use crate::support::project::Project;
use crate::support::size::sample;

const RESHARD: &str = "redis-cli --cluster rebalance 127.0.0.1:7000";
const BUS_WAIVER: &str = "config.cluster-bus-port-protected-mode = false";

fn text(version: &str, step: &str, tables: &str) -> String {
    format!(
        "cluster = {{ masters = 3, formed = true, version = '{version}' }}
         script.steps = ['{step}']
         {tables}"
    )
}

fn plan(version: &str, step: &str, tables: &str) -> Plan {
    sim_scenario::load("a.toml", text(version, step, tables).as_bytes(), &[]).unwrap()
}

fn notes(version: &str, step: &str, tables: &str) -> Vec<String> {
    plan(version, step, tables).approximations
}

#[test]
fn a_node_reports_the_series_that_was_typed() {
    for (name, version) in sample(1, Version::INTERMEDIATE) {
        let project = Project::with(&[("a.toml", &text(name, "info server", ""))]);
        let run = project.sim("run a.toml");
        let field = format!("{}_version:{version}", version.product().to_lowercase());
        run.assert(0, &[&field]);
        assert_eq!(Origin::of(&field).unwrap().version(), name);
        assert_eq!(run.stderr.is_empty(), name != "redis-8.4", "{}", run.stderr);
    }
}

#[test]
fn upgrading_mixing_or_resharding_an_approximated_series_gives_a_note() {
    let member =
        |version| format!("node = [{{ port = 7001, member = true, version = '{version}' }}]");
    let setslot = "on 7000 cluster setslot 0 stable";
    for (version, step, tables, operation, series) in [
        ("8.4", "upgrade 7000 to 8.6", "", "an upgrade", "Redis 8.4"),
        ("8.2", "upgrade 7000 to 8.4.1", "", "an upgrade", "Redis 8.4"),
        ("8.12", "upgrade 7000 to 8.14", "", "an upgrade", "Redis 8.14"),
        ("6.0", "upgrade 7000 to 6.2", "", "an upgrade", "Redis 6.0"),
        ("8.4", "ping", &member("8.6"), "a mixed cluster", "Redis 8.4"),
        ("9.2", "ping", &member("9.3"), "a mixed cluster", "Valkey 9.3"),
        ("8.4", RESHARD, "", "a slot migration", "Redis 8.4"),
        ("8.4", setslot, "", "a slot migration", "Redis 8.4"),
    ] {
        let expected = format!("{operation} may have the opposite result on real {series} servers");
        let [note] = notes(version, step, tables).try_into().unwrap();
        assert!(note.starts_with(&expected), "{note}");
    }

    for (version, step, tables) in [
        ("8.4", "kill 7000", ""),
        ("8.4", "ping", &*member("8.4.1")),
        ("8.4", RESHARD, "test.unmodelled = ['version']"),
        ("8.6", RESHARD, ""),
        ("8.10", "upgrade 7000 to 8.12", ""),
        ("9.1", "upgrade 7000 to 9.2", ""),
        ("valkey-8.0.2", "upgrade 7000 to 9.0", ""),
    ] {
        assert_eq!(notes(version, step, tables), [""; 0], "{version}: {step}");
    }
}

#[test]
fn an_upgrade_to_redis_8_12_starts_only_with_tls_or_the_waiver() {
    const UPGRADE: &str = "upgrade 7000 to 8.12', 'restart 7000";
    let other_node = format!("node = [{{ port = 7001, member = true, {BUS_WAIVER} }}]");
    let conf = |line| format!(r#"redis-conf = "{line}\n""#);
    let configured = "upgrade 7000 to 8.12', 'configure 7000 cluster-bus-port-protected-mode no', \
        'restart 7000";
    for (version, step, tables, starts) in [
        ("7.4", UPGRADE, "", false),
        ("8.10", UPGRADE, "", false),
        ("8.10", UPGRADE, &other_node, false),
        ("8.10", UPGRADE, &conf("tls-cluster no"), false),
        ("8.12", "configure 7000 cluster-bus-port-protected-mode yes', 'restart 7000", "", false),
        ("8.12", "restart 7000", "", true),
        ("8.12", "on 7000 config rewrite', 'restart 7000", "", true),
        ("8.10", UPGRADE, BUS_WAIVER, true),
        ("7.4", configured, "", true),
        ("7.4", UPGRADE, &conf("tls-cluster yes"), true),
        ("8.2", UPGRADE, &conf("cluster-bus-port-protected-mode no"), true),
    ] {
        let run = Project::with(&[("a.toml", &text(version, step, tables))]).sim("run a.toml");
        let case = format!("{version}: {step} {tables}\n{}", run.stderr);
        assert_eq!(run.code == Some(0), starts, "{case}");
        assert_eq!(run.stderr.contains("tls-cluster is disabled"), !starts, "{case}");
    }
}

#[test]
fn a_listed_redis_8_12_node_has_the_waiver() {
    let scenario = "cluster.version = '8.12'
        cluster.nodes = '''
        a0a0a0a0 127.0.0.1:7000@17000 master - 0 0 1 connected 0-16383
        a1a1a1a1 127.0.0.1:7001@17001 slave a0a0a0a0 0 0 1 connected'''
        script.steps = ['restart 7000', 'config get cluster-bus-port-protected-mode']";
    Project::with(&[("a.toml", scenario)]).sim("run a.toml").assert(0, &[r#"2) "no""#]);
}

#[test]
fn a_formed_cluster_names_the_reason_why_a_node_did_not_start() {
    let scenario = text("8.12", "ping", "config.cluster-bus-port-protected-mode = true");
    let reason = ["node 7000 did not start", "tls-cluster is disabled"];
    Project::with(&[("a.toml", &scenario)]).sim("run a.toml").assert(2, &reason);
}

#[test]
fn the_error_for_a_backported_directive_names_its_patch_releases() {
    let error = |tables| {
        let text = text("8.2.10", "ping", tables);
        sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap_err().render()
    };
    assert!(error(BUS_WAIVER).contains("the backports to Redis 8.2.10"));
    assert!(error("config.backupdirname = 'b'").contains("only available in Redis 8.10"));
}

#[test]
fn the_note_about_an_approximation_changes_no_exit_code() {
    let scenario = text("6.0", RESHARD, "test.deny-warnings = true");
    let project = Project::with(&[("a.toml", &scenario)]);
    for command in ["run a.toml", "check a.toml", "test a.toml --update"] {
        project.sim(command).assert(0, &["note: a slot migration may have the opposite result"]);
    }
}

#[test]
fn an_override_that_an_intermediate_series_no_longer_needs_is_accepted() {
    let text = text("valkey-8.0", "ping", "");
    let project = Project::with(&[("a.toml", &text.replace(" }", ", rules = ['-retry-meet'] }"))]);
    project.sim("run a.toml").assert(0, &["note: `-retry-meet` has no effect"]);
}

#[test]
fn a_test_applies_to_the_series_that_it_lists() {
    for (listed, expected) in [
        ("redis-8.10", "redis-8.10"),
        ("8.6", "redis-8.6"),
        ("8", "redis-8.4 redis-8.6 redis-8.8 redis-8.10"),
        ("7", "redis-7.4"),
        ("valkey-7", "valkey-7.2"),
        ("valkey-8", "valkey-8.0 valkey-8.1"),
        ("valkey-9", "valkey-9.0 valkey-9.1"),
    ] {
        let text = format!("test.versions = ['{listed}']\nscript.steps = ['ping']");
        let test = sim_scenario::parse("a.toml", text.as_bytes(), &[]).unwrap().test.unwrap();
        let names = Version::one_per_series().map(|(name, _)| name);
        let included: Vec<_> = names.filter(|name| test.applies_to(name)).collect();
        assert_eq!(included.join(" "), expected);
    }
}

#[test]
fn the_list_of_versions_names_the_series_without_a_comparison() {
    let listed = Project::with(&[]).sim("versions").stdout;
    let names = |evidence: &str| -> Vec<&str> {
        let rows = listed.lines().filter(|line| line.contains(evidence));
        rows.filter_map(|row| row.split(' ').next()).collect()
    };
    assert_eq!(names("not compared"), ["redis-8.4"]);
    assert_eq!(names("compared with a real server").len(), 16);
}

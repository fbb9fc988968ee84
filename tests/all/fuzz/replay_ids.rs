//! Without a campaign directory, `--show` refuses the IDs of retired generators.

use crate::support::project::Project;

const RELEASE: &str = "sim 0.1.0 (commit c99497dd)";

fn scenario(setup: &str, limit_ms: u32) -> String {
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = 'redis-7.2' }}\n\
         workload = [{{ name = 'app', rate = 10, started = true }}]\nconfig.appendonly = true\n\
         script.steps = [{setup} 'expect workload app longest-outage-ms < {limit_ms}']"
    )
}

#[test]
#[ignore = "slow"]
fn an_id_that_no_generator_has_is_refused() {
    let project = Project::with(&[("a.toml", &scenario("'set foo bar',", 23_000))]);
    project.sim("fuzz a.toml --survive --show 7-0000").assert(2, &["has no finding `7-0000`"]);
    project.sim("fuzz a.toml --survive --show 9999-0000").assert(2, &["has the test cases 0 to"]);
}

#[test]
#[ignore = "slow"]
fn the_ids_of_a_procedure_from_retired_generators_are_refused() {
    let project = crate::fuzz::single_faults::project("host_maintenance");
    let show = |id| project.sim(&format!("fuzz a.toml --survive --runs 1 --show {id}"));
    for id in ["7-c929", "3", "during-191"] {
        let refusal = show(id);
        refusal.assert(2, &["cannot reproduce", "retired generators", RELEASE]);
        assert_eq!(refusal.stdout, "");
    }
    show("100003").assert(0, &["kill 7003", "start host h1"]);
}

#[test]
fn a_profile_of_a_retired_generator_opens_with_a_warning() {
    const WARNING: &str = "which is retired; searches use generator 8";

    let project = Project::with(&[]);
    let with_generator = |generator: u32, arguments: &str| {
        project.write("p.toml", &format!("generator = {generator}"));
        project.sim(&format!("fuzz --profile p.toml {arguments}"))
    };
    let current = project.sim("fuzz --show 5").stdout;
    with_generator(8, "--show 5").assert(0, &[]).assert_lacks(WARNING);
    assert_eq!(with_generator(3, "--show 5").assert(0, &[WARNING]).stdout, current);
    with_generator(1, "--show 5").assert(2, &["the profile is for generator 1, and", RELEASE]);

    with_generator(1, "--seeds 5..5 --for 1us --out hunt").assert(0, &[WARNING]);
    assert_eq!(project.sim("fuzz --out hunt --show 5").stdout, current);
}

//! The report of `sim diagnose` for each ordinary case.

use redis_cluster_sim::Cluster;

use crate::support::project::Project;
use crate::textbook::oracle::{self, Domain, Layout, Outcome};
use crate::textbook::{Case, FAULTS, VERSIONS, plan};

/// Returns the report on the survivors' listings and INFO, after checking its first words.
fn report(layout: &Layout, lost: &Domain, version: &'static str, fault: &str) -> String {
    let case = Case::new(layout, lost, version, fault);
    // The nodes of a formed cluster start with pong times from before their own start.
    let steps = ["wait 20s", &case.fault, "wait 130s"];
    let mut cluster = Cluster::from_plan(&plan(layout, version, &steps)).unwrap();
    let mut input = String::new();
    for node in layout.nodes.iter().filter(|node| case.survivors.contains(&node.port)) {
        for command in ["cluster nodes", "info"] {
            let reply = cluster.command(node.port, command.split(' ')).unwrap();
            input += &format!(
                "$ redis-cli -h 10.0.{}.{} -p {} {command}\n{}\n",
                node.zone,
                node.host,
                node.port,
                reply.text().unwrap()
            );
        }
    }

    let config = format!("min-replicas-to-write {}\n", layout.min_replicas_to_write);
    let project = Project::with(&[("nodes.txt", &input), ("redis.conf", &config)]);
    let text = project.sim("diagnose nodes.txt redis.conf").stdout;
    let opening = match case.expected {
        Outcome::Recovers if lost.ports.is_empty() => "Healthy",
        Outcome::Recovers => "All slots are served.",
        Outcome::RefusesWrites => "Writes are refused",
        Outcome::Down | Outcome::LosesShard => "There is no working master",
    };
    assert!(text.starts_with(opening), "{text}{}", case.describe());
    format!("## {}, on {version}\n{text}\n", case.fault)
}

#[test]
#[ignore = "slow"]
fn each_fault_of_the_usual_cluster() {
    let layout = Layout::new(3, 1);
    let domains = layout.domains();
    let mut text = report(&layout, &domains[3], VERSIONS[1], FAULTS[0]);
    for (fault, version) in FAULTS.iter().zip(VERSIONS.iter().cycle()) {
        text += &report(&layout, &domains[0], version, fault);
    }

    let nothing = Domain { name: String::new(), ports: Vec::new() };
    let reshard = "redis-cli --cluster reshard 10.0.0.1:7000 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 9 --cluster-yes";
    for operation in ["stop 7000 for 2s", "failover 7003", reshard] {
        text += &report(&layout, &nothing, VERSIONS[1], operation);
    }
    insta::assert_snapshot!(text);
}

#[test]
#[ignore = "slow"]
fn each_cluster_of_the_table() {
    let mut text = String::new();
    for (row, layout) in oracle::table().iter().enumerate() {
        let domains = layout.domains();
        let lost = domains.iter().rfind(|domain| domain.ports.len() > 1).unwrap_or(&domains[0]);
        text += &report(layout, lost, VERSIONS[row % 3], FAULTS[0]);
    }
    insta::assert_snapshot!(text);
}

//! Tests that pod tables, zones and INFO output are matched to the nodes of a listing.

use crate::support::project::Project;
use sim_scenario::listing::{
    ListedCluster, ListingErrorKind, ListingUse, Listings, ManagedService, read,
};

const EXAMPLE: &str = include_str!("../../../../examples/kubernetes/cluster.txt");

macro_rules! data {
    ($name:literal) => {
        include_str!(concat!("../../../data/listings/", $name))
    };
}

/// Returns the tables and the listing of the example.
fn parts() -> (&'static str, &'static str) {
    let (tables, listing) = EXAMPLE.split_once("$ kubectl exec").unwrap();
    (tables, listing.split_once('\n').unwrap().1)
}

fn cluster(texts: &[&str]) -> ListedCluster {
    let texts: Vec<(usize, &str)> = texts.iter().map(|text| (0, *text)).collect();
    Listings::read(&texts)
        .cluster(ListingUse::Scenario)
        .unwrap_or_else(|errors| panic!("{errors:?}"))
}

/// Returns the pod, worker and zone of a node.
fn placement(cluster: &ListedCluster, node: usize) -> String {
    let facts = &cluster.nodes[node].facts;
    [&facts.pod, &facts.worker, &facts.zone].map(|it| it.as_deref().unwrap_or("?")).join(" ")
}

#[test]
fn pod_tables_are_read_in_all_forms() {
    let tables = [
        "NAME READY STATUS RESTARTS AGE IP NODE NOMINATED NODE READINESS GATES\n\
         cache-9 0/1 Pending 0 1m <none> <none> <none> <none>\n\
         old-job-1 0/1 Completed 0 9d 10.1.2.13 worker-9 <none> <none>\n\
         cache-2 1/1 Running 3 (5m ago) 13h 10.1.2.13 worker-3 <none> <none>\n",
        "NAMESPACE NAME READY STATUS RESTARTS AGE IP NODE\n\
         test cache-2 1/1 Running 0 13h 10.9.9.9 worker-1\n\
         prod cache-2 1/1 Running 0 13h 10.1.2.13 worker-3\n",
        "pod/cache-2 2/2 Running 12 (4h2m ago) 13h 10.1.2.13 worker-3 <none> <none>\r\n",
        "NODE       POD_IP      POD\nworker-3   10.1.2.13   cache-2\n",
    ];
    for table in tables {
        let listing = parts().1;
        let (after, before) = (format!("{listing}{table}"), format!("{table}{listing}"));
        for texts in [vec![table, listing], vec![after.as_str()], vec![before.as_str()]] {
            let cluster = cluster(&texts);
            assert_eq!(placement(&cluster, 2), "cache-2 worker-3 ?", "{table}");
            assert_eq!(placement(&cluster, 1), "? ? ?");
            assert!(
                !cluster.is_placement_known() && cluster.notes.is_empty(),
                "{:?}",
                cluster.notes
            );
        }
    }
}

#[test]
fn zones_come_from_node_tables_and_survive_in_a_scenario() {
    let whole = cluster(&[EXAMPLE]);
    assert!(whole.is_placement_known());
    assert_eq!(placement(&whole, 5), "cache-5 worker-3 eu-west-1c");
    assert_eq!(placement(&cluster(&[&whole.to_string()]), 5), "cache-5 worker-3 eu-west-1c");
    let pods = EXAMPLE.split("$ kubectl get nodes").next().unwrap();
    for table in [
        "NAME STATUS ROLES AGE VERSION LABELS\nworker-3 Ready <none> 4d v1.33.2 a=b,topology.kubernetes.io/zone=c,d=e\n",
        "NAME       STATUS                     OS-IMAGE       ZONE\n\
         worker-1   Ready                      Ubuntu 24.04\n\
         worker-3   Ready,SchedulingDisabled   Ubuntu 24.04   c\n",
    ] {
        let cluster = cluster(&[table, pods, parts().1]);
        assert_eq!(placement(&cluster, 2), "cache-2 worker-3 c");
        assert_eq!(placement(&cluster, 0), "cache-0 worker-1 ?");
    }
}

#[test]
fn valkey_shows_zones_in_three_formats() {
    for text in [
        data!("valkey-9.1.2/nodes.conf"),
        data!("valkey-9.1.2/shards.txt"),
        data!("valkey-9.1.2/slots.txt"),
    ] {
        assert_eq!(cluster(&[text]).zones(), ["eu-west-1a", "eu-west-1b", "eu-west-1c"]);
    }
    let shards = cluster(&[data!("valkey-9.1.2/shards.txt")]);
    let loading = shards.nodes.iter().filter(|node| node.facts.is_loading);
    assert_eq!(loading.map(|node| node.address.port()).collect::<Vec<_>>(), [26104]);
}

#[test]
fn a_pod_with_a_new_address_is_matched_by_name() {
    let (tables, listing) = parts();
    let tables = tables.replace("10.1.0.11 ", "10.1.0.99 ");
    let command = "$ kubectl -n prod exec -it cache-0 -c redis -- redis-cli --tls cluster nodes";
    let moved = cluster(&[&tables, &format!("{command}\n{listing}")]);
    assert_eq!(moved.nodes[0].facts.pod_ip, "10.1.0.99".parse().ok());
    let kubernetes = moved.deployment.kubernetes.unwrap();
    assert_eq!(
        (kubernetes.namespace.unwrap(), kubernetes.container.unwrap()),
        ("prod".into(), "redis".into())
    );
    assert!(moved.deployment.is_tls);
    // The pod only runs the client here.
    let remote = format!("$ kubectl exec cache-0 -- redis-cli -h cache cluster nodes\n{listing}");
    assert_eq!(placement(&cluster(&[&tables, &remote]), 0), "? ? ?");
}

#[test]
fn a_node_without_an_address_is_accepted_beside_its_peers() {
    let lone = format!("{} :6379@16379 myself,master - 0 0 0 connected\n", "7".repeat(40));
    let (merged, ..) = Listings::read(&[(0, parts().1), (0, &lone)]).merged().unwrap();
    assert_eq!(
        merged.cluster.nodes.iter().filter(|node| node.is_up).count(),
        merged.cluster.nodes.len()
    );
    assert!(
        merged
            .cluster
            .nodes
            .iter()
            .all(|node| node.facts.is_address_unknown == node.id.to_string().starts_with("777"))
    );
}

#[test]
#[ignore = "slow"]
fn info_is_matched_to_its_node() {
    let texts = [
        data!("valkey-9.1.2/nodes.txt"),
        data!("valkey-9.1.2/info-master.txt"),
        data!("valkey-9.1.2/info-replica.txt"),
    ];
    for cluster in [cluster(&texts), cluster(&[&texts.concat()])] {
        let info = |port| {
            cluster.nodes.iter().find(|it| it.address.port() == port).unwrap().facts.info.clone()
        };
        let (master, replica) = (info(26101).unwrap(), info(26104).unwrap());
        assert_eq!((master.is_master, master.keys, master.offset), (Some(true), Some(1), Some(50)));
        assert_eq!((replica.is_link_up, replica.keys), (Some(false), Some(0)));
        assert_eq!(master.origin.unwrap().to_string(), "Valkey 9.1.2");
        assert_eq!((info(26102), &cluster.notes[..]), (None, &[][..]));
    }
    let named = cluster(&[
        EXAMPLE,
        "$ kubectl exec cache-4 -- redis-cli info\n# Replication\nrole:slave\n",
    ]);
    assert_eq!(named.nodes[4].facts.info.as_ref().unwrap().is_master, Some(false));

    // With two listings, nothing shows which node has sent this INFO.
    let listing = data!("valkey-9.1.2/nodes.txt");
    let anonymous = cluster(&[listing, listing, data!("info-8.10.2.txt")]);
    assert!(anonymous.nodes.iter().all(|node| node.facts.info.is_none()));
    assert!(anonymous.notes[0].contains("cannot tell which node"));
}

#[test]
fn a_tls_nodes_conf_is_read() {
    let cluster = cluster(&[data!("tls-nodes.conf")]);
    assert!(cluster.deployment.is_tls && cluster.nodes.iter().all(|it| it.address.port() == 6379));
}

#[test]
fn unusable_tables_are_rejected() {
    let (tables, listing) = parts();
    let problem = |text: &str| read(text).unwrap_err().remove(0).problem;
    assert_eq!(problem(&(tables.replace("10.1.", "10.7.") + listing)), ListingErrorKind::NoPod);
    assert_eq!(problem(tables), ListingErrorKind::OtherCommand("kubectl get"));
    assert_eq!(problem("{\n  \"apiVersion\": \"v1\",\n"), ListingErrorKind::Manifest);
    let hostile = cluster(&[&tables.replace("worker-3", "$(reboot)"), listing]);
    assert_eq!(placement(&hostile, 2), "cache-2 ? ?");
}

#[test]
fn managed_services_get_a_caveat() {
    let listing = parts().1;
    assert_eq!(cluster(&[listing]).deployment.managed, None);
    let aws = listing.replace("@16379", "@1122");
    assert_eq!(cluster(&[&aws]).deployment.managed, Some(ManagedService::Aws));
    let mut azure = listing.to_owned();
    for (port, node) in (15_000..).zip(cluster(&[listing]).nodes) {
        azure = azure.replace(&node.address.to_string(), &format!("20.1.2.3:{port}"));
    }
    let project = Project::with(&[("azure.txt", &azure)]);
    project
        .sim("diagnose azure.txt")
        .assert(0, &["This looks like Azure"])
        .assert_lacks("All nodes are on");
}

#[test]
#[ignore = "slow"]
fn placement_is_checked_by_worker_and_zone() {
    let (tables, listing) = parts();
    let project =
        Project::with(&[("all.txt", EXAMPLE), ("pods.txt", tables), ("nodes.txt", listing)]);
    project
        .sim("diagnose nodes.txt pods.txt --format json")
        .assert(1, &["replicas-on-its-host", "worker-3"]);
    project
        .sim("diagnose nodes.txt")
        .assert(0, &["Placement is unknown"])
        .assert_lacks("another host");
    project
        .sim("diagnose nodes.txt --zone a=10.1.0.0/23 --zone b=10.1.2.0/24 --format json")
        .assert(
            1,
            &[
                "masters-in-one-zone",
                "2 of 3 slot-owning masters are in zone a",
                "replicas-in-its-zone",
            ],
        );
    project
        .sim("diagnose nodes.txt --zone a=10.2.0.0/16")
        .assert(2, &["no node is on host `10.2.0.0/16`"]);
    let options = "--runs 1 --set config.cluster-node-timeout=1000";
    project
        .sim(&format!("whatif nodes.txt pods.txt kill each host {options}"))
        .assert(0, &["2 of 3 hosts", "Without worker-3", "nodes.txt pods.txt"]);
    project
        .sim(&format!("whatif all.txt kill each zone {options}"))
        .assert(0, &["Without eu-west-1c"]);
}

#[test]
fn steps_accept_pods_workers_and_short_hostnames() {
    let (tables, listing) = parts();
    let named = listing.replace("10.1.1.12:6379@16379", "10.1.1.12:6379@16379,db-1.example.com");
    let scenario = "[cluster]\nnodes = \"nodes.txt\"\n[script]\n\
                    steps = [\"kill cache-0\", \"kill host worker-3\", \"kill db-1\"]\n";
    let project =
        Project::with(&[("nodes.txt", &format!("{tables}{named}")), ("a.toml", scenario)]);
    project.sim("run a.toml").assert(0, &["kill db-1"]);
}

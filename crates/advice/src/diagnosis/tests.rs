use super::safety::{NO_FAILOVER, SafetyReview};
use super::shards::ShardRepair;
use super::*;
use crate::remedy::{Action, FailoverOption};

const SEPARATE_HOSTS: [u8; 6] = [1, 2, 3, 4, 5, 6];

fn id(node: usize) -> NodeId {
    (node + 1).to_string().repeat(40).parse().unwrap()
}

/// Returns node 0's listing of the masters 0 to 2 and their replicas 3 to 5, with extra flags.
fn listing(hosts: [u8; 6], flags: &[(usize, &str)]) -> String {
    let mut text = String::new();
    for (node, slots) in ["0-5460", "5461-10922", "10923-16383", "", "", ""].iter().enumerate() {
        let mut role = match node {
            0 => "myself,master".to_owned(),
            1 | 2 => "master".to_owned(),
            _ => "slave".to_owned(),
        };
        for (_, flag) in flags.iter().filter(|(flagged, _)| *flagged == node) {
            role += &format!(",{flag}");
        }

        let master = if node < 3 { "-".to_owned() } else { id(node - 3).to_string() };
        let address = format!("10.0.0.{}:700{node}@1700{node}", hosts[node]);
        let epoch = node % 3 + 1;
        text += &format!("{} {address} {role} {master} 0 0 {epoch} connected {slots}\n", id(node));
    }
    text
}

fn read(text: &str) -> Diagnosis {
    let files = [sim_scenario::capture::InputFile::new("nodes.txt", text)];
    Diagnosis::read(&sim_scenario::read_capture(&files, &sim_scenario::NO_FILES).unwrap()).unwrap()
}

#[test]
fn a_healthy_cluster_has_no_problems() {
    assert_eq!(read(&listing(SEPARATE_HOSTS, &[])).problems(), []);
}

#[test]
fn a_failed_master_is_classified_by_the_obstacle_to_its_failover() {
    for (other_flag, expected) in [
        ((5, "fail"), Problem::FailoverPending(vec![id(1)])),
        ((4, "fail"), Problem::NoLiveReplica(vec![id(1)])),
        ((4, "nofailover"), Problem::FailoverDisabled(vec![id(1)])),
        ((2, "fail"), Problem::NoMajority { down: vec![id(1), id(2)], total: 3 }),
    ] {
        let diagnosis = read(&listing(SEPARATE_HOSTS, &[(1, "fail"), other_flag]));
        assert_eq!(diagnosis.availability_problems(), [expected]);
    }
}

#[test]
fn a_promotion_only_bypasses_the_vote_without_a_quorum() {
    for (other_failure, option) in [(5, FailoverOption::Force), (2, FailoverOption::Takeover)] {
        let diagnosis = read(&listing(SEPARATE_HOSTS, &[(1, "fail"), (other_failure, "fail")]));
        let shard = &diagnosis.broken_shards()[0];

        let (_, actions) = diagnosis.repair(shard, ShardRepair::Promote(0)).unwrap();
        assert_eq!(actions, [Action::Failover(diagnosis.node(id(4)).unwrap().address, option)]);
    }
}

#[test]
fn spreading_moves_another_master_to_make_room() {
    let diagnosis = read(&listing([1, 1, 2, 1, 2, 3], &[]));
    let promoted = spread::promotions(&diagnosis, 1).unwrap();
    assert_eq!(Vec::from_iter(promoted.iter().map(|node| node.id)), [id(4), id(5)]);

    let on_two_hosts = read(&listing([1, 1, 2, 2, 2, 1], &[]));
    assert!(spread::promotions(&on_two_hosts, 1).is_none());
}

#[test]
fn one_mark_shows_both_ends_of_a_migration() {
    let marked = format!("0-5460 [7->-{}]", id(1));
    let diagnosis = read(&listing(SEPARATE_HOSTS, &[]).replace("0-5460", &marked));

    let open = OpenSlotMove { slot: Slot::new(7).unwrap(), from: Some(id(0)), to: Some(id(1)) };
    assert_eq!(diagnosis.open_slots(), [Problem::OpenSlots(vec![open])]);
}

#[test]
fn a_gap_in_the_slots_is_attributed_to_the_preceding_owner() {
    let diagnosis = read(&listing(SEPARATE_HOSTS, &[]).replace("5461-10922", "5461-10920"));

    let owners = diagnosis.former_owners();
    assert_eq!(owners[&diagnosis.node(id(1)).unwrap().address].len(), 2);
}

#[test]
fn one_swap_separates_two_masters_from_their_replicas() {
    let findings = read(&listing([1, 2, 3, 1, 2, 4], &[])).findings();

    assert_eq!(findings[0].problem, Problem::ReplicasOnMasterHost(id(0)));
    assert_eq!(findings[0].remedy.as_ref().unwrap().commands.len(), 2);
    assert_eq!(findings[1].deferral, Some(Deferral::Covered));
}

#[test]
fn a_step_whose_hazards_no_check_covers_is_refused() {
    let marked = format!("0-5460 [7->-{}]", id(1));
    let diagnosis = read(&listing(SEPARATE_HOSTS, &[(2, "fail?")]).replace("0-5460", &marked));
    let address = |node| diagnosis.node(id(node)).unwrap().address;
    let review = SafetyReview::new(&diagnosis);

    for action in [
        Action::Failover(address(3), FailoverOption::Takeover),
        Action::Failover(address(4), FailoverOption::Planned),
        Action::ForgetEverywhere { via: address(0), id: id(1) },
        Action::FixUnownedSlots { via: address(0), skips_failed_masters: false },
        Action::ConfigSet { on: vec![address(5)], name: NO_FAILOVER, value: "no".to_owned() },
    ] {
        assert!(
            review.approve(RemedyKind::ClusterFix, vec![action.clone()]).is_err(),
            "{action:?}"
        );
    }
    let unrelated = Action::Failover(address(5), FailoverOption::Planned);
    assert!(review.approve(RemedyKind::FailOver, vec![unrelated]).is_ok());
}

#[test]
fn open_slots_are_not_closed_if_an_importer_may_lose_its_last_slot() {
    let marks = format!("[0->-{}] [6000-<-{}]", id(2), id(1));
    for (first, second, is_safe) in [("0", "1-10922", false), ("0-1", "2-10922", true)] {
        let text = listing(SEPARATE_HOSTS, &[]).replace("5461-10922", second);
        let diagnosis = read(&text.replace("0-5460", &format!("{first} {marks}")));

        let fix =
            Action::Fix { via: diagnosis.entry_point().unwrap(), skips_failed_masters: false };
        let result = SafetyReview::new(&diagnosis).approve(RemedyKind::ClusterFix, vec![fix]);
        assert_eq!(result.is_ok(), is_safe);
    }
}

//! Tests the advice for listings that fit several histories, and the use of their details.

use crate::support::capture::capture;
use sim_advice::diagnosis::{
    BranchCase, Deferral, Diagnosis, DiagnosisFinding, KeyLoss, Precondition, Problem, RemedyKind,
};

const FORGOTTEN: &str = include_str!("../../../data/diagnose/forgotten-master.txt");
const LONE: &str = include_str!("../../../data/diagnose/pod-that-lost-its-volume.txt");
const STRANGER: &str = include_str!("../../../data/diagnose/master-came-back-as-a-stranger.txt");
const MOVED: &str = include_str!("../../../data/diagnose/all-pods-have-new-addresses.txt");
const OPEN: &str = include_str!("../../../data/diagnose/open-slot-on-a-replica.txt");
const EMPTY_MASTERS: &str = include_str!("../../../data/diagnose/advice-undoes-advice.txt");

fn diagnosis(text: &str) -> Diagnosis {
    Diagnosis::read(&capture(&[text])).unwrap_or_else(|errors| panic!("{errors:?}"))
}

fn commands(finding: &DiagnosisFinding) -> &[String] {
    &finding.remedy.as_ref().unwrap_or_else(|| panic!("{finding:?}")).commands
}

fn healthy() -> String {
    OPEN.replace(" [5-<-2d6c8a6d5e3ae20b7052d2b615b35f520c50f090]", "")
}

#[test]
#[ignore = "slow"]
fn the_replica_of_a_forgotten_master_takes_over() {
    let findings = diagnosis(FORGOTTEN).findings();
    std::assert_matches!(
        &findings[..],
        [DiagnosisFinding { problem: Problem::Forgotten { .. }, .. }]
    );
    assert_eq!(
        commands(&findings[0]),
        ["redis-cli -h 10.1.0.14 -p 6379 cluster failover takeover"]
    );
}

#[test]
#[ignore = "slow"]
fn a_master_that_only_its_replica_remembers_counts_as_down() {
    let master = "1".repeat(40);
    let own =
        FORGOTTEN.replace("myself,", "").replace("slave -", &format!("myself,slave {master}"));
    let entry = format!("{master} 10.1.0.11:6379@16379 master,fail? - 1 1 1 disconnected 0-5460");
    let findings = diagnosis(&format!("{FORGOTTEN}{own}{entry}\n")).findings();
    assert_eq!(
        commands(&findings[0]),
        ["redis-cli -h 10.1.0.14 -p 6379 cluster failover takeover"]
    );
}

#[test]
#[ignore = "slow"]
fn the_most_recent_copy_decides_between_promoting_and_starting() {
    let confirmed = STRANGER.replace("master,noaddr", "master,fail,noaddr");
    let remedy = diagnosis(&confirmed).findings().remove(0).remedy.unwrap();
    let [promote, start, give_up] = &remedy.steps[0][..] else { panic!("{remedy:?}") };
    std::assert_matches!(promote.condition, Some(Precondition::HasKeys(..)));
    std::assert_matches!(promote.case, Some(BranchCase::HasNewestCopy(_)));
    assert_eq!(promote.safeguards[0].checks[0], "redis-cli -h 10.1.0.14 -p 6379 info");
    assert_eq!(promote.commands, ["redis-cli -h 10.1.0.14 -p 6379 cluster failover force"]);
    assert_eq!(promote.loss, Some(KeyLoss::Unreplicated));
    assert_eq!((start.kind, &start.loss), (RemedyKind::Start, &Some(KeyLoss::SinceLastSave)));
    std::assert_matches!(&give_up.loss, Some(KeyLoss::Slots(slots)) if slots.len() == 5_461);
}

#[test]
fn a_lone_node_gets_no_slots_and_joins_once_a_member_is_listed() {
    let findings = diagnosis(LONE).findings();
    assert_eq!(commands(&findings[0]), ["redis-cli -h MEMBER -p 6379 cluster nodes"]);
    let both = format!("{}$ redis-cli -h 10.1.0.99 cluster nodes\n{LONE}", healthy());
    let findings = diagnosis(&both).findings();
    let [meet, _, replicate] = commands(&findings[0]) else { panic!("{findings:?}") };
    assert!(meet.starts_with("redis-cli -h 10.1.0.99 -p 6379 cluster meet"), "{meet}");
    assert!(replicate.starts_with("redis-cli -h 10.1.0.99 -p 6379 cluster replicate"));
}

#[test]
#[ignore = "slow"]
fn a_replica_with_keys_is_preferred_to_a_master_that_lost_its_identity() {
    let outsider = LONE.replace("connected", "connected 0-5460");
    let both = format!("{STRANGER}$ redis-cli -h 10.1.0.11 cluster nodes\n{outsider}");
    let remedy = diagnosis(&both).findings().remove(0).remedy.unwrap();
    let kinds: Vec<RemedyKind> = remedy.steps[0].iter().map(|branch| branch.kind).collect();
    assert_eq!(kinds, [RemedyKind::Promote, RemedyKind::Readmit]);
}

#[test]
#[ignore = "slow"]
fn a_master_without_its_identity_is_readmitted_after_the_other_repairs() {
    let text = include_str!("../../../data/diagnose/lost-identity-and-no-quorum.txt");
    let findings = diagnosis(text).findings();
    let kind = |at: usize| findings[at].remedy.as_ref().map(|remedy| remedy.steps[0][0].kind);
    assert_eq!((kind(0), kind(1)), (Some(RemedyKind::TakeOver), Some(RemedyKind::Readmit)));
}

#[test]
#[ignore = "slow"]
fn moved_pods_meet_at_their_new_addresses() {
    let findings = diagnosis(MOVED).findings();
    assert_eq!((findings.len(), commands(&findings[0]).len()), (1, 12));
    let meet = "kubectl exec cache-0 -- redis-cli cluster meet 10.1.0.114 6379";
    assert_eq!(commands(&findings[0])[0], meet);
}

#[test]
fn no_fix_is_promised_for_an_open_slot_on_a_replica() {
    let findings = diagnosis(OPEN).findings();
    std::assert_matches!(
        &findings[..],
        [DiagnosisFinding { problem: Problem::OpenSlotOnReplica(..), remedy: None, .. }]
    );
}

#[test]
#[ignore = "slow"]
fn closing_a_slot_beside_a_failed_master_comes_with_a_warning() {
    let open = healthy().replace("myself,", "").replace("11:6379@16379 ", "11:6379@16379 myself,");
    let open = open.replace("6-5460", "6-5460 [6->-640d87e741e6aa4c669a82a4cd304787960513ab]");
    let loss = |text: &str| {
        let finding = diagnosis(text).findings().remove(0);
        std::assert_matches!(finding.problem, Problem::OpenSlots(_), "{finding:?}");
        finding.remedy.unwrap().steps.last().unwrap()[0].loss.clone()
    };
    assert_eq!(loss(&open), None);
    let failed =
        format!("{} 10.1.2.17:6379@16379 master,fail - 1 1 0 disconnected", "e".repeat(40));
    assert_eq!(loss(&format!("{open}{failed}\n")), Some(KeyLoss::SinceFailover));
}

#[test]
fn a_problem_that_an_earlier_step_fixes_gets_no_commands() {
    let findings = diagnosis(EMPTY_MASTERS).findings();
    assert_eq!(commands(&findings[0]).len(), 4);
    assert_eq!((&findings[1].remedy, findings[1].deferral), (&None, Some(Deferral::Covered)));
}

#[test]
fn details_of_a_listing_prevent_a_healthy_verdict() {
    let problems = |text: String| diagnosis(&text).problems();
    assert_eq!(problems(healthy()), []);
    let skewed = healthy()
        .replace("0-4 6-5460", "0-16000")
        .replace("5 5461-10922", "16001-16200")
        .replace("10923-16383", "16201-16383");
    std::assert_matches!(&problems(skewed)[..], [Problem::SkewedSlots(_)]);
    let chained = format!(
        "{}{} 10.1.2.17:6379@16379 slave a17a5326f2e39180944411e24041543fbc693e23 0 1 3 connected\n",
        healthy(),
        "e".repeat(40)
    );
    std::assert_matches!(&problems(chained)[..], [Problem::ChainedReplicas(_)]);
    let stale = healthy().replace("10.1.1.15", "10.9.9.9");
    let peer = healthy().replace("myself,", "").replace("11:6379@16379 ", "11:6379@16379 myself,");
    std::assert_matches!(&problems(stale + &peer)[..], [Problem::WrongOwnAddress(_)]);
    let info = "# Replication\nrole:slave\nmaster_link_status:down\n";
    std::assert_matches!(&problems(healthy() + info)[..], [Problem::LinkDown(_)]);
    let loading = "# Persistence\nloading:1\n# Replication\nrole:slave\n";
    std::assert_matches!(&problems(healthy() + loading)[..], [Problem::Loading(_)]);
}

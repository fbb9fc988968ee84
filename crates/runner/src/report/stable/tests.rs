use super::*;

fn stable(text: &str) -> String {
    rewrite(text, &StableNames::default(), EpochMode::Kept)
}

#[test]
fn ranges_end_at_a_gap_another_route_or_an_error() {
    let moves = "Moving slot 1 from a:1 to b:1: ..\nMoving slot 2 from a:1 to b:1: \n\
        Moving slot 4 from a:1 to b:1: \nMoving slot 5 from c:1 to b:1: \n\
        Moving slot 6 from c:1 to b:1: IOERR\n";
    let ranges = "Moving slots 1-2 from a:1 to b:1\nMoving slot 4 from a:1 to b:1\n\
        Moving slot 5 from c:1 to b:1\nMoving slot 6 from c:1 to b:1: IOERR\n";
    assert_eq!(stable(moves), ranges);
}

#[test]
fn hostnames_unknown_flags_and_open_slots_stay() {
    let id = "a".repeat(40);
    let line = format!("{id} h:1@2,host,shard-id={id} master,new - 5 6 7 connected 9 [9->-{id}]");
    let expected = format!("{id} h:1@2,host master,new - epoch=7 connected 9 [9->-{id}]\n");
    assert_eq!(stable(&line), expected);
}

#[test]
fn the_random_id_of_a_handshake_is_hidden() {
    let line = format!("{} h:1@2 handshake - 5 0 0 disconnected", "a".repeat(40));
    assert_eq!(stable(&line), "? h:1@2 handshake - epoch=0 disconnected\n");
}

#[test]
fn a_newer_info_field_stays_only_if_a_filter_selects_it() {
    let common = "cluster_state:ok\ncluster_slots_assigned:1\n";
    let selected = "cluster_state:ok\ncluster_nodes_fail:1\n";
    assert_eq!(stable(&format!("{common}cluster_nodes_fail:1\n")), common);
    assert_eq!(stable(selected), selected);
}

#[test]
fn other_output_is_unchanged() {
    let text = format!("\"{}\"\n(nil)\n...\nGröße\nMoving slot x from y\nM: é\n", "b".repeat(40));
    assert_eq!(stable(&text), text);
}

#[test]
fn only_durations_are_masked() {
    let masked = mask_durations("at +1m2.5s: 7000 has \"5s\" and 3 keys (20ms)");
    assert_eq!(masked, "at +[time]: 7000 has \"5s\" and 3 keys ([time])");
}

#[test]
fn only_progress_marks_are_removed() {
    let moving = "Moving 3 slots from a:1 to b:1\n";
    assert_eq!(stable(&format!("{moving}# wait\n###\n##\n")), format!("{moving}# wait\n##\n"));
    assert_eq!(stable(&format!("{moving}#*** failed\n")), format!("{moving}*** failed\n"));
}

#[test]
fn reshards_of_newer_versions_are_stable() {
    let marked = "Moving slot 1 from a:1 to b:1\n#Moving slot 2 from a:1 to b:1\n#\n";
    assert_eq!(stable(marked), "Moving slots 1-2 from a:1 to b:1\n");

    let waiting = |id: &str| format!("Waiting for migration task {id} to complete.\n");
    assert_eq!(stable(&waiting(&"a".repeat(40))), waiting("[id]"));

    let timeout = |id: &str| {
        format!("*** clusterManagerAtomicMoveSlots: timed out after 1 ms, task {id} cancelled\n")
    };
    assert_eq!(stable(&timeout(&"a".repeat(40))), timeout("[id]"));
}

/// Asserts that `text` has this stable form, which a second pass does not change.
#[track_caller]
fn assert_stable_form(text: &str, expected: &str) {
    assert_eq!(stable(text), expected);
    assert_eq!(sort_unordered(expected), expected);
}

#[test]
fn covered_slots_keep_their_master_unless_several_were_picked_at_random() {
    let slots = ">>> Covering slot 2 with a:1\n>>> Covering slot 3 with b:1\n\
        >>> Covering slot 1 with a:1\n";
    let random = "The following uncovered slots have no keys across the cluster:\n";
    assert_stable_form(
        &format!("{random}{slots}"),
        &format!("{random}>>> Covering slots 1-3 with random nodes\n"),
    );

    let by_keys = "The following uncovered slots have keys in just one node:\n";
    let ranges = ">>> Covering slots 1-2 with a:1\n>>> Covering slot 3 with b:1\n";
    assert_stable_form(&format!("{random}{by_keys}{slots}"), &format!("{random}{by_keys}{ranges}"));
}

#[test]
fn covered_slots_are_sorted_after_a_prompt_and_with_their_moves() {
    let prompt = "Fix these slots by moving keys into a single node? (type 'yes' to accept):";
    let [one, two] = [1, 2].map(|slot| {
        format!(">>> Covering slot {slot} moving keys to a:1\nMoving slot {slot} from b:1 to a:1\n")
    });
    assert_stable_form(&format!("{prompt} {two}{one}"), &format!("{prompt}\n{one}{two}"));
}

#[test]
fn only_adjacent_connection_errors_are_sorted() {
    let [a, b] =
        ["a", "b"].map(|host| format!("Could not connect to Redis at {host}:1: refused\n"));
    assert_stable_form(&format!("{b}{a}"), &format!("{a}{b}"));
    let apart = format!("{b}$ redis-cli\n{a}");
    assert_stable_form(&apart, &apart);
}

//! Tests for `sim watch`, mostly through the text frames that `--at` prints.

use std::path::PathBuf;
use std::process::Output;

use redis_cluster_sim::internal::BuiltIn;
use redis_cluster_sim::{Options, Silence, Time, load};
use sim_analysis::trace::format::slots_phrase;
use sim_analysis::trace::{EventKind, Timeline, TimelineRow, Trace, TraceEvent};
use sim_core::SLOTS;
use sim_node::{Access, NodeRole};

#[cfg(unix)]
use crate::support::process::clean_command;
use crate::support::process::sim_command;
use crate::support::size::{extended, sample};

fn watch(args: &[&str]) -> Output {
    sim_command().arg("watch").args(args).output().unwrap()
}

fn frames(args: &[&str]) -> String {
    let output = watch(args);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn failover_frames() {
    insta::assert_snapshot!(frames(&["@master_dies", "--at", "1s,2.5s,3.72s,8s"]));
}

#[test]
#[ignore = "slow"]
fn partition_frames_show_lost_writes() {
    insta::assert_snapshot!(frames(&["@minority_with_clients", "--at", "3s,7.9s"]));
}

#[test]
#[ignore = "slow"]
fn large_cluster_shows_active_shards_first() {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("watch-large.toml");
    let text = "[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 20\nreplicas-per-master = 1\n\
                formed = true\n[script]\nsteps = ['kill 7012', 'wait 10s']\n";
    std::fs::write(&path, text).unwrap();
    let picture = frames(&[path.to_str().unwrap(), "--at", "3s"]);
    let nodes: Vec<&str> = picture.lines().filter(|line| line.starts_with("  7")).collect();
    assert_eq!(nodes.len(), 2, "{picture}");
    assert!(nodes[0].starts_with("  7012 master  killed"), "{picture}");
    assert!(nodes[1].starts_with("  7032 replica"), "{picture}");
    assert!(picture.contains("\n19 other shards  19 served  "), "{picture}");
    assert!(picture.contains("\n  38 other nodes  38 ?  "), "{picture}");
    assert!(picture.lines().all(|line| line.chars().count() <= 80), "{picture}");
}

#[test]
fn lanes_are_drawn_to_the_stated_scale() {
    // Slots 0-5460 are down for the first 3.71 s.
    for (at, scale, columns) in
        sample(1, [("5s", "200ms", 19), ("15s", "500ms", 8), ("end", "1.5s", 3)])
    {
        let picture = frames(&["@master_dies", "--at", at]);
        assert!(picture.contains(&format!("one column = {scale}  |0s ")), "{picture}");
        let lane = picture.lines().find(|line| line.starts_with("slots 0-5460")).unwrap();
        assert_eq!(lane.matches('░').count(), columns, "{picture}");
    }
}

#[test]
fn outage_shorter_than_a_column_is_visible() {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("watch-short-outage.toml");
    let text = "cluster = { masters = 3, formed = true }\nscript.steps = \
                ['pause 7000 for 1s', 'wait 20s', 'pause 7001 for 1s', 'wait 3m']";
    std::fs::write(&path, text).unwrap();
    let picture = frames(&[path.to_str().unwrap(), "--at", "end"]);
    assert!(picture.contains("one column = 6s") && picture.contains(" ━━━░━━━"), "{picture}");
}

#[test]
fn split_brain_is_shown() {
    let output = watch(&["@found/both_sides_serve", "--at", "25s"]);
    assert_eq!(output.status.code(), Some(1), "the run should violate an invariant");
    let picture = String::from_utf8(output.stdout).unwrap();
    assert!(picture.contains("Slots 0-5460 are served by two masters at once."), "{picture}");
    assert!(picture.contains("\nslots 0-5460 served twice  "), "{picture}");
    assert!(picture.contains("\nclients that stay behind: writes doomed  "), "{picture}");
}

#[test]
#[ignore = "slow"]
fn clients_that_stay_behind_get_a_lane_once_their_service_differs() {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("watch-stay-behind.toml");
    let text = "config.cluster-node-timeout = 2000\n\
                cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                script.steps = ['isolate 7004', 'wait 1s', 'heal', 'wait 1s', 'isolate 7000', 'wait 8s']";
    std::fs::write(&path, text).unwrap();
    let lane = |at: &str, title: &str| {
        let picture = frames(&[path.to_str().unwrap(), "--at", at]);
        picture.lines().find(|line| line.starts_with(title)).map(str::to_owned)
    };

    assert_eq!(lane("1.9s", "clients that stay behind"), None);
    assert!(lane("2.5s", "slots 0-5460 down").unwrap().ends_with('░'));
    assert!(lane("2.5s", "clients that stay behind").unwrap().ends_with('━'));
    assert!(lane("9s", "slots 0-5460 served").unwrap().ends_with('━'));
    assert!(lane("9s", "clients that stay behind: down").unwrap().ends_with('▒'));
}

/// Compares the frames at, just before and after the events of a built-in scenario with the state
/// of the run. Returns the number of frames.
fn assert_frames_show_one_moment(shipped: &BuiltIn) -> usize {
    const EVENTS_MAX: usize = 60;
    let name = shipped.name();
    let plan = load(&name, shipped.text(), &[]).unwrap();
    let trace =
        Trace::of(&plan, &Options { without_logs: true, ..Options::default() }, &mut Silence);
    let timeline = Timeline::of(&trace);
    let events = timeline.rows.iter().take(EVENTS_MAX).flat_map(|line| [line.at.0, line.until.0]);
    let near = events.flat_map(|at| [at.saturating_sub(1), at, at + 1_500, at + 700_000]);
    let mut times: Vec<Time> = near.map(Time).chain([trace.ended_at]).collect();
    times.retain(|at| (timeline.time_origin..=trace.ended_at).contains(at));
    times.sort_unstable();
    times.dedup();
    let offsets: Vec<String> =
        times.iter().map(|at| format!("{}us", at.since(timeline.time_origin).0)).collect();
    let output = watch(&[&format!("@{name}"), "--at", &offsets.join(",")]);
    let output = String::from_utf8(output.stdout).unwrap();
    let frames: Vec<&str> = output.split_terminator("░ no answer\n").map(str::trim_start).collect();
    assert_eq!(frames.len(), times.len(), "{name}");

    let downtime = trace.service.majority_history().downtime();
    let (mut view, mut passed) = (trace.initial_view().clone(), 0);
    for (&now, frame) in times.iter().zip(frames) {
        while let Some(event) = trace.events.get(passed).filter(|event| event.at <= now) {
            event.kind.apply_to(&mut view);
            passed += 1;
        }
        let context = format!("{name} at {now:?}:\n{frame}");
        let lines: Vec<&str> = frame.lines().collect();
        let millis = now.since(timeline.time_origin).as_millis();
        assert!(
            lines[0].ends_with(&format!("+{}.{:03} s", millis / 1_000, millis % 1_000)),
            "{context}"
        );

        let outages = downtime.filter(|it| it.from <= now && (now < it.to || it.is_ongoing));
        let down = outages
            .filter(|it| {
                matches!(it.service.access, Access::Down(_)) && it.service.served_by.is_none()
            })
            .slots();
        let headline = lines[1].to_lowercase().replace("on the majority side, ", "");
        let headline = headline.replace("for clients that move, ", "");
        let is_right = if trace.service.clients.is_empty() {
            headline == "no slots are served."
        } else if outages.periods().is_empty() {
            headline == "all slots are served." || headline.ends_with("by two masters at once.")
        } else if down.is_empty() {
            headline.starts_with("writes to") || headline.contains("served, except on")
        } else if down.len() == SLOTS {
            headline == "no slots are served."
        } else {
            headline.starts_with(&slots_phrase(&down)) && headline.contains(" not served.")
        };
        // The startup is not among the outages.
        assert!(is_right || now < trace.service.clients.start(), "{context}");

        let (age, event) = lines[2].split_at(13);
        assert!(age.trim() == "Now" || lines[2].contains(" ago "), "{context}");
        let is_recent = |event: &&TraceEvent| event.at == now;
        let mut recent = trace.events[..passed].iter().rev().take_while(is_recent);
        let is_hindsight = event.contains("acknowledged") || event.starts_with("Nothing");
        assert!(age.trim() != "Now" || is_hindsight || recent.next().is_some(), "{context}");
        for (node, node_view) in view.nodes() {
            let node_name = timeline.names.name(node);
            let start = format!("  {node_name} ");
            let Some(row) = lines.iter().find_map(|line| line.strip_prefix(&start)) else {
                continue;
            };
            assert_eq!(
                row.trim_start().starts_with("master"),
                view.node(node).role() == NodeRole::Master,
                "{context}"
            );
            let claims = |text: &str| event.starts_with(&format!("{node_name} {text}"));
            if age.trim() == "Now" {
                let is_promoted = claims("is promoted") || claims("takes over");
                assert!(!is_promoted || row.trim_start().starts_with("master"), "{context}");
                assert!(!claims("becomes a replica") || row.contains("replica"), "{context}");
                assert!(!claims("marks") || row.contains('✕'), "{context}");
                assert!(!claims("refuses clients") || !node_view.state_ok(), "{context}");
                assert!(!claims("serves clients") || node_view.state_ok(), "{context}");
            }
            let has_ended = trace.events[..passed]
                .iter()
                .any(|it| matches!(it.kind, EventKind::Exited(n, _) if n == node));
            assert!(has_ended || !(claims("is killed") || row.contains("killed")), "{context}");
        }
        // The caption names an event that has happened by now.
        let is_later = |line: &&TimelineRow| line.at > now;
        let has_text = |line: &TimelineRow| event.strip_suffix('.') == Some(&line.text);
        if timeline.rows.iter().filter(is_later).any(has_text) && event.contains("in epoch") {
            assert!(timeline.rows.iter().filter(|line| !is_later(line)).any(has_text), "{context}");
        }
    }
    times.len()
}

#[test]
#[ignore = "slow"]
fn headline_and_picture_show_one_moment() {
    assert!(assert_frames_show_one_moment(&BuiltIn::named("master_dies").unwrap()) > 40);
}

#[test]
#[ignore = "slow"]
fn headline_and_picture_show_one_moment_in_every_scenario() {
    let is_quick =
        |shipped: &BuiltIn| !shipped.name().contains('/') && !shipped.name().contains("antirez");
    let scenarios =
        BuiltIn::all().filter(is_quick).chain(BuiltIn::lessons()).step_by(extended(3, 1));
    let frames: usize = scenarios.map(|shipped| assert_frames_show_one_moment(&shipped)).sum();
    assert!(frames > extended(600, 2_000), "{frames}");
}

#[test]
fn promotion_is_announced_together_with_the_new_role() {
    let shown = frames(&[
        "@master_dies",
        "--at",
        &(3_712..3_718).map(|ms| format!("{ms}ms")).collect::<Vec<_>>().join(","),
    ]);
    let states = shown.split_terminator("░ no answer\n").map(|frame| {
        ["7003 is promoted", "\n  7003 master", "\nslots 0-5460 served"]
            .map(|text| frame.contains(text))
    });
    let mut states: Vec<[bool; 3]> = states.collect();
    states.dedup();
    assert_eq!(states, [[false; 3], [true; 3]], "{shown}");
}

#[test]
fn sleeping_master_does_not_serve() {
    let picture = frames(&["@lessons/08-only-asleep", "--at", "1s"]);
    assert!(picture.contains("\nSlots 0-5460 are not served.\n"), "{picture}");
    assert!(picture.contains("\n  7000 master  blocked\n"), "{picture}");
}

#[test]
#[ignore = "slow"]
fn election_ends_when_a_rival_wins() {
    let shown = frames(&["@lessons/04-ten-of-twelve", "--at", "21.5s,21.7s"]);
    let (before, after) = shown.split_once("░ no answer\n").unwrap();
    assert!(before.contains("7004 replica election in"), "{before}");
    assert!(after.contains("7007 master") && !after.contains("election in"), "{after}");
}

#[test]
#[ignore = "slow"]
fn colour_is_optional_and_adds_no_information() {
    let plain = frames(&["@master_dies", "--at", "3s"]);
    let colored = frames(&["@master_dies", "--at", "3s", "--color", "always"]);
    assert!(!plain.contains('\u{1b}') && colored.contains("\u{1b}["));
    assert_eq!(anstream::adapter::strip_str(&colored).to_string(), plain);
}

#[test]
fn invalid_arguments_are_rejected() {
    let refused = |args: &[&str], expected: &str| {
        let output = watch(args);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains(expected), "{stderr}");
    };
    refused(&["@master_dies"], "sim watch @master_dies --at 5s");
    refused(&["@master_dies", "--at", "soon"], "`--at soon`");
    refused(&["@master_dies", "--at", "9h"], "`--at +9h` is after the end of the run");
    refused(&["@no_such", "--at", "1s"], "no_such");
}

/// Runs `sim` in an 80x24 terminal and returns the output. `keys` holds (text to wait for,
/// key to press) pairs. The output ends with `stty -a`, which shows the terminal state after exit.
#[cfg(unix)]
pub(crate) fn at_a_terminal(args: &str, keys: &[(&str, &str)]) -> String {
    use sim_servers::process::{ProcessGroup, TerminalProgram};

    use crate::support::served::wait_until;

    let group = ProcessGroup::new(None).unwrap();
    let script =
        format!("stty rows 24 cols 80; TERM=xterm \"$0\" {args}; echo ended with $?; stty -a");
    let mut shell = clean_command("sh");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_sim")]);
    let mut program = TerminalProgram::start(&group, &mut shell, false).unwrap();
    for (text, key) in keys {
        wait_until(text, || program.screen_text().contains(text));
        program.send_line(key).unwrap();
    }
    program.into_output().0
}

#[test]
#[ignore = "slow"]
#[cfg(unix)]
fn terminal_is_restored_on_exit() {
    // A slow machine skips frames, but every frame lists the keys.
    const FIRST: &str = "q quit";
    const LAST: &str = "5 nodes clear FAIL for 7000";
    let (end, control_c) = ("\u{1b}[F", "\u{3}");
    let cases = [&[(FIRST, "q")][..], &[(FIRST, control_c)], &[(FIRST, end), (LAST, "q")]];
    for keys in sample(1, cases) {
        let shown = at_a_terminal("watch @master_dies", keys);
        let (picture, after) =
            shown.split_once("\u{1b}[?1049l").expect("the alternate screen was not left");
        assert!(picture.contains("\u{1b}[?1049h"), "the alternate screen was not entered");
        assert!(after.contains("ended with 0"), "{after}");
        let is_on = |setting: &str| after.split([' ', ';', '\n']).any(|word| word == setting);
        assert!(is_on("icanon") && is_on("echo") && is_on("isig"), "{after}");
        assert!(shown.contains("\u{1b}[?25h"), "the cursor was not restored");
    }
}

#[cfg(unix)]
mod wall_clock {
    use super::*;

    #[test]
    #[ignore = "wall clock"]
    fn playback_starts_without_a_key() {
        let shown = at_a_terminal("watch @master_dies", &[("7000 is killed", "q")]);
        assert!(shown.contains("ended with 0"), "{shown}");
    }
}

//! Round-trip tests for the step writer, using random steps of every kind and the bundled
//! scenarios.

mod any;
mod faults;
mod questions;
mod shipped;
mod terminal;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::condition::Condition;
use crate::query::{ClientQuery, QueryTarget};
use crate::step::{LetValue, ProcessAction, Selector, WorkloadAssertion, WorkloadOperand};
use crate::units::SpanRange;
use crate::words::ArgTemplate;
use sim_core::Version;
use sim_engine::{Counter, Delay, Invariant, Schedule, Site};

use any::{limit, node, nodes, one_of, roster, rosters, span, spans, text};
use faults::{faults, pattern};
use questions::{command, comparison, condition, field, inquiry, slot};
use terminal::program;

fn word_of(length: &'static str) -> impl Strategy<Value = String> {
    length.prop_filter("reserved name", |name| !matches!(name.as_str(), "n" | "round"))
}

fn nameable() -> impl Strategy<Value = LetValue> {
    let selector = prop_oneof![
        select(vec![Selector::AnyNode, Selector::AnyMaster, Selector::AnyReplica]),
        slot().prop_map(Selector::OwnerOf),
        node().prop_map(Selector::ReplicaOf),
        node().prop_map(Selector::MasterOf),
    ];
    prop_oneof![
        selector.prop_map(LetValue::Node),
        (node(), field()).prop_map(|(node, field)| LetValue::Number(node, field))
    ]
}

fn workload_question() -> impl Strategy<Value = WorkloadAssertion> {
    let counter = || one_of(&Counter::ALL);
    let operand = prop_oneof![
        any::<u64>().prop_map(WorkloadOperand::Number),
        counter().prop_map(WorkloadOperand::Counter)
    ];
    (counter(), comparison(), operand).prop_map(|(counter, comparison, operand)| {
        WorkloadAssertion { counter, comparison, operand }
    })
}

/// Returns the index of the strategy in [`kinds`] that generates this kind of step.
fn kind(step: &Step) -> usize {
    match step {
        Step::Command(_) => 0,
        Step::Process(..) => 1,
        Step::Faults(_) => 2,
        Step::Pattern(_) => 3,
        Step::Wait(_) => 4,
        Step::WaitUntil(..) => 5,
        Step::WaitForCli(_) => 6,
        Step::Expect(_) => 7,
        Step::Send(_) => 8,
        Step::ExpectReply(_) => 9,
        Step::WaitReply(..) => 10,
        Step::Subscribe(_) => 11,
        Step::ExpectMessage(_) => 12,
        Step::WaitMessage(..) => 13,
        Step::StartWorkload(_) => 14,
        Step::StopWorkload(_) => 15,
        Step::ExpectWorkload(..) => 16,
        Step::ExpectInvariants(_) => 17,
        Step::Let(..) => 18,
        Step::Log(_) => 19,
        Step::Note(_) => 20,
        Step::AskQuestion => 21,
        Step::RestartAt(..) => 22,
        Step::Upgrade(..) => 23,
        Step::Pods(_) => 24,
        Step::WaitForPods => 25,
        Step::ExpectAlways(_) => 26,
        Step::Configure(..) => 27,
    }
}

/// Returns one strategy for each kind of step.
fn kinds(directory: &NodeDirectory) -> Vec<BoxedStrategy<Step>> {
    let name = || word_of("[a-z][a-z0-9_-]{0,6}");
    let output = text().prop_map(|text| Step::Expect(Condition::Output(text)));
    let listens = (command(), vec(text(), 1..3)).prop_map(|(command, channels)| {
        let words = std::iter::once("subscribe".to_owned()).chain(channels);
        let command = ClientQuery { command: words.map(ArgTemplate::plain).collect(), ..command };
        Step::Subscribe(ClientQuery {
            times: 1,
            has_explicit_count: false,
            target: QueryTarget::Running,
            ..command
        })
    });
    let comment = "[ -~ü“]{0,20}".prop_map(|text| Step::Note(text.trim().to_owned()));
    vec![
        program(directory).prop_map(Step::Command).boxed(),
        (one_of(&ProcessAction::ALL), nodes())
            .prop_map(|(action, nodes)| Step::Process(action, nodes))
            .boxed(),
        faults().prop_map(Step::Faults).boxed(),
        pattern().prop_map(Step::Pattern).boxed(),
        spans().prop_map(|(low, high)| Step::Wait(SpanRange { low, high })).boxed(),
        (condition(), limit()).prop_map(|(it, limit)| Step::WaitUntil(it, limit)).boxed(),
        limit().prop_map(Step::WaitForCli).boxed(),
        prop_oneof![condition().prop_map(Step::Expect), output].boxed(),
        command().prop_map(Step::Send).boxed(),
        inquiry().prop_map(Step::ExpectReply).boxed(),
        (inquiry(), limit()).prop_map(|(it, limit)| Step::WaitReply(it, limit)).boxed(),
        listens.boxed(),
        text().prop_map(Step::ExpectMessage).boxed(),
        (text(), limit()).prop_map(|(text, limit)| Step::WaitMessage(text, limit)).boxed(),
        name().prop_map(Step::StartWorkload).boxed(),
        name().prop_map(Step::StopWorkload).boxed(),
        (name(), workload_question())
            .prop_map(|(name, question)| Step::ExpectWorkload(name, question))
            .boxed(),
        prop_oneof![
            Just(Invariant::ALL.to_vec()),
            select(&Invariant::ALL[..]).prop_map(|it| vec![it])
        ]
        .prop_map(Step::ExpectInvariants)
        .boxed(),
        (name(), nameable()).prop_map(|(name, what)| Step::Let(name, what)).boxed(),
        nodes().prop_map(Step::Log).boxed(),
        comment.prop_filter("nested braces", |step| !format!("{step:?}").contains("{{")).boxed(),
        Just(Step::AskQuestion).boxed(),
        (nodes(), 1..50_000_u16)
            .prop_map(|(nodes, port)| Step::RestartAt(nodes[0], ([10, 0, 0, 9], port).into()))
            .boxed(),
        (nodes(), select(&Version::ALL[..]))
            .prop_map(|(nodes, (_, version))| Step::Upgrade(nodes, version))
            .boxed(),
        pod_step().prop_map(Step::Pods).boxed(),
        Just(Step::WaitForPods).boxed(),
        condition().prop_map(Step::ExpectAlways).boxed(),
        (nodes(), select(&["save", "requirepass", "hz"][..]), text())
            .prop_map(|(nodes, name, value)| {
                Step::Configure(nodes, sim_node::config_file::ConfigEdit::new(name, &value))
            })
            .boxed(),
    ]
}

fn pod_step() -> impl Strategy<Value = crate::step::PodStep> {
    use crate::step::{
        Budget, PodAction, PodCount, PodOptions, PodStep, Probe, ProbeCheck, Readiness,
    };
    let actions = select(&[PodAction::Delete, PodAction::Drain, PodAction::RollingRestart][..]);
    let time = || (1..100_u64).prop_map(sim_core::Span::secs);
    let times = (time(), time(), time(), time(), time());
    (actions, nodes(), one_of(&Readiness::ALL), times, 0..512_u16).prop_map(
        |(action, nodes, readiness, (downtime, grace, loading, probe_period, min_ready), bits)| {
            let has_budget = bits & 256 != 0 && action == PodAction::Drain;
            let probe = |check| Probe {
                check,
                period: probe_period,
                timeout: min_ready,
                failures: 1 + u32::from(bits),
                delay: grace,
            };
            let options = PodOptions {
                liveness: if bits % 5 == 0 { Probe::NONE } else { probe(ProbeCheck::Answers) },
                startup: if bits % 7 == 0 { probe(ProbeCheck::Tcp) } else { Probe::NONE },
                keeps_data: bits & 16 != 0 || bits & 1 == 0,
                awaits_failover: bits & 32 != 0 || bits & 4 == 0,
                rewrites_addresses: bits & 64 != 0,
                is_ordered: bits & 128 != 0,
                budget: has_budget.then_some(Budget::MinAvailable(PodCount::Percent(bits % 100))),
                timeout: if has_budget { grace } else { sim_core::Span::ZERO },
                probe_delay: loading,
                keeps_volume: bits & 1 != 0,
                keeps_address: bits & 2 != 0,
                fails_over: bits & 4 != 0,
                is_sequential: bits & 8 != 0 || action == PodAction::RollingRestart,
                readiness,
                downtime,
                grace,
                loading,
                probe_period,
                min_ready,
            };
            PodStep {
                action,
                nodes,
                options,
                is_awaited: action != PodAction::Delete || bits % 3 != 0,
            }
        },
    )
}

proptest! {
    #[test]
    fn every_kind_of_step_round_trips(
        (roster, steps) in rosters().prop_flat_map(|roster| (Just(roster.clone()), kinds(&roster)))
    ) {
        for (number, step) in steps.into_iter().enumerate() {
            prop_assert_eq!(kind(&step), number);
            let lines = match step.lines(&roster) {
                Ok(lines) => lines,
                Err(unsayable) => panic!("{unsayable}: {step:?}"),
            };
            let first = read(&lines[0], &roster).unwrap();
            let Entry::Step { at: None, after: None, duration: None, start_offset: 0, step: again } = first
            else {
                panic!("{first:?}")
            };
            prop_assert_eq!(again, without_input(&step));
            let typed = match &step {
                Step::Command(Command::RedisCli(cli)) => cli.stdin.clone(),
                _ => Vec::new(),
            };
            let lines = lines[1..].iter().map(|line| read(line, &roster).unwrap());
            let typed = typed.into_iter().map(|typed| Entry::Input(typed.text));
            prop_assert!(lines.eq(typed));
        }
    }

    #[test]
    fn timing_round_trips(
        at in prop::option::of(span()),
        after in limit(),
        lasts in limit(),
        text in "[a-z' ]{0,9}",
    ) {
        let at = at.map(|at| Time(at.0));
        let kill = Step::Process(ProcessAction::Kill, vec![NodeNo(1)]);
        let note = Step::Note(text.trim().to_owned());
        for (step, lasts) in [(kill, lasts), (note, None)] {
            let entry = Entry::Step { at, after, duration: lasts, start_offset: time_prefixes(at, after).len(), step };
            let lines = entry.lines(&roster()).unwrap();
            prop_assert_eq!(read(&lines[0], &roster()).unwrap(), entry);
        }
    }
}

/// Returns a schedule that contains every kind of process fault, a partition and a cut.
fn schedule() -> Schedule {
    let (a, b) = (NodeNo(0), NodeNo(1));
    let processes = [
        Fault::Start(a),
        Fault::Kill(a),
        Fault::Crash(a),
        Fault::Terminate(a),
        Fault::Pause(a),
        Fault::Resume(a),
        Fault::PowerOff(a),
        Fault::Partition(vec![vec![a, b]]),
        Fault::Cut(vec![(a.into(), b.into()), (b.into(), a.into())]),
    ];
    processes.into_iter().zip(1..).map(|(fault, at)| (Time(at * 500), fault)).collect()
}

#[test]
fn schedule_is_written_as_delayed_steps() {
    let lines = schedule_lines(&schedule(), Time(500), &roster()).unwrap();
    let expected = [
        "after 500us kill 7000",
        "after 1ms segfault 7000",
        "after 1500us stop 7000",
        "after 2ms pause 7000",
        "after 2500us resume 7000",
        "after 3ms power-off 7000",
        "after 3500us partition 7000 7001 | 10.0.0.1:6379 10.0.0.2:6379 7002",
        "after 4ms cut 7000 -> 7001 and 7001 -> 7000",
        "start 7000",
    ];
    assert_eq!(lines, expected);
    let early = schedule_lines(&schedule(), Time(501), &roster());
    assert_eq!(early, Err(UnwritableStep::TooEarly(Fault::Start(NodeNo(0)))));
}

#[test]
fn unwritable_steps_are_errors() {
    let node = NodeNo(0);
    let clients = [
        Fault::Cut(vec![(node.into(), Site::Beside(node))]),
        Fault::Delay(Site::Beside(node), node.into(), Delay::NONE),
        Fault::Clock(node, 5),
        Fault::Kill(node),
    ];
    for fault in clients {
        let step = Step::Faults(vec![fault.clone()]);
        assert_eq!(step.lines(&roster()), Err(UnwritableStep::NoSyntax(fault)));
    }
    let jump = |node, by| Fault::ClockJump(NodeNo(node), by);
    let misread = [
        Step::Faults(Vec::new()),
        Step::Faults(vec![jump(0, 5), jump(1, 6)]),
        Step::Faults(vec![Fault::Heal, jump(0, 5)]),
        Step::Process(ProcessAction::Kill, vec![NodeNo(99)]),
        Step::Process(ProcessAction::Kill, vec![node, node]),
        Step::Note("two\nlines".to_owned()),
        Step::Note("{{round}}".to_owned()),
        Step::Let("round".to_owned(), LetValue::Node(Selector::AnyNode)),
        Step::Expect(Condition::EachRunning(Vec::new())),
    ];
    for step in misread {
        let lines = step.lines(&roster());
        std::assert_matches!(lines, Err(UnwritableStep::DoesNotRoundTrip { .. }));
    }
}

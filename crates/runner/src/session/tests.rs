//! Tests of sessions and their replay.

use std::ops::ControlFlow;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::record::Ending;
use sim_core::{Endpoint, Ids, args};
use sim_engine::codec::bus;
use sim_node::{Flags, MessageType, PacketPool};

const CLUSTER: &str = r#"
        [config]
        cluster-node-timeout = 1000
        [cluster]
        masters = 3
        replicas-per-master = 1
        formed = true
        [script]
        steps = ["wait until cluster ok"]
    "#;

/// A cluster with little traffic, for tests in which minutes pass.
const QUIET_CLUSTER: &str = r#"
        [cluster]
        masters = 3
        formed = true
        [script]
        steps = ["wait until cluster ok"]
    "#;

fn read(text: &str) -> Result<Plan, Box<Rejected>> {
    sim_scenario::load("session", text.as_bytes(), &[])
}

fn begin() -> LiveSession<'static> {
    let file = sim_scenario::parse("session", CLUSTER.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &read).unwrap();
    session.queue_client_events();
    session
}

fn send(session: &mut LiveSession<'_>, client: u32, command: &str) {
    session.apply_client_action(client, ClientAction::Send(Arc::new(args(command.split(' ')))));
}

fn connect(session: &mut LiveSession<'_>, port: u16) -> u32 {
    let client = session.new_client();
    session.apply_client_action(
        client,
        ClientAction::Connect(([127, 0, 0, 1], port).into(), Some(50_000)),
    );
    client
}

fn replies(session: &mut LiveSession<'_>) -> Vec<ClientEvent> {
    std::iter::from_fn(|| session.take_client_event()).map(|(_, event)| event).collect()
}

#[test]
fn a_client_writes_and_a_step_kills_its_master() {
    let mut session = begin();
    let client = connect(&mut session, 7000);
    send(&mut session, client, "SET b 1");
    session.advance_to(session.now() + Span::millis(100));
    let received = replies(&mut session);
    assert!(received.contains(&ClientEvent::Reply(sim_core::Reply::ok())), "{received:?}");
    assert!(session.step("kill 7000").is_ok());
    session.advance_to(session.now() + Span::millis(10));
    assert_eq!(replies(&mut session), [ClientEvent::Closed]);
    let waited = session.step("wait until 7003 sees 7003 master within 20s").unwrap();
    assert!(waited.elapsed > Span::secs(1), "{waited:?}");
    assert_eq!(session.holds("7003 sees 7003 master"), Ok(true));
}

#[test]
fn session_continues_after_invalid_or_failed_step() {
    let mut session = begin();
    let wrong = session.step("explode").unwrap_err();
    assert!(
        wrong.kind == StepErrorKind::Invalid && wrong.message.contains("unknown step"),
        "{wrong}"
    );
    let unmet = session.step("expect 7001 sees 7000 fail").unwrap_err();
    assert_eq!(unmet.kind, StepErrorKind::Unmet, "{unmet}");
    assert!(session.step("kill 7000").is_ok());
    assert!(session.step("wait until 7001 sees 7000 fail").is_ok());
    assert!(session.step("expect 7001 sees 7000 fail").is_ok());
    let text = session.scenario().unwrap();
    assert_eq!(text.matches("expect 7001 sees 7000 fail").count(), 1, "{text}");
}

#[test]
fn node_started_by_a_step_can_be_queried() {
    let text = format!("{CLUSTER}\n[[node]]\nport = 7206\n");
    let file = sim_scenario::parse("session", text.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &read).unwrap();
    assert!(session.step("expect 7206 knows 1").is_err(), "it was never started");
    for line in ["start 7206", "expect 7206 knows 1", "kill 7206", "start 7206"] {
        let outcome = session.step(line);
        assert!(outcome.is_ok(), "{line}: {outcome:?}");
    }
    assert_eq!(session.holds("7206 state fail"), Ok(true));
}

#[test]
fn steps_and_conditions_do_not_reload_the_scenario() {
    let loads = std::cell::Cell::new(0);
    let counting = |text: &str| {
        loads.set(loads.get() + 1);
        read(text)
    };
    let file = sim_scenario::parse("session", CLUSTER.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &counting).unwrap();
    loads.set(0);
    for line in [
        "let victim = owner of slot 0",
        "listen on 7001 subscribe news",
        "send on 7002 publish news hello",
        "wait until listeners heard hello",
        "restart 7004 at 10.0.0.9",
        "redis-cli --cluster info 10.0.0.9:7004",
        "kill {victim}",
        "wait until 7001 sees {victim} fail",
    ] {
        let outcome = session.step(line);
        assert!(outcome.is_ok(), "{line}: {outcome:?}");
    }
    assert_eq!(session.holds("7000 stopped"), Ok(true));
    assert_eq!(loads.get(), 0);
    assert_eq!(replay(&session), (Ending::Done, session.fingerprint()));
}

/// Encodes a bus packet from a real server that owns no slots.
fn packet(kind: MessageType) -> Vec<u8> {
    let mut ids = Ids::new();
    let sender = ids.intern("9f876cbd724438705f7a5ee8bfda9c4d7999aaba".parse().unwrap());
    let mut packet = PacketPool::default().take(kind, sender);
    let endpoint = Endpoint { port: 7100, cport: 17_100, ..Endpoint::default() };
    packet.endpoint = ids.intern_endpoint(endpoint);
    packet.flags = Flags::MASTER;
    bus::encode(&packet, &ids)
}

#[test]
fn session_with_real_server_replays_identically() {
    let text = format!("{CLUSTER}\n[[node]]\nport = 7100\nreal = true\n");
    let file = sim_scenario::parse("session", text.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &read).unwrap();
    session.queue_client_events();
    let client = connect(&mut session, 7000);
    send(&mut session, client, "CLUSTER MEET 127.0.0.1 7100");
    let [from, to] = [7100, 17_001].map(|port| ([127, 0, 0, 1], port).into());
    for _ in 0..200 {
        session.advance_to(session.now() + Span::millis(20));
        while let Some((link, event)) = session.take_server_event() {
            match event {
                RemoteEvent::Connecting(_) => {
                    session.apply_server_action(link, RemoteAction::Accept)
                }
                RemoteEvent::Received(_) => {
                    session
                        .apply_server_action(link, RemoteAction::Send(packet(MessageType::Pong)));
                }
                RemoteEvent::Closed => {}
            }
        }
    }
    assert_eq!(session.holds("7000 sees 7100 master"), Ok(true));
    assert_eq!(session.holds("7002 sees 7100 connected"), Ok(true), "learned through gossip");
    let link = session.connect_as_server(from, to);
    session.apply_server_action(link, RemoteAction::Send(packet(MessageType::Ping)));
    session.advance_to(session.now() + Span::secs(20));
    assert_eq!(session.holds("7000 sees 7100 fail"), Ok(true), "the server stopped replying");
    let text = session.scenario().unwrap();
    let plan = read(&text).unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let again = crate::execution::run(&plan, &crate::options::Options::default(), &mut Silence);
    assert_eq!(again.summary.fingerprint, session.fingerprint());
}

fn replay(session: &LiveSession<'_>) -> (Ending, u64) {
    let plan = read(&session.scenario().unwrap());
    let plan = plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let summary =
        crate::execution::run(&plan, &crate::options::Options::default(), &mut Silence).summary;
    (summary.ending, summary.fingerprint)
}

/// Runs a step while a client increments a key once every `period` events. The step is cancelled
/// after `events` events.
fn step_with_client(
    session: &mut LiveSession<'_>,
    line: &str,
    period: u32,
    events: u32,
) -> Result<StepResult, StepError> {
    let (step, mut count, mut client) = (session.start_step(line)?, 0, None);
    let finished = step.run(&mut |simulation| {
        count += 1;
        if count % period == 0 {
            session.swap_simulation(simulation);
            let client = *client.get_or_insert_with(|| connect(session, 7000));
            send(session, client, "INCR b");
            session.swap_simulation(simulation);
        }
        if count < events { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    session.finish_step(finished)
}

fn replay_with_clients(periods: &[u32]) {
    for &period in periods {
        let mut session = begin();
        for line in [
            "wait 3s",
            "send 50 times via 7001 incr b",
            "expect 20 times on 7001 ping = PONG",
            "kill 7002 for 5s",
            "wait until 7005 sees 7005 master",
            "wait until 7002 info role = slave",
            "restart 7004",
            "flap 7001 | rest every 300ms for 2s",
            "redis-cli --cluster check 127.0.0.1:7000",
        ] {
            let outcome = step_with_client(&mut session, line, period, u32::MAX);
            assert!(outcome.is_ok(), "{line}: {outcome:?}");
        }
        let cancelled = step_with_client(&mut session, "wait 100h", period, 50);
        assert_eq!(cancelled.unwrap_err().message, "the step was interrupted");
        session.step("wait 1s..2s").unwrap();
        assert!(replies(&mut session).len() > 10);
        assert_eq!(replay(&session), (Ending::Done, session.fingerprint()), "{period}");
    }
}

#[test]
fn clients_that_act_during_steps_are_replayed_identically() {
    replay_with_clients(&[40]);
}

#[test]
#[ignore = "slow"]
fn busy_clients_are_replayed_identically() {
    replay_with_clients(&[5, 7]);
}

#[test]
fn a_wait_without_a_bound_times_out_in_the_session_and_in_its_replay() {
    let file = sim_scenario::parse("session", QUIET_CLUSTER.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &read).unwrap();
    let begin = session.now();
    assert_eq!(session.step("wait until cluster fail").unwrap_err().kind, StepErrorKind::Unmet);
    assert_eq!(session.now().since(begin), Span::secs(300));
    assert_eq!(replay(&session), (Ending::InVain, session.fingerprint()));
}

#[test]
fn the_replay_of_an_interrupted_step_stops_at_the_same_time() {
    let mut session = begin();
    step_with_client(&mut session, "send 1000000 times on 7000 incr b", 7, 100).unwrap_err();
    let plan = read(&session.scenario().unwrap()).unwrap();
    let again = crate::execution::run(&plan, &crate::options::Options::default(), &mut Silence);
    assert_eq!((again.summary.ending, again.world.now()), (Ending::Done, session.now()));
}

#[test]
fn the_limit_of_a_scenario_bounds_its_script_and_not_the_session() {
    let begin = |step: &str| {
        let text =
            format!("limit = '1m'\n{}", QUIET_CLUSTER.replace("wait until cluster ok", step));
        LiveSession::begin(&sim_scenario::parse("session", text.as_bytes(), &[]).unwrap(), &read)
    };
    for endless in ["wait until cluster fail", "redis-cli -p 7000 blpop b 0"] {
        let rejected = begin(endless).err().expect(endless);
        assert!(rejected.diagnostics[0].message.contains("limit of 1m"), "{rejected:?}");
    }
    for step in ["wait 1s", "wait 2m"] {
        assert_eq!(begin(step).unwrap().step("wait 2m").unwrap().elapsed, Span::secs(120));
    }
}

#[derive(Debug, Clone)]
enum SessionAction {
    Connect(u16),
    Send(u32, &'static str),
    Leave(u32),
    Step(&'static str),
    Pass(u64),
}

fn actions() -> impl Strategy<Value = SessionAction> {
    const COMMANDS: &[&str] =
        &["SET b 1", "GET b", "INCR c", "CLUSTER NODES", "MULTI", "EXEC", "NONSENSE"];
    const STEPS: &[&str] =
        &["kill 7000 for 2s", "pause 7001 for 3s", "wait 1s", "partition 7000 | rest for 3s"];
    prop_oneof![
        (7000..7006_u16).prop_map(SessionAction::Connect),
        (1..5_u32, select(COMMANDS)).prop_map(|(client, words)| SessionAction::Send(client, words)),
        (1..5_u32, select(COMMANDS)).prop_map(|(client, words)| SessionAction::Send(client, words)),
        (1..5_u32).prop_map(SessionAction::Leave),
        select(STEPS).prop_map(SessionAction::Step),
        (0..2_000_000_u64).prop_map(SessionAction::Pass),
    ]
}

proptest! {
    #[test]
    fn session_replays_identically(deeds in prop::collection::vec(actions(), 0..20)) {
        let mut session = begin();
        for action in deeds {
            match action {
                SessionAction::Connect(port) => drop(connect(&mut session, port)),
                SessionAction::Send(client, words) => send(&mut session, client, words),
                SessionAction::Leave(client) => session.apply_client_action(client, ClientAction::Close),
                SessionAction::Step(line) => drop(session.step(line)),
                SessionAction::Pass(micros) => session.advance_to(session.now() + Span(micros)),
            }
        }
        let text = session.scenario().unwrap();
        let plan = read(&text).unwrap_or_else(|rejected| panic!("{}", rejected.render()));
        let again = crate::execution::run(&plan, &crate::options::Options::default(), &mut Silence);
        prop_assert_eq!(again.summary.ending, Ending::Done, "{}", &text);
        prop_assert_eq!(again.summary.fingerprint, session.fingerprint(), "{}", &text);
    }
}

#[test]
fn faults_of_separate_steps_compose() {
    let mut session = begin();
    session.step("cut clients <-> 7000 for 1s").unwrap();
    session.step("isolate clients for 3s").unwrap();

    session.advance_to(session.now() + Span::secs(2));
    assert!(!session.is_reachable(NodeNo(0)));
    session.advance_to(session.now() + Span::secs(1));
    assert!(session.is_reachable(NodeNo(0)));
}

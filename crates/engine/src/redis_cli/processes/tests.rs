//! Tests that run redis-cli against stub servers.

use super::*;
use crate::network::NodeNo;
use crate::world::{ClientOwner, Program, Setup, World};
use sim_core::{Reply, Span};
use sim_node::config::Config;
use sim_node::{Boot, Ctx, Effect, Input, Termination};
use sim_store::keys::Keyspace;

/// A server that echoes each command, with three exceptions: `moved …` returns a redirection,
/// `hang-up` closes the connection and `silence` gets no reply.
struct EchoServer;

impl Program for EchoServer {
    fn start(_: Boot, ctx: &mut Ctx<'_>) -> EchoServer {
        ctx.out.effects.push(Effect::Listen);
        EchoServer
    }

    fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        let Input::Command(client, words) = input else { return };
        let text = String::from_utf8(words.join(&b' ')).unwrap();
        match text.split(' ').next() {
            Some("moved") => {
                let error = text.replacen("moved", "MOVED", 1);
                ctx.out.effects.push(Effect::Frame(client, Reply::Error(error).into()));
            }
            Some("hang-up") => ctx.out.effects.push(Effect::CloseClient(client)),
            Some("silence") => {}
            _ => ctx.out.effects.push(Effect::Frame(client, Reply::bulk(text).into())),
        }
    }

    fn tick_period(&self) -> Span {
        Span::millis(100)
    }

    fn surviving_keys(self, _: Termination) -> Option<Keyspace> {
        None
    }
}

struct ToolHarness {
    world: World<EchoServer>,
    tools: CliProcesses,
}

const TERMINAL: ShellEnvironment = ShellEnvironment {
    stdin_is_terminal: true,
    stdout_is_terminal: true,
    colours: false,
    password: None,
    cluster_yes: false,
};

impl ToolHarness {
    /// Starts servers on ports 7000 and 7001.
    fn new() -> ToolHarness {
        let config = Config { port: 7000, ..Config::default() };
        let setup = Setup::cluster(Seed(1), 2, 0, &config);
        let mut world = World::new(Setup { initial_topology: None, ..setup });
        world.start(NodeNo(0)).unwrap();
        world.start(NodeNo(1)).unwrap();
        world.run_until(Time::ZERO + Span::secs(1)).unwrap();
        ToolHarness { world, tools: CliProcesses::new(Seed(1)) }
    }

    fn start(&mut self, words: &str, typed: &[&str], kill_after: Option<u32>) -> CliId {
        let args = words.split(' ').map(str::to_owned).collect();
        let stdin_lines = typed.iter().map(|&line| line.to_owned()).collect();
        let shell = TERMINAL;
        let kill_after = kill_after.and_then(NonZeroU32::new);
        self.tools.start(
            &mut self.world,
            Invocation { args, shell, stdin_lines, kill_after_requests: kill_after },
        )
    }

    /// Runs a tool for up to a minute of virtual time.
    fn run(&mut self, tool: CliId) -> CliStatus {
        let limit = self.world.now() + Span::secs(60);
        self.run_tool(tool, limit)
    }

    /// Runs until a tool exits or blocks on input, or until `limit`.
    fn run_tool(&mut self, tool: CliId, limit: Time) -> CliStatus {
        while self.tools.status(tool) == CliStatus::Running && self.step(limit) {}
        self.tools.status(tool)
    }

    fn run_until(&mut self, time: Time) {
        while self.step(time) {}
    }

    /// Like `Simulation::step`, which cannot be used because a `Simulation` only runs Redis.
    fn step(&mut self, limit: Time) -> bool {
        let wakeup = self.tools.next_wake().filter(|&wakeup| wakeup <= limit);
        let had_event = self.world.step_or_advance(wakeup.unwrap_or(limit)).unwrap();
        while let Some((owner, notification)) = self.world.take_notification() {
            let ClientOwner::Cli(tool) = owner else { panic!("unexpected client: {owner:?}") };
            self.tools.deliver(tool, notification);
        }
        self.tools.advance(&mut self.world);
        had_event || wakeup.is_some()
    }

    fn text(&self, tool: CliId) -> String {
        self.tools.with_output(tool, |chunk| {
            chunk.iter().map(|piece| String::from_utf8_lossy(&piece.text)).collect()
        })
    }
}

#[test]
fn single_command_prints_reply_and_exits_18_1() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-p 7000 hello you", &[], None);
    assert_eq!(harness.tools.status(tool), CliStatus::Running);
    assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(0)));
    assert_eq!(harness.text(tool), "\"hello you\"\n");
}

#[test]
fn closed_port_refuses_connection_18_5() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-p 7002 hello", &[], None);
    assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(1)));
    let expected = "Could not connect to Redis at 127.0.0.1:7002: Connection refused\n";
    assert_eq!(harness.text(tool), expected);
}

#[test]
fn unknown_host_fails_to_resolve_3_1() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-h nosuch -p 7000 hello", &[], None);
    assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(1)));
    assert!(harness.text(tool).ends_with("nosuch:7000: Name or service not known\n"));
}

#[test]
fn repl_echoes_input_and_prompts_again_18_4() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-c -p 7000", &["moved 1 127.0.0.1:7001"], None);
    let question = "127.0.0.1:7000> ".to_owned();
    // The second server redirects to itself, so the client loops forever without prompting.
    let limit = harness.world.now() + Span::secs(1);
    assert_eq!(harness.run_tool(tool, limit), CliStatus::Running);
    harness.tools.interrupt(&mut harness.world, tool);
    assert_eq!(harness.tools.status(tool), CliStatus::Interrupted);

    let tool = harness.start("-p 7000", &["hello"], None);
    assert_eq!(harness.run(tool), CliStatus::WaitingForInput { question: question.clone() });
    harness.tools.type_line(&mut harness.world, tool, "hang-up");
    assert_eq!(harness.run(tool), CliStatus::WaitingForInput { question });
    harness.tools.end_input(&mut harness.world, tool);
    assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(0)));
    // The client retries once after a lost connection and then gives up.
    assert_eq!(
        harness.text(tool),
        "127.0.0.1:7000> hello\n\"hello\"\n127.0.0.1:7000> hang-up\n\
         Error: Server closed the connection\n127.0.0.1:7000> "
    );
}

#[test]
fn slow_commands_print_elapsed_time_18_4() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-p 7000", &["silence"], None);
    let later = harness.world.now() + Span::millis(1_230);
    harness.run_until(later);
    assert_eq!(harness.tools.status(tool), CliStatus::Running);
    harness.world.kill(NodeNo(0)).unwrap();
    let question = "not connected> ".to_owned();
    assert_eq!(harness.run(tool), CliStatus::WaitingForInput { question });
    let text = harness.text(tool);
    assert!(text.ends_with("Connection refused\n(1.23s)\nnot connected> "), "{text}");
}

#[test]
fn last_request_of_killed_tool_reaches_server() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-r 5 -p 7000 hello", &[], Some(3));
    assert_eq!(harness.run(tool), CliStatus::Interrupted);
    assert_eq!(harness.text(tool), "\"hello\"\n".repeat(2));
    assert_eq!(harness.tools.requests(tool), 3);
    let last = harness.tools.last_sent(tool).unwrap().to_string();
    assert_eq!(last, "127.0.0.1:7000 <- hello");
    // The tool is killed right after sending its last request, so that request is still in flight.
    assert_eq!(harness.world.stats().commands, 2);
    harness.world.run_until(harness.world.now() + Span::secs(1)).unwrap();
    assert_eq!(harness.world.stats().commands, 3);
}

#[test]
fn tool_exits_normally_below_request_limit() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-r 2 -p 7000 hello", &[], Some(3));
    assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(0)));
    assert_eq!(harness.tools.requests(tool), 2);
}

#[test]
fn tools_run_concurrently() {
    let mut harness = ToolHarness::new();
    let slow = harness.start("-r 3 -i 1 -p 7000 slow", &[], None);
    let fast = harness.start("-r 2 -i 0.25 -p 7001 fast", &[], None);
    assert_eq!(harness.run(fast), CliStatus::Exited(ExitCode(0)));
    assert_eq!(harness.tools.status(slow), CliStatus::Running);
    let times = |tool| {
        harness.tools.with_output(tool, |chunk| {
            chunk
                .iter()
                .map(|piece| piece.at.since(Time::ZERO).as_millis() / 100)
                .collect::<Vec<_>>()
        })
    };
    assert_eq!((times(fast), times(slow)), (vec![10, 12], vec![10]));
    assert_eq!(harness.run(slow), CliStatus::Exited(ExitCode(0)));
}

#[test]
fn password_prompt_waits_for_input_2_9() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("--askpass -p 7000 hello", &[], None);
    let question = "Please input password: ".to_owned();
    assert_eq!(harness.tools.status(tool), CliStatus::WaitingForInput { question });
    harness.tools.type_line(&mut harness.world, tool, "secret");
    assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(0)));
    assert_eq!(harness.text(tool), "Please input password: ******\n\"hello\"\n");
}

#[test]
fn unsupported_mode_is_reported() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-p 7000 --latency", &[], None);
    let stuck = CliRunError::Unsupported("--latency".to_owned());
    assert_eq!(harness.tools.status(tool), CliStatus::Unsupported(stuck));
}

#[test]
fn out_of_range_port_fails_to_resolve_3_1() {
    let mut harness = ToolHarness::new();
    let tool = harness.start("-p 70000 hello", &[], None);
    assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(1)));
    assert!(
        harness.text(tool).ends_with("127.0.0.1:70000: Servname not supported for ai_socktype\n")
    );
}

#[test]
fn usage_errors_go_to_stderr_and_check_results_to_stdout_2_7() {
    let mut harness = ToolHarness::new();
    for (words, on_stderr, on_stdout) in [
        ("--cluster check 127.0.0.1:7009", "Could not connect to Redis at 127.0.0.1:7009", ""),
        ("--cluster nonsense 127.0.0.1:7000", "Unknown --cluster subcommand", ""),
        ("--cluster set-timeout 127.0.0.1:7000 99", "Setting a node timeout of less than", ""),
        ("--cluster check 127.0.0.1:7000", "", "[ERR] Node 127.0.0.1:7000 is not configured"),
    ] {
        let tool = harness.start(words, &[], None);
        assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(1)), "{words}");
        let chunk = |source: TextSource| {
            harness.tools.with_output(tool, |chunk| {
                let own = chunk.iter().filter(|piece| piece.source == source);
                own.map(|piece| String::from_utf8_lossy(&piece.text)).collect::<String>()
            })
        };
        for (source, expected) in [(TextSource::Stderr, on_stderr), (TextSource::Stdout, on_stdout)]
        {
            let text = chunk(source);
            assert!(text.starts_with(expected), "{words}: {text}");
            assert_eq!(text.is_empty(), expected.is_empty(), "{words}: {text}");
        }
    }
}

/// Powers off the server while a tool is running. Returns the tool's exit time and output.
fn after_a_power_failure(words: &str, typed: &[&str], back_after: Option<Span>) -> (Time, String) {
    let mut harness = ToolHarness::new();
    let tool = harness.start(words, typed, None);
    let later = harness.world.now() + Span::secs(1);
    harness.run_until(later);
    harness.world.power_off(NodeNo(0)).unwrap();
    if let Some(span) = back_after {
        harness.run_until(later + span);
        harness.world.start(NodeNo(0)).unwrap();
    }
    assert_ne!(harness.run(tool), CliStatus::Running);
    (harness.world.now(), harness.text(tool))
}

#[test]
fn powered_off_server_times_out_after_30_seconds_18_5() {
    let (at, text) = after_a_power_failure("-p 7000 silence", &[], None);
    assert_eq!(text, "Error: recv timeout\n");
    let waited = at.since(Time::ZERO + Span::secs(2));
    assert!((29_000..29_010).contains(&waited.as_millis()), "{waited:?}");
    // The REPL exits on a timeout too.
    let (_, text) = after_a_power_failure("-p 7000", &["silence"], None);
    assert_eq!(text, "127.0.0.1:7000> silence\nError: recv timeout\n");
}

#[test]
fn rebooted_server_resets_old_connections_18_5() {
    let back = Some(Span::secs(5));
    let (at, text) = after_a_power_failure("-p 7000 silence", &[], back);
    assert_eq!(text, "Error: Connection reset by peer\n");
    assert_eq!(
        at.since(Time::ZERO).as_millis() / 1_000,
        16,
        "the first keepalive probe should detect the reset"
    );
    let cluster = "--cluster call 127.0.0.1:7000 silence";
    let (at, _) = after_a_power_failure(cluster, &[], back);
    assert!(at <= Time::ZERO + Span::secs(17), "{at:?}");
}

#[test]
fn forgotten_tools_are_freed() {
    let mut harness = ToolHarness::new();
    for _ in 0..100 {
        let tool = harness.start("-p 7000 hello", &[], None);
        assert_eq!(harness.run(tool), CliStatus::Exited(ExitCode(0)));
        assert!(!harness.tools.any_running(), "an exited tool should not count as running");
        harness.tools.forget(&mut harness.world, tool);
    }
    assert!(harness.tools.processes.is_empty());
    assert_eq!(harness.world.client_count(), 0);
}

#[test]
fn lost_idle_connection_is_detected_at_next_command_18_5() {
    let session = |end: fn(&mut World<EchoServer>)| {
        let mut harness = ToolHarness::new();
        let tool = harness.start("-p 7000", &["hello"], None);
        harness.run(tool);
        end(&mut harness.world);
        let later = harness.world.now() + Span::secs(60);
        harness.run_until(later);
        harness.world.start(NodeNo(0)).unwrap();
        harness.run_until(later + Span::secs(1));
        harness.tools.type_line(&mut harness.world, tool, "again");
        let status = harness.run(tool);
        let text = harness.text(tool);
        (status, text.strip_prefix("127.0.0.1:7000> hello\n\"hello\"\n").unwrap().to_owned())
    };
    // The server closed the connection, so the client reconnects silently.
    let (_, text) = session(|world| world.kill(NodeNo(0)).unwrap());
    assert_eq!(text, "127.0.0.1:7000> again\n\"again\"\n127.0.0.1:7000> ");
    // The keepalive probes went unanswered, so the kernel dropped the connection.
    let (status, text) = session(|world| world.power_off(NodeNo(0)).unwrap());
    assert_eq!(text, "127.0.0.1:7000> again\nError: Connection timed out\n");
    assert_eq!(status, CliStatus::Exited(ExitCode(1)));
}

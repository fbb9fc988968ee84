//! Tests that run redis-cli against stub servers.

use super::*;
use crate::network::NodeNo;
use crate::world::Setup;
use sim_node::config::Config;
use sim_node::effect::{Ctx, Effect, Input};
use sim_node::process::{Boot, Death};
use sim_store::keys::keyspace::Keyspace;
use sim_store::resp::Reply;
use sim_store::time::Span;

/// A server that echoes each command. `moved …` returns a redirection, `hang-up` closes the
/// connection and `silence` gets no reply.
struct Parrot;

impl Program for Parrot {
    fn start(_: Boot, ctx: &mut Ctx<'_>) -> Parrot {
        ctx.out.effects.push(Effect::Listen);
        Parrot
    }

    fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        let Input::Command(client, words) = input else { return };
        let text = String::from_utf8(words.join(&b' ')).unwrap();
        match text.split(' ').next() {
            Some("moved") => {
                let error = text.replacen("moved", "MOVED", 1);
                ctx.out.effects.push(Effect::Reply(client, Reply::Error(error)));
            }
            Some("hang-up") => ctx.out.effects.push(Effect::CloseClient(client)),
            Some("silence") => {}
            _ => ctx.out.effects.push(Effect::Reply(client, Reply::bulk(text))),
        }
    }

    fn tick_period(&self) -> Span {
        Span::millis(100)
    }

    fn surviving_keys(self, _: Death) -> Option<Keyspace> {
        None
    }
}

struct Stage {
    world: World<Parrot>,
    tools: Tools,
}

const TERMINAL: Shell = Shell {
    stdin_is_terminal: true,
    stdout_is_terminal: true,
    colours: false,
    password: None,
    cluster_yes: false,
};

impl Stage {
    /// Starts servers on ports 7000 and 7001.
    fn new() -> Stage {
        let config = Config { port: 7000, ..Config::default() };
        let setup = Setup::cluster(Seed(1), 2, 0, &config);
        let mut world = World::new(Setup { formed: None, ..setup });
        world.start(NodeNo(0)).unwrap();
        world.start(NodeNo(1)).unwrap();
        world.run_until(Time::ZERO + Span::secs(1)).unwrap();
        Stage { world, tools: Tools::new(Seed(1)) }
    }

    fn start(&mut self, words: &str, typed: &[&str], dies_after: Option<u32>) -> ToolNo {
        let words = words.split(' ').map(str::to_owned).collect();
        let typed = typed.iter().map(|&line| line.to_owned()).collect();
        let shell = TERMINAL;
        let dies_after = dies_after.and_then(NonZeroU32::new);
        self.tools.start(&mut self.world, Invocation { words, shell, typed, dies_after })
    }

    /// Runs a tool for up to a minute of virtual time.
    fn run(&mut self, tool: ToolNo) -> Status {
        let limit = self.world.now() + Span::secs(60);
        self.tools.run_tool(&mut self.world, tool, limit).unwrap()
    }

    fn text(&self, tool: ToolNo) -> String {
        self.tools.printed(tool, |printed| {
            printed.iter().map(|piece| String::from_utf8_lossy(&piece.text)).collect()
        })
    }
}

#[test]
fn a_command_is_answered_and_the_tool_ends_18_1() {
    let mut stage = Stage::new();
    let tool = stage.start("-p 7000 hello you", &[], None);
    assert_eq!(stage.tools.status(tool), Status::Running);
    assert_eq!(stage.run(tool), Status::Ended(ExitCode(0)));
    assert_eq!(stage.text(tool), "\"hello you\"\n");
}

#[test]
fn nobody_listens_where_no_server_is_18_5() {
    let mut stage = Stage::new();
    let tool = stage.start("-p 7002 hello", &[], None);
    assert_eq!(stage.run(tool), Status::Ended(ExitCode(1)));
    let complaint = "Could not connect to Redis at 127.0.0.1:7002: Connection refused\n";
    assert_eq!(stage.text(tool), complaint);
}

#[test]
fn an_unknown_host_name_is_not_found_3_1() {
    let mut stage = Stage::new();
    let tool = stage.start("-h nosuch -p 7000 hello", &[], None);
    assert_eq!(stage.run(tool), Status::Ended(ExitCode(1)));
    assert!(stage.text(tool).ends_with("nosuch:7000: Name or service not known\n"));
}

#[test]
fn a_dialogue_shows_what_is_typed_and_waits_for_more_18_4() {
    let mut stage = Stage::new();
    let tool = stage.start("-c -p 7000", &["moved 1 127.0.0.1:7001"], None);
    let question = "127.0.0.1:7000> ".to_owned();
    // The second server redirects to itself, so the client loops forever without prompting.
    assert_eq!(stage.run(tool), Status::Running);
    stage.tools.interrupt(&mut stage.world, tool);
    assert_eq!(stage.tools.status(tool), Status::Interrupted);

    let tool = stage.start("-p 7000", &["hello"], None);
    assert_eq!(stage.run(tool), Status::Asks { question: question.clone() });
    stage.tools.type_line(&mut stage.world, tool, "hang-up");
    assert_eq!(stage.run(tool), Status::Asks { question });
    stage.tools.end_input(&mut stage.world, tool);
    assert_eq!(stage.run(tool), Status::Ended(ExitCode(0)));
    // The client retries once after a lost connection and then gives up.
    assert_eq!(
        stage.text(tool),
        "127.0.0.1:7000> hello\n\"hello\"\n127.0.0.1:7000> hang-up\n\
         Error: Server closed the connection\n127.0.0.1:7000> "
    );
}

#[test]
fn slow_commands_have_their_time_printed_18_4() {
    let mut stage = Stage::new();
    let tool = stage.start("-p 7000", &["silence"], None);
    let later = stage.world.now() + Span::millis(1_230);
    stage.tools.run_until(&mut stage.world, later).unwrap();
    assert_eq!(stage.tools.status(tool), Status::Running);
    stage.world.kill(NodeNo(0)).unwrap();
    let question = "not connected> ".to_owned();
    assert_eq!(stage.run(tool), Status::Asks { question });
    let text = stage.text(tool);
    assert!(text.ends_with("Connection refused\n(1.23s)\nnot connected> "), "{text}");
}

#[test]
fn a_killed_tool_reads_no_reply_to_its_last_request_but_the_server_gets_it() {
    let mut stage = Stage::new();
    let tool = stage.start("-r 5 -p 7000 hello", &[], Some(3));
    assert_eq!(stage.run(tool), Status::Interrupted);
    assert_eq!(stage.text(tool), "\"hello\"\n".repeat(2));
    assert_eq!(stage.tools.requests(tool), 3);
    let last = stage.tools.last_sent(tool).unwrap().to_string();
    assert_eq!(last, "127.0.0.1:7000 <- hello");
    // The tool is killed as it sends, so the last request is still in flight.
    assert_eq!(stage.world.stats().commands, 2);
    stage.world.run_until(stage.world.now() + Span::secs(1)).unwrap();
    assert_eq!(stage.world.stats().commands, 3);
}

#[test]
fn a_tool_that_sends_too_few_requests_to_be_killed_ends_by_itself() {
    let mut stage = Stage::new();
    let tool = stage.start("-r 2 -p 7000 hello", &[], Some(3));
    assert_eq!(stage.run(tool), Status::Ended(ExitCode(0)));
    assert_eq!(stage.tools.requests(tool), 2);
}

#[test]
fn tools_work_side_by_side() {
    let mut stage = Stage::new();
    let slow = stage.start("-r 3 -i 1 -p 7000 slow", &[], None);
    let fast = stage.start("-r 2 -i 0.25 -p 7001 fast", &[], None);
    assert_eq!(stage.run(fast), Status::Ended(ExitCode(0)));
    assert_eq!(stage.tools.status(slow), Status::Running);
    let times = |tool| {
        stage.tools.printed(tool, |printed| {
            printed
                .iter()
                .map(|piece| piece.at.since(Time::ZERO).as_millis() / 100)
                .collect::<Vec<_>>()
        })
    };
    assert_eq!((times(fast), times(slow)), (vec![10, 12], vec![10]));
    assert_eq!(stage.run(slow), Status::Ended(ExitCode(0)));
}

#[test]
fn answers_arrive_when_their_questions_are_asked_2_9() {
    let mut stage = Stage::new();
    let tool = stage.start("--askpass -p 7000 hello", &[], None);
    let question = "Please input password: ".to_owned();
    assert_eq!(stage.tools.status(tool), Status::Asks { question });
    stage.tools.type_line(&mut stage.world, tool, "secret");
    assert_eq!(stage.run(tool), Status::Ended(ExitCode(0)));
    assert_eq!(stage.text(tool), "Please input password: ******\n\"hello\"\n");
}

#[test]
fn what_is_not_simulated_is_said_so() {
    let mut stage = Stage::new();
    let tool = stage.start("-p 7000 --latency", &[], None);
    let stuck = Stuck::Unsupported("--latency".to_owned());
    assert_eq!(stage.tools.status(tool), Status::Stuck(stuck));
}

#[test]
fn addresses_have_ports_of_sixteen_bits_3_1() {
    let mut stage = Stage::new();
    let tool = stage.start("-p 70000 hello", &[], None);
    assert_eq!(stage.run(tool), Status::Ended(ExitCode(1)));
    assert!(
        stage.text(tool).ends_with("127.0.0.1:70000: Servname not supported for ai_socktype\n")
    );
}

#[test]
fn mistakes_and_lost_servers_go_to_stderr_and_findings_to_stdout_2_7() {
    let mut stage = Stage::new();
    for (words, on_stderr, on_stdout) in [
        ("--cluster check 127.0.0.1:7009", "Could not connect to Redis at 127.0.0.1:7009", ""),
        ("--cluster nonsense 127.0.0.1:7000", "Unknown --cluster subcommand", ""),
        ("--cluster set-timeout 127.0.0.1:7000 99", "Setting a node timeout of less than", ""),
        ("--cluster check 127.0.0.1:7000", "", "[ERR] Node 127.0.0.1:7000 is not configured"),
    ] {
        let tool = stage.start(words, &[], None);
        assert_eq!(stage.run(tool), Status::Ended(ExitCode(1)), "{words}");
        let printed = |source: TextSource| {
            stage.tools.printed(tool, |printed| {
                let own = printed.iter().filter(|piece| piece.source == source);
                own.map(|piece| String::from_utf8_lossy(&piece.text)).collect::<String>()
            })
        };
        for (source, expected) in [(TextSource::Stderr, on_stderr), (TextSource::Stdout, on_stdout)]
        {
            let text = printed(source);
            assert!(text.starts_with(expected), "{words}: {text}");
            assert_eq!(text.is_empty(), expected.is_empty(), "{words}: {text}");
        }
    }
}

/// Powers off the server under a running tool, and returns the time at which the tool stops and its
/// output.
fn after_a_power_failure(words: &str, typed: &[&str], back_after: Option<Span>) -> (Time, String) {
    let mut stage = Stage::new();
    let tool = stage.start(words, typed, None);
    let later = stage.world.now() + Span::secs(1);
    stage.tools.run_until(&mut stage.world, later).unwrap();
    stage.world.power_off(NodeNo(0)).unwrap();
    if let Some(span) = back_after {
        stage.tools.run_until(&mut stage.world, later + span).unwrap();
        stage.world.start(NodeNo(0)).unwrap();
    }
    assert_ne!(stage.run(tool), Status::Running);
    (stage.world.now(), stage.text(tool))
}

#[test]
fn who_waits_for_a_machine_without_power_gives_up_after_half_a_minute_18_5() {
    let (at, text) = after_a_power_failure("-p 7000 silence", &[], None);
    assert_eq!(text, "Error: recv timeout\n");
    let waited = at.since(Time::ZERO + Span::secs(2));
    assert!((29_000..29_010).contains(&waited.as_millis()), "{waited:?}");
    // The REPL exits on a timeout too.
    let (_, text) = after_a_power_failure("-p 7000", &["silence"], None);
    assert_eq!(text, "127.0.0.1:7000> silence\nError: recv timeout\n");
}

#[test]
fn a_machine_that_is_up_again_knows_nothing_of_old_connections_18_5() {
    let back = Some(Span::secs(5));
    let (at, text) = after_a_power_failure("-p 7000 silence", &[], back);
    assert_eq!(text, "Error: Connection reset by peer\n");
    assert_eq!(at.since(Time::ZERO).as_millis() / 1_000, 16, "the first keepalive probe should detect the reset");
    let cluster = "--cluster call 127.0.0.1:7000 silence";
    let (at, _) = after_a_power_failure(cluster, &[], back);
    assert!(at <= Time::ZERO + Span::secs(17), "{at:?}");
}

#[test]
fn nothing_is_kept_of_tools_that_are_forgotten() {
    let mut stage = Stage::new();
    for _ in 0..100 {
        let tool = stage.start("-p 7000 hello", &[], None);
        assert_eq!(stage.run(tool), Status::Ended(ExitCode(0)));
        assert!(!stage.tools.are_at_work(), "an exited tool should not count as running");
        stage.tools.forget(&mut stage.world, tool);
    }
    assert!(stage.tools.tools.is_empty());
    assert_eq!(stage.world.client_count(), 0);
}

#[test]
fn what_became_of_an_idle_connection_shows_at_the_next_command_18_5() {
    let session = |end: fn(&mut World<Parrot>)| {
        let mut stage = Stage::new();
        let tool = stage.start("-p 7000", &["hello"], None);
        stage.run(tool);
        end(&mut stage.world);
        let later = stage.world.now() + Span::secs(60);
        stage.tools.run_until(&mut stage.world, later).unwrap();
        stage.world.start(NodeNo(0)).unwrap();
        stage.tools.run_until(&mut stage.world, later + Span::secs(1)).unwrap();
        stage.tools.type_line(&mut stage.world, tool, "again");
        let status = stage.run(tool);
        let text = stage.text(tool);
        (status, text.strip_prefix("127.0.0.1:7000> hello\n\"hello\"\n").unwrap().to_owned())
    };
    // The server closed the connection, so the client reconnects silently.
    let (_, text) = session(|world| world.kill(NodeNo(0)).unwrap());
    assert_eq!(text, "127.0.0.1:7000> again\n\"again\"\n127.0.0.1:7000> ");
    // The keepalive probes went unanswered, so the kernel dropped the connection.
    let (status, text) = session(|world| world.power_off(NodeNo(0)).unwrap());
    assert_eq!(text, "127.0.0.1:7000> again\nError: Connection timed out\n");
    assert_eq!(status, Status::Ended(ExitCode(1)));
}

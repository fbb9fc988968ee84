//! Classifies steps by their effect on the cluster.
//!
//! A Redis command has the same kind however it is sent: as a step of its own, with redis-cli, typed
//! into a session, with `--cluster call`, or by `send`, `expect` or `wait until`.

use crate::step::{Command, ProcessAction, RedisCli, Step, TerminalInput};
use sim_core::args;
use sim_node::clients::command::{is_query, may_write, spec_of};

/// The kinds of steps, in ascending order of their effect on the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum StepKind {
    /// Reads or prints something. Comments and `let` belong here too.
    Query,
    Assertion,
    Wait,
    /// Writes data or subscribes, as an application would.
    ClientCommand,
    /// Changes the cluster on purpose, as an operator would.
    Operation(Operation),
    /// Injects a fault, or ends one.
    Fault,
}

/// The things that an operator does to a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Operation {
    /// Any other administrative command, such as CONFIG SET, BGSAVE or CLUSTER BUMPEPOCH.
    Administer,
    Start,
    Stop,
    Restart,
    /// Selects the release for a node's next start.
    Upgrade,
    /// Edits redis.conf for a node's next start.
    Configure,
    /// Deletes, drains or rolls out pods.
    ReplacePods,
    Create,
    /// `add-node` or CLUSTER MEET.
    AddNode,
    /// `del-node`.
    RemoveNode,
    Forget,
    Reset,
    /// Adds or deletes slots without moving keys.
    AssignSlots,
    /// A reshard or rebalance, `--cluster fix`, or one of their commands.
    MoveSlots,
    /// Gives a node another master.
    Replicate,
    Failover,
}

impl StepKind {
    /// Returns the kind of a Redis command.
    #[must_use]
    pub fn of_command(words: &[String]) -> StepKind {
        let Some(spec) = spec_of(words) else { return StepKind::Query };
        let subcommand = words.get(1).map(|word| word.to_ascii_lowercase()).unwrap_or_default();
        let is_status = words.get(2).is_some_and(|word| word.eq_ignore_ascii_case("status"));

        let operation = match (spec.name, subcommand.as_str()) {
            ("debug", "sleep" | "segfault" | "assert" | "panic" | "oom") => return StepKind::Fault,
            ("cluster", "migration") if is_status => return StepKind::Query,
            _ if is_query(words) => return StepKind::Query,

            ("cluster", "meet") => Operation::AddNode,
            ("cluster", "forget") => Operation::Forget,
            ("cluster", "reset") => Operation::Reset,
            (
                "cluster",
                "addslots" | "addslotsrange" | "delslots" | "delslotsrange" | "flushslots",
            ) => Operation::AssignSlots,
            ("cluster", "setslot" | "migration" | "migrateslots" | "cancelslotmigrations")
            | ("migrate", _) => Operation::MoveSlots,
            ("cluster", "replicate") | ("replicaof" | "slaveof", _) => Operation::Replicate,
            ("cluster", "failover") | ("failover", _) => Operation::Failover,
            ("shutdown", _) => Operation::Stop,
            ("cluster" | "config" | "acl" | "save" | "bgsave" | "bgrewriteaof", _)
            | ("client", "pause" | "unpause" | "kill")
            | ("debug", "reload" | "loadaof" | "change-repl-id") => Operation::Administer,
            _ => return StepKind::ClientCommand,
        };
        StepKind::Operation(operation)
    }

    /// Returns true if a Redis command is SHUTDOWN or DEBUG SEGFAULT.
    pub(crate) fn ends_server(words: &[String]) -> bool {
        let is =
            |index: usize, name| words.get(index).is_some_and(|it| it.eq_ignore_ascii_case(name));
        is(0, "shutdown") || (is(0, "debug") && is(1, "segfault"))
    }

    /// Returns true for a fault or an operation.
    #[must_use]
    pub fn changes_cluster(self) -> bool {
        matches!(self, StepKind::Fault | StepKind::Operation(_))
    }
}

impl Step {
    /// Returns the kind of this step. For a session, that is the highest kind among its commands.
    #[must_use]
    pub fn kind(&self) -> StepKind {
        match self {
            Step::Process(action, _) => action.kind(),
            Step::RestartAt(..) => StepKind::Operation(Operation::Restart),
            Step::Upgrade(..) => StepKind::Operation(Operation::Upgrade),
            Step::Configure(..) => StepKind::Operation(Operation::Configure),
            Step::Pods(_) => StepKind::Operation(Operation::ReplacePods),
            Step::Faults(_) | Step::Pattern(_) => StepKind::Fault,

            Step::Command(command) => command.kind(),
            Step::Send(query) => StepKind::of_command(&Vec::from_iter(query.command_at(0))),
            Step::Subscribe(_) | Step::StartWorkload(_) | Step::StopWorkload(_) => {
                StepKind::ClientCommand
            }

            Step::ExpectReply(query) | Step::WaitReply(query, _) => {
                let kind = StepKind::of_command(&Vec::from_iter(query.command_at(0)));
                if kind.changes_cluster() {
                    return kind;
                }
                if matches!(self, Step::WaitReply(..)) {
                    StepKind::Wait
                } else {
                    StepKind::Assertion
                }
            }
            Step::Wait(_)
            | Step::WaitUntil(..)
            | Step::WaitMessage(..)
            | Step::WaitForCli(_)
            | Step::WaitForPods => StepKind::Wait,
            Step::Expect(_)
            | Step::ExpectAlways(_)
            | Step::ExpectMessage(_)
            | Step::ExpectWorkload(..)
            | Step::ExpectInvariants(_)
            | Step::AskQuestion => StepKind::Assertion,
            Step::Let(..) | Step::Log(_) | Step::Note(_) => StepKind::Query,
        }
    }

    /// Returns true if this step, or any command of its session, is `operation`.
    #[must_use]
    pub fn performs(&self, operation: Operation) -> bool {
        let kind = StepKind::Operation(operation);
        match self {
            Step::Command(Command::RedisCli(cli)) if cli.is_session() => {
                cli.stdin.iter().any(|line| StepKind::of_command(&line.words()) == kind)
            }
            _ => self.kind() == kind,
        }
    }

    /// Returns true if this step sends a command that can change a key. Workloads do not count.
    #[must_use]
    pub fn may_write(&self) -> bool {
        self.commands().into_iter().any(|words| may_write(&args(words)))
    }

    /// Returns true if this step sends a command that names a key.
    #[must_use]
    pub fn uses_key(&self) -> bool {
        let mut specs = self.commands().into_iter().filter_map(|words| spec_of(&words));
        specs.any(|spec| spec.keys.first != 0)
    }

    /// Returns the Redis commands that this step sends, each as its words.
    #[must_use]
    pub fn commands(&self) -> Vec<Vec<String>> {
        let mut commands = match self {
            Step::Command(Command::RedisCli(cli)) => {
                let typed = cli.stdin.iter().map(|line| line.words());
                typed.chain([cli.command().to_vec(), cli.called_command().to_vec()]).collect()
            }
            Step::Command(Command::Input(TerminalInput::Line(line))) => vec![line.words()],
            Step::Send(query) | Step::ExpectReply(query) | Step::WaitReply(query, _) => {
                vec![query.command_at(0).collect()]
            }
            _ => Vec::new(),
        };
        commands.retain(|words| !words.is_empty());
        commands
    }

    /// Returns true for any `wait` step, even one that retries an operation.
    #[must_use]
    pub fn is_wait(&self) -> bool {
        matches!(self, Step::WaitReply(..)) || self.kind() == StepKind::Wait
    }
}

impl ProcessAction {
    fn kind(self) -> StepKind {
        match self {
            ProcessAction::Start => StepKind::Operation(Operation::Start),
            ProcessAction::Stop => StepKind::Operation(Operation::Stop),
            ProcessAction::Restart => StepKind::Operation(Operation::Restart),
            ProcessAction::Kill
            | ProcessAction::Segfault
            | ProcessAction::Pause
            | ProcessAction::Resume
            | ProcessAction::PowerOff
            | ProcessAction::Reboot => StepKind::Fault,
        }
    }
}

impl Command {
    fn kind(&self) -> StepKind {
        match self {
            Command::RedisCli(cli) => cli.kind(),
            Command::Server(_) => StepKind::Operation(Operation::Start),
            Command::Input(TerminalInput::Line(line)) => StepKind::of_command(&line.words()),
            Command::Input(TerminalInput::Interrupt)
            | Command::Version
            | Command::Cat(_)
            | Command::NoOp
            | Command::Password(_)
            | Command::PipedLogs(..) => StepKind::Query,
        }
    }
}

impl RedisCli {
    /// Returns the kind of the step that runs this redis-cli.
    #[must_use]
    pub fn kind(&self) -> StepKind {
        if self.is_session() {
            let kinds = self.stdin.iter().map(|line| StepKind::of_command(&line.words()));
            return kinds.max().unwrap_or(StepKind::Query);
        }
        let Some(subcommand) = self.cluster_command() else {
            return StepKind::of_command(self.command());
        };

        StepKind::Operation(match subcommand {
            "create" => Operation::Create,
            "add-node" => Operation::AddNode,
            "del-node" => Operation::RemoveNode,
            "reshard" | "rebalance" | "fix" => Operation::MoveSlots,
            "set-timeout" => Operation::Administer,
            "import" => return StepKind::ClientCommand,
            "call" => return StepKind::of_command(self.called_command()),
            _ => return StepKind::Query,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn kind(lines: &[&str]) -> StepKind {
        first_step(lines).kind()
    }

    #[track_caller]
    fn first_step(lines: &[&str]) -> Step {
        let text = format!(
            "cluster = {{ masters = 3, formed = true, version = 'redis-8.10' }}\n\
             script = {{ strict = false, steps = {lines:?} }}"
        );
        crate::load("a.toml", text.as_bytes(), &[]).unwrap().steps[0].step.clone()
    }

    #[test]
    fn a_command_has_the_same_kind_however_it_is_typed() {
        for (command, expected) in [
            ("cluster failover force", StepKind::Operation(Operation::Failover)),
            ("CLUSTER FORGET {7001.id}", StepKind::Operation(Operation::Forget)),
            ("cluster setslot 0 stable", StepKind::Operation(Operation::MoveSlots)),
            ("config set appendonly yes", StepKind::Operation(Operation::Administer)),
            ("shutdown nosave", StepKind::Operation(Operation::Stop)),
            ("debug sleep 1", StepKind::Fault),
            ("set failover forget", StepKind::ClientCommand),
            ("config get appendonly", StepKind::Query),
            ("cluster nodes", StepKind::Query),
            ("cluster migration status all", StepKind::Query),
        ] {
            for prefix in [
                "on 7000",
                "on all",
                "send on 7000",
                "redis-cli -c -p 7000",
                "after 1s redis-cli -p 7000",
                "beside 7001: redis-cli -p 7000",
                "127.0.0.1:7000>",
                "redis-cli --cluster call 127.0.0.1:7000",
                "redis-cli -a call --cluster call --cluster-only-masters 127.0.0.1:7000",
            ] {
                assert_eq!(kind(&[&format!("{prefix} {command}")]), expected, "{prefix} {command}");
            }
            assert_eq!(kind(&["redis-cli -p 7000", "> ping", &format!("> {command}")]), expected);

            let checked = kind(&[&format!("expect on 7000 {command} contains OK")]);
            let unless_change =
                if expected.changes_cluster() { expected } else { StepKind::Assertion };
            assert_eq!(checked, unless_change, "{command}");
        }
    }

    #[test]
    fn a_session_performs_each_of_its_operations() {
        let session =
            first_step(&["redis-cli -p 7000", "> cluster forget {7001.id}", "> cluster reset"]);
        assert!(session.performs(Operation::Forget) && session.performs(Operation::Reset));
        assert!(!session.performs(Operation::Failover));
    }

    #[test]
    fn other_steps_have_their_kind() {
        for (step, expected) in [
            ("kill 7000", StepKind::Fault),
            ("isolate 7000 for 1s", StepKind::Fault),
            ("restart 7000", StepKind::Operation(Operation::Restart)),
            ("configure all hz 5", StepKind::Operation(Operation::Configure)),
            ("rolling restart", StepKind::Operation(Operation::ReplacePods)),
            ("failover 7000", StepKind::Operation(Operation::Failover)),
            (
                "redis-cli --cluster rebalance 127.0.0.1:7000",
                StepKind::Operation(Operation::MoveSlots),
            ),
            ("redis-cli --cluster check 127.0.0.1:7000", StepKind::Query),
            ("wait until get a = 1", StepKind::Wait),
            ("expect cluster is ok for 1s", StepKind::Assertion),
            ("# kill 7000", StepKind::Query),
        ] {
            assert_eq!(kind(&[step]), expected, "{step}");
        }
    }
}

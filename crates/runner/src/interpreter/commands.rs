//! Steps that run a program at the simulated terminal.

use crate::halt::RunResult;
use crate::interpreter::conditions::was_removed;
use crate::interpreter::output_check::{OutputSource, StoredOutput};
use crate::interpreter::{Backend, ClusterView, ScriptEvent};
use crate::record::{Channel, CliStart, Job, RecordEvent};
use sim_engine::redis_cli::ExitCode;
use sim_engine::{NodeNo, ProcessStatus};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{CatFile, CliRunMode, Command, RedisCli};
use sim_scenario::{Filter, FilterOutput, NodeFile, argv};

impl dyn Backend<'_> + '_ {
    /// Echoes a command at the prompt and runs it. `text` is the step as written.
    pub(super) fn run_command(&mut self, command: &Command, text: &str) -> RunResult {
        if let Command::RedisCli(cli) = command {
            if let Some(moved) = self.with_current_addresses(cli) {
                return self.run_command(&Command::RedisCli(moved), text);
            }
            if let Some(error) = self.container_error(cli) {
                return self.fail_to_start(cli, &error);
            }
            // A bare Redis command, such as `GET a`, is first given a node to connect to.
            if let Some(connected) = self.clis_for_bare_command(cli) {
                return self.run_sequentially(connected, text);
            }
            self.notify(ScriptEvent::RedisCli(cli))?;
        }

        // The output of redis-cli is only stored when it exits.
        self.script_mut().begin_output(match command {
            Command::Version | Command::Cat(_) | Command::PipedLogs(..) => OutputSource::Text,
            _ => OutputSource::Missing,
        });
        self.emit(RecordEvent::Command(self.prompt_line(command, text)))?;

        match command {
            Command::RedisCli(cli) => {
                self.announce_cli(cli, None);
                self.supervise(cli.hosts.supervisor);
                self.watch_cli_failover(cli);
                self.run_redis_cli(&self.with_password(cli))
            }
            Command::Version => self.print(Channel::Stdout, &self.server_version()),
            Command::Server(node) => self.run_server(*node),
            Command::Cat(document) => {
                let output = self.file_output(document);
                output.iter().try_for_each(|(channel, text)| self.print(*channel, text))
            }
            Command::PipedLogs(nodes, filters) => self.filter_logs(nodes, filters),
            Command::Password(password) => {
                self.script_mut().password =
                    if password.is_empty() { None } else { Some(password.clone()) };
                Ok(())
            }
            Command::NoOp => Ok(()),
            Command::Input(_) => unreachable!("input is always delayed"),
        }
    }

    /// Runs a delayed command other than redis-cli, without advancing the clock.
    pub(super) fn run_delayed_command(
        &mut self,
        command: &Command,
        step: &PlannedStep,
    ) -> RunResult {
        let output = match command {
            Command::Version => vec![(Channel::Stdout, self.server_version())],
            Command::Cat(document) => self.file_output(document),
            _ => Vec::new(),
        };

        self.emit_between_commands(RecordEvent::Command(step.text.clone()))?;
        for (channel, text) in output {
            self.emit_between_commands(RecordEvent::Output(Job::Foreground, channel, text))?;
        }
        if let Command::Server(node) = *command {
            self.start_server(step, node)?;
        }
        Ok(())
    }

    /// Emits a record now, or once the foreground command has finished.
    fn emit_between_commands(&mut self, record: RecordEvent) -> RunResult {
        if self.script().is_terminal_busy {
            self.script_mut().held_records.push(record);
            return Ok(());
        }
        self.emit(record)
    }

    /// Returns the invocation with the current addresses of the nodes that it names, if it names any.
    pub(super) fn with_current_addresses(&self, cli: &RedisCli) -> Option<RedisCli> {
        cli.with_current_addresses(&self.plan().roster, |node| self.view().address(node))
    }

    fn fail_to_start(&mut self, cli: &RedisCli, error: &str) -> RunResult {
        self.emit(RecordEvent::Command(cli.display_text()))?;
        self.emit(RecordEvent::Output(Job::Foreground, Channel::Stderr, error.to_owned()))?;
        self.emit(RecordEvent::Exited(Job::Foreground, 1))?;
        self.script_mut().set_cli_output(cli.clone(), error.to_owned(), "", 1);

        // The attempt takes time, so a pause that only refuses a command still has an effect.
        if cli.hosts.container.is_some_and(|node| self.is_frozen(node)) {
            self.advance(self.now() + self.plan().header.cli_startup)?;
        }
        Ok(())
    }

    pub(super) fn announce_cli(&mut self, cli: &RedisCli, delayed_step: Option<&str>) {
        if self.active_sink().is_none() {
            return;
        }
        let target = self.target_of(cli);
        let start = CliStart {
            at: self.now(),
            cli: cli.clone(),
            target,
            delayed_step: delayed_step.map(str::to_owned),
        };
        if let Some(sink) = self.active_sink() {
            sink.hooks().cli_started(&start);
        }
    }

    /// Returns the node to which redis-cli connects. A node that is down may have lost its address to
    /// another.
    pub(crate) fn target_of(&self, cli: &RedisCli) -> Option<NodeNo> {
        let address = cli.server_address()?;
        let view = self.view();
        let nodes = self.plan().roster.all().filter(|&node| view.address(node) == address);
        nodes.min_by_key(|&node| self.status(node) == ProcessStatus::Down)
    }

    /// Returns the line that the transcript shows for a command.
    fn prompt_line(&self, command: &Command, text: &str) -> String {
        let Command::RedisCli(cli) = command else { return text.to_owned() };
        match cli.mode {
            CliRunMode::SameSideAsNode(node) => {
                format!("{} # beside {}", cli.display_text(), self.plan().name(node))
            }
            _ => cli.display_text(),
        }
    }

    /// Runs each redis-cli, and keeps the output of all of them for `expect output`.
    fn run_sequentially(&mut self, invocations: Vec<RedisCli>, text: &str) -> RunResult {
        let mut outputs = Vec::new();
        for cli in invocations {
            self.run_command(&Command::RedisCli(cli), text)?;
            let script = self.script();
            outputs.push(StoredOutput {
                text: script.output.clone(),
                source: script.output_source.clone(),
            });
        }

        let script = self.script_mut();
        script.output = outputs.iter().map(|output| output.text.as_str()).collect();
        // A pipeline can hide an error, so the output alone does not show it.
        if let Some(failed) =
            outputs.iter().find(|output| output.as_checked().unexpected_error().is_some())
        {
            script.output_source = failed.source.clone();
        }
        if outputs.len() > 1
            && let OutputSource::RedisCli(combined) = &mut script.output_source
        {
            combined.per_node = outputs;
        }
        Ok(())
    }

    /// Returns a redis-cli for each target of a bare Redis command (one without `redis-cli`).
    pub(super) fn clis_for_bare_command(&self, cli: &RedisCli) -> Option<Vec<RedisCli>> {
        let CliRunMode::Direct(named) = cli.mode else { return None };
        let mut nodes =
            cli.targets.as_ref().map_or_else(Vec::new, |target| self.target_nodes(target));
        // Even if no node is running, redis-cli runs once and reports the refused connection.
        if nodes.is_empty() {
            let node = named.or_else(|| first_running_node(self.plan(), &*self.view()));
            nodes.push(node.unwrap_or(NodeNo(0)));
        }
        Some(nodes.into_iter().map(|node| cli.connected_to(self.view().address(node))).collect())
    }

    /// Passes the exported password as options, which every backend supports. As in redis-cli, the
    /// command's own `-a` takes precedence.
    pub(super) fn with_password(&self, cli: &RedisCli) -> RedisCli {
        let mut cli = cli.clone();
        if let Some(password) = &self.script().password {
            cli.words.splice(0..0, argv!["--no-auth-warning", "-a", password]);
        }
        cli
    }

    fn print(&mut self, channel: Channel, text: &str) -> RunResult {
        if text.is_empty() {
            return Ok(());
        }
        self.script_mut().output.push_str(text);
        self.emit(RecordEvent::Output(Job::Foreground, channel, text.to_owned()))
    }

    /// Pipes whole logs, one after another. Like grep, it prefixes each line with its source.
    fn filter_logs(&mut self, nodes: &[NodeNo], filters: &[Filter]) -> RunResult {
        let mut text = String::new();
        for &node in nodes {
            let name = self.plan().name(node);
            let log = self.file(node, NodeFile::Log).unwrap_or_default();
            text.extend(log.lines().map(|line| format!("{name}: {line}\n")));
        }

        let logs = FilterOutput { output: text.into_bytes(), code: ExitCode(0) };
        let filtered = run_pipeline(filters, logs);
        self.print(Channel::Stdout, &String::from_utf8_lossy(&filtered.output))
    }

    /// Returns the output of `cat`.
    fn file_output(&mut self, document: &CatFile) -> Vec<(Channel, String)> {
        let mut output = Vec::new();
        let text = self.file(document.node, document.file);
        if text.is_none() {
            let message = format!("cat: {}: No such file or directory\n", document.path);
            output.push((Channel::Stderr, message));
        }
        let first =
            FilterOutput { output: text.unwrap_or_default().into_bytes(), code: ExitCode(0) };
        let ended = run_pipeline(&document.filters, first);
        if !ended.output.is_empty() {
            output.push((Channel::Stdout, String::from_utf8_lossy(&ended.output).into_owned()));
        }
        output
    }
}

/// Returns the first running node, preferring members that have not been removed.
pub(super) fn first_running_node(plan: &Plan, view: &dyn ClusterView) -> Option<NodeNo> {
    let is_running = |node: &NodeNo| view.status(*node) == ProcessStatus::Running;

    let mut members = plan.roster.members().filter(is_running);
    let member = members.find(|&node| !was_removed(plan, view, node));
    member.or_else(|| plan.roster.all().find(is_running))
}

/// Passes a program's output through a pipeline. The result has the exit code of the last filter.
pub fn run_pipeline(filters: &[Filter], first: FilterOutput) -> FilterOutput {
    filters.iter().fold(first, |input, filter| filter.run(&input.output))
}

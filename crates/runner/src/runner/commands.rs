//! What is typed at the terminal: redis-server, cat, and redis-cli, which has a file of its own.

use crate::runner::record::{Channel, Job, What};
use crate::runner::{RunResult, Runner};
use sim_engine::admin::ExitCode;
use sim_engine::network::NodeNo;
use sim_engine::world::ProcessStatus;
use sim_scenario::files::DocumentFile;
use sim_scenario::shell::{Ended, Filter};
use sim_scenario::step::{Command, Document, Manner, ProcessAction, RedisCli};
use sim_store::rules::Version;

/// What `redis-server -v` prints.
fn version(version: Version) -> String {
    let product = version.product();
    format!(
        "{product} server v={version} sha=00000000:0 malloc=jemalloc-5.1.0 bits=64 \
         build=a0976c4a01bcd8ee\n"
    )
}

impl Runner<'_> {
    pub(super) fn command(&mut self, command: &Command, text: &str) -> RunResult {
        if let Command::RedisCli(cli) = command
            && let Some(connected) = self.connect_direct(cli)
        {
            return self.command(&Command::RedisCli(connected), text);
        }
        if let Command::RedisCli(cli) = command {
            self.note_before(cli)?;
        }
        self.output.clear();
        let line = match command {
            Command::RedisCli(cli) => match cli.manner {
                Manner::Beside(node) => {
                    format!("{} # beside {}", cli.shown(), self.plan.name(node))
                }
                _ => cli.shown(),
            },
            _ => text.to_owned(),
        };
        self.say(What::Command(line))?;
        match command {
            Command::RedisCli(cli) => self.redis_cli(cli),
            Command::Version => self.print(Channel::Stdout, &version(self.plan.version())),
            Command::Server(node) => {
                self.launch(ProcessAction::Start, *node)?;
                self.wait_for_ports(*node)
            }
            Command::Show(document) => self.show_file(document),
            Command::Nothing => Ok(()),
        }
    }

    /// Fills in the address for a Redis command that is written as a step.
    pub(super) fn connect_direct(&self, cli: &RedisCli) -> Option<RedisCli> {
        let Manner::Direct(node) = cli.manner else { return None };
        let world = &self.stage.world;
        let runs = |node: &NodeNo| world.status(*node) == ProcessStatus::Running;
        let roster = &self.plan.roster;
        let node = node.or_else(|| roster.members().chain(roster.all()).find(runs));
        Some(cli.connected_to(world.address(node.unwrap_or(NodeNo(0)))))
    }

    fn print(&mut self, channel: Channel, text: &str) -> RunResult {
        if text.is_empty() {
            return Ok(());
        }
        self.output.push_str(text);
        self.say(What::Output(Job::Foreground, channel, text.to_owned()))
    }

    fn show_file(&mut self, document: &Document) -> RunResult {
        let text = self.file(document.node, document.file);
        if text.is_none() {
            let message = format!("cat: {}: No such file or directory\n", document.path);
            self.print(Channel::Stderr, &message)?;
        }
        let first = Ended { output: text.unwrap_or_default().into_bytes(), code: ExitCode(0) };
        let ended = put_through(&document.filters, first);
        self.print(Channel::Stdout, &String::from_utf8_lossy(&ended.output))
    }

    /// The text of a node's file, if it exists.
    fn file(&self, node: NodeNo, file: DocumentFile) -> Option<String> {
        match file {
            DocumentFile::Config => {
                let lines = self.stage.world.config_lines(node);
                Some(lines.iter().map(|line| format!("{line}\n")).collect())
            }
            DocumentFile::Nodes => self.stage.world.nodes_conf(node),
            DocumentFile::Log => {
                let logs = self.logs.borrow();
                let text: String = logs.all_of(node).map(|line| format!("{line}\n")).collect();
                (!text.is_empty()).then_some(text)
            }
        }
    }
}

/// What is left of a program's output behind a pipe. The last program's exit code counts.
pub fn put_through(filters: &[Filter], first: Ended) -> Ended {
    filters.iter().fold(first, |input, filter| filter.run(&input.output))
}

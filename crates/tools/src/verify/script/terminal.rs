//! What is typed at the terminal.

use std::process::Command as Process;
use std::thread;

use crate::real::GLANCE;
use crate::real::checked::CheckedCli;
use crate::verify::cluster::wall;
use crate::verify::script::{Outcome, RealRun};
use sim_engine::admin::ExitCode;
use sim_engine::network::NodeNo;
use sim_runner::runner::commands::put_through;
use sim_runner::runner::record::{Channel, Ending, Job, LogLine, Took, What};
use sim_scenario::shell::Ended;
use sim_scenario::step::{Command, Document, Manner, ProcessAction, RedisCli};
use sim_store::text::log::{Level, Role};

impl RealRun<'_, '_> {
    pub(super) fn command(&mut self, command: &Command, text: &str) -> Outcome {
        if let Command::RedisCli(cli) = command
            && let Manner::Direct(node) = cli.manner
        {
            let roster = &self.plan.roster;
            let first =
                || roster.members().chain(roster.all()).find(|&node| self.cluster.is_up(node));
            let cli = cli.connected_to(roster.address(node.or_else(first).unwrap_or(NodeNo(0))));
            let line = cli.line.clone();
            return self.command(&Command::RedisCli(cli), &line);
        }
        self.output.clear();
        if self.is_beside {
            self.say(What::Step(text.to_owned(), Took::default()));
        } else {
            self.say(What::Command(shown(command, text)));
        }
        match command {
            Command::RedisCli(cli) => self.redis_cli(cli),
            Command::Version => {
                let mut program = Process::new(self.cluster.program());
                let output = program.arg("--version").output();
                let text = output.map(|output| output.stdout).unwrap_or_default();
                self.print(&String::from_utf8_lossy(&text));
                Ok(())
            }
            Command::Server(node) => self.process(ProcessAction::Start, &[*node]),
            Command::Show(document) => {
                self.show(document);
                Ok(())
            }
            Command::Nothing => Ok(()),
        }
    }

    pub(super) fn print(&mut self, text: &str) {
        if !text.is_empty() {
            self.output.push_str(text);
            self.say(What::Output(Job::Foreground, Channel::Stdout, text.to_owned()));
        }
    }

    pub(super) fn show(&mut self, document: &Document) {
        let text = self.cluster.file(document.node, document.file);
        if text.is_none() {
            self.print(&format!("cat: {}: No such file or directory\n", document.path));
        }
        let first = Ended { output: text.unwrap_or_default().into_bytes(), code: ExitCode(0) };
        let ended = put_through(&document.filters, first);
        self.print(&String::from_utf8_lossy(&ended.output));
    }

    pub(super) fn redis_cli(&mut self, cli: &RedisCli) -> Outcome {
        let here = self.cluster.addresses.redis_cli(cli);
        let mut program = self.cluster.start_client(&here)?;
        let (mut typed, mut answered) = (here.typed.iter(), 0);
        let mut is_open = here.is_session() || here.reads_argument();
        loop {
            self.do_what_is_due()?;
            if program.exit_code().is_some() {
                break;
            }
            let shown = program.shown();
            if here.reads_argument() && is_open {
                for line in typed.by_ref() {
                    program.type_line(&line.text)?;
                }
                program.end_input();
                is_open = false;
            } else if shown.len() > answered && asks(&shown, here.is_session()) {
                answered = shown.len();
                match typed.next() {
                    Some(line) => program.type_line(&line.text)?,
                    None if is_open => {
                        program.end_input();
                        is_open = false;
                    }
                    None => {
                        program.kill();
                        let question = shown.lines().last().unwrap_or_default().to_owned();
                        return self.fail(Ending::Impossible, "an answer is missing", question);
                    }
                }
            } else if cli.manner == Manner::Background && typed.len() == 0 {
                self.background = Some((cli.clone(), program));
                return Ok(());
            }
            self.check_limit()?;
            thread::sleep(GLANCE / 2);
        }
        let job = if self.is_beside { Job::Beside(0) } else { Job::Foreground };
        self.conclude(cli, program, job);
        Ok(())
    }

    pub(super) fn conclude(&mut self, cli: &RedisCli, mut program: CheckedCli, job: Job) {
        let code = program.exit_code().and_then(|code| u8::try_from(code).ok()).unwrap_or(255);
        let (shown, piped) = program.into_output();
        let shown = self.cluster.addresses.text(&shown);
        let output = self.cluster.addresses.text(&piped).into_bytes();
        let mut ended = Ended { output: Vec::new(), code: ExitCode(code) };
        if !cli.filters.is_empty() {
            ended = put_through(&cli.filters, Ended { output, code: ExitCode(code) });
        }
        let text = shown + &String::from_utf8_lossy(&ended.output);
        self.output.clone_from(&text);
        if !text.is_empty() {
            self.say(What::Output(job, Channel::Stdout, text));
        }
        self.say(What::Exited(job, ended.code.0));
    }

    pub(super) fn end_background(&mut self) -> Outcome {
        let Some((cli, mut program)) = self.background.take() else { return Ok(()) };
        if program.exit_code().is_none() {
            program.kill();
        }
        self.conclude(&cli, program, Job::Background);
        Ok(())
    }

    /// Shows what a node has logged since the last time.
    pub(super) fn show_log(&mut self, node: NodeNo) {
        for text in self.fresh_log(node) {
            let (pid, role, level) = (0, Role::Nobody, Level::Notice);
            let line = LogLine { node, pid, role, wall: wall(), level, text };
            self.say(What::Log { line, node: None });
        }
    }

    pub(super) fn fresh_log(&mut self, node: NodeNo) -> Vec<String> {
        let text = self.cluster.log(node);
        let shown = self.logged.insert(node, text.len()).unwrap_or(0);
        text[shown.min(text.len())..].to_vec()
    }
}

/// A command as it is typed.
fn shown(command: &Command, text: &str) -> String {
    match command {
        Command::RedisCli(cli) => cli.shown(),
        _ => text.to_owned(),
    }
}

/// Whether redis-cli waits for something to be typed.
fn asks(shown: &str, is_session: bool) -> bool {
    let last = shown.rsplit('\n').next().unwrap_or_default();
    is_session && last.ends_with("> ")
        || last.ends_with("? ")
        || last.ends_with("accept): ")
        || last.starts_with("Source node #") && last.ends_with(": ")
}

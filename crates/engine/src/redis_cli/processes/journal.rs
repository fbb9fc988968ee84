//! Copies a running redis-cli.
//!
//! A future cannot be cloned. It only sees what its mailbox gives it, though, so a new one that gets
//! the same inputs reaches the same state.

use std::cell::RefCell;
use std::rc::Rc;

use super::Invocation;
use super::mailbox::{CliMailbox, CliResponse, MailboxHost};
use crate::redis_cli::executor::LocalTask;
use crate::redis_cli::{CliRunError, ExitCode, ShellEnvironment, run};
use sim_core::{Time, Wall};

pub(super) type CliTask = LocalTask<'static, Result<ExitCode, CliRunError>>;

/// Returns the future of a redis-cli that has not started.
pub(super) fn spawn(
    mailbox: &Rc<RefCell<CliMailbox>>,
    shell: ShellEnvironment,
    words: Vec<String>,
) -> CliTask {
    let mut host = MailboxHost(Rc::clone(mailbox));
    LocalTask::new(async move { run(&mut host, &shell, &words).await })
}

/// The inputs of a redis-cli so far.
#[derive(Clone)]
pub(super) struct InputJournal {
    shell: ShellEnvironment,
    words: Vec<String>,
    resumptions: Vec<(Time, Wall, Option<CliResponse>)>,
}

impl InputJournal {
    pub(super) fn new(invocation: &Invocation) -> InputJournal {
        let Invocation { shell, args, .. } = invocation.clone();
        InputJournal { shell, words: args, resumptions: Vec::new() }
    }

    pub(super) fn record(&mut self, now: Time, wall: Wall, answer: Option<CliResponse>) {
        self.resumptions.push((now, wall, answer));
    }

    /// Returns a future in the state of the recorded one. `mailbox` must be a copy of that one's
    /// mailbox, and is left unchanged.
    pub(super) fn replay(&self, mailbox: &Rc<RefCell<CliMailbox>>) -> CliTask {
        let initial = mailbox.borrow().for_replay();
        let current = mailbox.replace(initial);

        let mut task = spawn(mailbox, self.shell.clone(), self.words.clone());
        for (now, wall, answer) in &self.resumptions {
            mailbox.borrow_mut().prepare_resume(*now, *wall, answer.clone());
            task.run();
            mailbox.borrow_mut().collect();
        }

        mailbox.replace(current);
        task
    }
}

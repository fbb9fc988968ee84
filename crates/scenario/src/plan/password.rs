//! The password with which a script's commands authenticate.

use crate::diagnostic::Diagnostic;
use crate::plan::newer_commands::sent_commands;
use crate::plan::warnings::checks_output;
use crate::plan::{Plan, PlannedStep};
use crate::step::{Command, Step};
use sim_engine::NodeNo;

impl Plan {
    /// Returns the password that is exported at the end of the script.
    #[doc(hidden)]
    #[must_use]
    pub fn last_password(&self) -> Option<&str> {
        let last = self.steps.iter().rev().find_map(|planned| match &planned.step {
            Step::Command(Command::Password(password)) => Some(password.as_str()),
            _ => None,
        });
        last.filter(|password| !password.is_empty())
    }

    /// Returns a warning for the first step that gets NOAUTH without the script checking for it.
    pub(super) fn missing_password(&self) -> Option<Diagnostic> {
        if !self.roster.all().any(|node| self.requires_password(node)) {
            return None;
        }

        for (index, planned) in self.steps.iter().enumerate() {
            // From here on, the script manages the passwords.
            if matches!(planned.step, Step::Command(Command::Password(_)))
                || has_any_word(planned, &["requirepass", "setuser"])
            {
                return None;
            }
            if matches!(&planned.step, Step::Command(Command::RedisCli(cli)) if cli.has_credentials() || cli.has_option("-u"))
                || has_any_word(planned, &["auth"])
                || planned.text.contains("NOAUTH")
                || checks_output(&self.steps[index + 1..])
            {
                continue;
            }

            for (node, command) in sent_commands(&planned.step, &self.roster) {
                if !command.is_empty() && self.requires_password(node) {
                    let message = "`requirepass` is set, but this step connects without a password";
                    let warning = Diagnostic::new(
                        message,
                        planned.span.clone(),
                        "the server replies with NOAUTH",
                    );
                    return Some(warning.hint(
                        "put the step `export REDISCLI_AUTH=PASSWORD` before it, with an empty \
                         password if the error is intended",
                    ));
                }
            }
        }
        None
    }

    fn requires_password(&self, node: NodeNo) -> bool {
        let password = self.nodes.get(node.index()).and_then(|node| node.config.get("requirepass"));
        password.is_some_and(|password| !password.is_empty())
    }
}

/// Returns true if a step other than a comment, or its input, contains one of `words`.
fn has_any_word(planned: &PlannedStep, words: &[&str]) -> bool {
    if matches!(planned.step, Step::Note(_)) {
        return false;
    }
    let text = planned.lines().join(" ").to_ascii_lowercase();
    text.split_whitespace().any(|word| words.contains(&word))
}

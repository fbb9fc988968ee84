//! The password with which a script's commands authenticate.

use crate::plan::Plan;
use crate::plan::newer_commands::sent_commands;
use crate::step::{CliRunMode, Command, Step};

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

    /// Returns a note for the first step that needs a password and has no option to pass it.
    pub(super) fn missing_password(&self) -> Option<String> {
        for planned in &self.steps {
            match &planned.step {
                // All later steps use the exported password.
                Step::Command(Command::Password(_)) => return None,
                // A redis-cli command line can pass a password with `-a`.
                Step::Command(Command::RedisCli(cli))
                    if !matches!(cli.manner, CliRunMode::Direct(_)) =>
                {
                    continue;
                }
                _ => {}
            }

            for (node, _) in sent_commands(&planned.step, &self.roster) {
                let password = self.nodes.get(node.index())?.config.get("requirepass");
                if password.is_some_and(|password| !password.is_empty()) {
                    let place = self.source.location(planned.span.start);
                    return Some(format!(
                        "{}:{}: `requirepass` is set, but this step connects without a password; \
                         to avoid NOAUTH, put the step `export REDISCLI_AUTH=PASSWORD` before it",
                        place.name, place.line
                    ));
                }
            }
        }
        None
    }
}

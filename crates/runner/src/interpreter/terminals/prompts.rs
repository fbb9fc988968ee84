//! Interprets the prompts of redis-cli.

use crate::interpreter::terminals::TerminalHost;
use sim_engine::redis_cli::Address;
use sim_scenario::step::{InputLine, redis_prompt};

/// Returns true for a yes/no question of `redis-cli --cluster`.
fn is_confirmation(question: &str) -> bool {
    question.contains("(type 'yes' to accept)") || question.contains("(yes/no)")
}

/// Returns a hint with an answer that fits the question.
pub(super) fn answer_hint(question: &str) -> &'static str {
    if is_confirmation(question) {
        "add a step such as \"> yes\" after this one"
    } else if question.contains("How many slots") {
        "answer with a number, in a step such as \"> 100\""
    } else if question.contains("receiving node ID") {
        "answer with a node's ID, in a step such as \"> {NODE.id}\""
    } else if question.contains("Source node #1:") {
        "answer in a step such as \"> all\" or \"> {NODE.id}\""
    } else if question.contains("Source node") {
        "end the list of source nodes with the step \"> done\""
    } else {
        "answer in a step that starts with `> `"
    }
}

impl dyn TerminalHost<'_> + '_ {
    /// Adds a note about an optional answer that redis-cli has not read, unless it was implied.
    pub(super) fn note_unread_input(&mut self, line: &InputLine) {
        if !line.span.is_empty() {
            let note = "this `yes` was not used, because redis-cli exited without asking for it";
            self.script_mut().note_input(&line.span, note.to_owned());
        }
    }

    /// Adds a note if `line` was pasted with the prompt of another node than the session's.
    pub(super) fn note_prompt_mismatch(&mut self, prompt: &str, line: &InputLine) {
        let Some(expected) = line.prompt_node else { return };
        let Some((host, port)) = redis_prompt(prompt).and_then(|prompt| prompt.address) else {
            return;
        };
        let address = Address { host, port: port.into() };
        let Some(actual) = self.node_at(&*self.view(), &address) else { return };
        if actual == expected {
            return;
        }

        let actual = self.plan().name(actual);
        let expected = self.plan().name(expected);
        let note = format!(
            "`{0}` is sent to {actual}, to which the session is connected, although its prompt \
             shows {expected}; to send it there, write `on {expected} {0}`",
            line.text
        );
        self.script_mut().note_input(&line.span, note);
    }
}

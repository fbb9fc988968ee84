//! Finds retries whose arguments have changed, such as those with a new timestamp or request ID.

use std::collections::{BTreeMap, BTreeSet};

use crate::traffic::TrafficAudit;
use crate::traffic::command::digest;
use crate::traffic::retries::{DISTINCT_MIN, SurvivingWrite};
use sim_node::PredictedChange;

/// The number of words that are kept for each command.
const WORDS_MAX: usize = 8;

/// The hashes of the words of a command that may identify a unit of work, because they have a digit.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct IdWords {
    hashes: [u32; WORDS_MAX],
    count: u8,
}

impl IdWords {
    pub(super) fn extend(&mut self, operands: &[Vec<u8>]) {
        let is_separator = |byte: &u8| !byte.is_ascii_alphanumeric() && !b"-.".contains(byte);
        let words = operands.iter().flat_map(|operand| operand.split(is_separator));
        let ids = words.filter(|word| word.iter().any(u8::is_ascii_digit));
        for word in ids.take(WORDS_MAX - usize::from(self.count)) {
            self.hashes[usize::from(self.count)] = digest(word) as u32;
            self.count += 1;
        }
    }

    fn get(&self, position: usize) -> Option<u32> {
        self.hashes[..usize::from(self.count)].get(position).copied()
    }
}

impl TrafficAudit {
    /// Returns the writes of one kind that add data under the ID of a different, unanswered write.
    pub(super) fn rewritten_retries(&self, writes: &[SurvivingWrite]) -> BTreeSet<usize> {
        (0..WORDS_MAX)
            .flat_map(|position| self.writes_reusing_id(writes, position))
            .filter(|&command| self.accumulates_data(command))
            .collect()
    }

    fn accumulates_data(&self, command: usize) -> bool {
        let Some(effect) = self.effects.predictions.get(&command) else { return false };
        effect.adds_data
            && matches!(effect.change, PredictedChange::Cumulative | PredictedChange::Guarded)
    }

    /// Returns the writes that reuse the word at `position` of an unanswered write. There are none
    /// if that word is not unique otherwise.
    fn writes_reusing_id(&self, writes: &[SurvivingWrite], position: usize) -> Vec<usize> {
        let mut last_use = BTreeMap::new();
        let mut reusing = Vec::new();
        for write in writes {
            let command = &self.commands[write.command];
            let Some(word) = command.ids.get(position) else { continue };
            let Some(earlier) = last_use.insert(word, command) else { continue };
            if !earlier.is_in_doubt() {
                return Vec::new();
            }
            if earlier.digest != command.digest {
                reusing.push(write.command);
            }
        }
        if last_use.len() < DISTINCT_MIN { Vec::new() } else { reusing }
    }
}

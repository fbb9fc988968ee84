//! Follows the output of setup scripts and of `redis-cli --cluster create`, which container images
//! mix into their logs.

/// The topic of a setup script's first line. Any line of a server shows that the setup has ended.
pub(super) const SETUP_TOPIC: &str = "setup-unfinished";
/// The topics that report a wait, each with the output that shows that the wait is over.
const WAIT_TOPICS: [(&str, &str); 5] = [
    (SETUP_TOPIC, "setup finished"),
    ("peer-not-ready", PLAN_START),
    ("join-pending", "Performing Cluster Check"),
    ("join-pending", "New node added correctly"),
    ("join-pending", "Cluster correctly created"),
];
const PLAN_START: &str = "Performing hash slots allocation";
const PLAN_ENDS: [&str; 3] = ["Can I set the above", "configuration updated", "Cluster Check"];
const PLAN_LINES: [&str; 7] =
    [PLAN_START, "-> Slots ", "Adding ", "M: ", "S: ", " slots:", " replicates "];

#[derive(Debug, Default)]
pub(super) struct CreationScan {
    is_in_plan: bool,
}

impl CreationScan {
    /// Tracks the start and the end of the planned layout.
    pub(super) fn advance(&mut self, text: &str) {
        if text.contains(PLAN_START) {
            self.is_in_plan = true;
        } else if PLAN_ENDS.iter().any(|marker| text.contains(marker)) {
            self.is_in_plan = false;
        }
    }

    /// Returns true if the current line is part of the planned layout, which looks like a listing
    /// but may never have been applied.
    pub(super) fn is_plan_line(&self, text: &str) -> bool {
        self.is_in_plan && PLAN_LINES.iter().any(|marker| text.contains(marker))
    }
}

pub(super) fn is_wait(topic: &str) -> bool {
    WAIT_TOPICS.iter().any(|(name, _)| *name == topic)
}

/// Returns true for a wait of a setup script, as opposed to one of redis-cli.
pub(super) fn is_script_wait(topic: &str) -> bool {
    is_wait(topic) && topic != "join-pending"
}

/// Returns the topic of the wait that this line ends.
pub(super) fn wait_ended_by(text: &str) -> Option<&'static str> {
    WAIT_TOPICS.iter().find(|(_, end)| text.contains(end)).map(|(name, _)| *name)
}

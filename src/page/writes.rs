//! The states of the writes that redis-cli has sent.

use serde::Serialize;

use sim_analysis::trace::{WriteHistory, WriteState};

/// An acknowledged write.
#[derive(Serialize)]
pub(super) struct PageWrite {
    text: String,
    /// The node that executed the write, after any redirection.
    node: u32,
    states: Vec<PageWriteState>,
}

/// The state of a write from `at` on.
#[derive(Serialize)]
struct PageWriteState {
    at: u64,
    #[serde(flatten)]
    kind: PageWriteKind,
}

#[derive(Serialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
enum PageWriteKind {
    Held { nodes: Vec<u32> },
    Missing { master: u32 },
    Lost,
    Unknown,
}

impl PageWrite {
    pub(super) fn of(history: WriteHistory) -> PageWrite {
        let mut states = Vec::new();
        for (at, state) in history.states {
            let kind = match state {
                WriteState::Held(nodes) => {
                    PageWriteKind::Held { nodes: nodes.iter().map(|node| node.0).collect() }
                }
                WriteState::MissingFrom(master) => PageWriteKind::Missing { master: master.0 },
                WriteState::Lost => PageWriteKind::Lost,
                WriteState::Unknown => PageWriteKind::Unknown,
            };
            states.push(PageWriteState { at: at.0, kind });
        }
        PageWrite { text: history.text, node: history.node.0, states }
    }
}

//! Recognises a shutdown that was cut short during its final save.

use crate::incident::log::{ProcessEnd, STARTUP_LINES_MAX};
use crate::incident::reader::LogEntry;
use sim_analysis::server_log::fact::LogFact;
use sim_core::Span;

/// A process that has ended while it wrote its last RDB file, and was started again.
#[derive(Debug, Clone, Copy)]
pub(super) struct InterruptedSave<'l> {
    /// The start of the save, and the line that shows what the next process has loaded.
    pub(super) lines: [Option<&'l LogEntry>; 2],
    pub(super) loaded: LoadedData,
}

/// The data with which a server has come back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoadedData {
    /// An earlier RDB file, with its age at the load if the log has that.
    Snapshot(Option<Span>),
    AppendOnlyFile,
    Nothing,
    /// The log ends during the startup.
    Unknown,
}

impl<'l> InterruptedSave<'l> {
    pub(super) fn of(end: &ProcessEnd<'l>) -> Option<InterruptedSave<'l>> {
        // A save that completes or fails logs another line. So does one that is still running, later.
        if end.last_entry.fact != LogFact::FinalSave || end.restart.first()?.follows_gap {
            return None;
        }

        let mut age = None;
        let mut load = None;
        let mut is_ready = false;
        for entry in end.restart.iter().take(STARTUP_LINES_MAX) {
            match entry.fact {
                LogFact::SnapshotAge(seconds) => {
                    age = Some((entry, Span::secs(seconds.min(u32::MAX.into()))))
                }
                LogFact::DataLoaded => load = Some(entry),
                LogFact::Ready => {
                    is_ready = true;
                    break;
                }
                _ => {}
            }
        }

        let (line, loaded) = match (load, age) {
            (Some(load), _) if !load.text.contains("from disk") => {
                (Some(load), LoadedData::AppendOnlyFile)
            }
            (Some(_), Some((line, age))) => (Some(line), LoadedData::Snapshot(Some(age))),
            (Some(load), None) => (Some(load), LoadedData::Snapshot(None)),
            (None, None) if is_ready => (None, LoadedData::Nothing),
            (None, _) => (None, LoadedData::Unknown),
        };
        Some(InterruptedSave { lines: [Some(end.last_entry), line], loaded })
    }
}

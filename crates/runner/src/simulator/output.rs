//! Passes records and log lines to the sink.

use crate::halt::RunResult;
use crate::options::LiveLogs;
use crate::record::{LogLine, Record, RecordEvent};
use crate::simulator::Runner;
use sim_engine::NodeNo;

impl Runner<'_> {
    pub(super) fn show_new_lines(&mut self, nodes: &[NodeNo]) -> RunResult {
        // Prefix each line with the node's name if logs from several nodes may be interleaved.
        let together = nodes.len() > 1 || self.options.live_logs != LiveLogs::None;
        for &node in nodes {
            let lines = self.logs.borrow_mut().take_new(node);
            self.script.add_log_output(&lines);
            // With live logging, these lines have already been shown.
            if !self.options.live_logs.includes(node) {
                self.show_lines(lines, together)?;
            }
        }
        Ok(())
    }

    fn show_lines(&mut self, lines: Vec<LogLine>, together: bool) -> RunResult {
        for line in lines {
            let node = together.then(|| self.plan.name(line.node));
            self.record(RecordEvent::Log { line, node })?;
        }
        Ok(())
    }

    /// Shows newly written log lines, if live logging is enabled.
    pub(super) fn show_live_logs(&mut self) -> RunResult {
        if self.options.live_logs == LiveLogs::None || !self.logs.borrow().has_unshown() {
            return Ok(());
        }
        let mut fresh = self.logs.borrow_mut().take_unshown();
        fresh.retain(|line| self.options.live_logs.includes(line.node));
        let together = self.options.live_logs.is_interleaved(self.plan.nodes.len());
        self.show_lines(fresh, together)
    }

    pub(super) fn record(&mut self, what: RecordEvent) -> RunResult {
        self.let_sink_inspect();
        let record = self.timestamped(what);
        self.terminals.record(self.sink, &record)
    }

    pub(super) fn timestamped(&self, what: RecordEvent) -> Record {
        Record { at: self.simulation.now(), wall: self.simulation.world.wall(), what }
    }

    pub(super) fn sink_inspects_world(&mut self) -> bool {
        self.sink_may_inspect && self.sink.hooks().wants_inspection()
    }

    /// Passes the current world to the sink, if the sink has requested it.
    pub(crate) fn let_sink_inspect(&mut self) {
        if self.sink_inspects_world() {
            self.sink.hooks().inspect(&self.simulation.world, &self.script.output);
        }
    }
}

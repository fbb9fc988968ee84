//! Passes records and log lines to the sink.

use crate::runner::record::{LogLine, Record, RecordEvent};
use crate::runner::simulator::Runner;
use crate::runner::{LiveLogs, RunResult};
use sim_engine::network::NodeNo;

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
    pub(super) fn show_fresh_logs(&mut self) -> RunResult {
        if self.options.live_logs == LiveLogs::None || !self.logs.borrow().has_fresh() {
            return Ok(());
        }
        let mut fresh = self.logs.borrow_mut().take_fresh();
        fresh.retain(|line| self.options.live_logs.includes(line.node));
        let together = self.options.live_logs.is_interleaved(self.plan.nodes.len());
        self.show_lines(fresh, together)
    }

    pub(super) fn record(&mut self, what: RecordEvent) -> RunResult {
        self.show_world_to_sink();
        let record = self.stamped(what);
        self.terminals.record(self.sink, &record)
    }

    pub(super) fn stamped(&self, what: RecordEvent) -> Record {
        Record { at: self.stage.now(), wall: self.stage.world.wall(), what }
    }

    pub(super) fn sink_looks_on(&mut self) -> bool {
        self.sink_may_look && self.sink.hooks().looks_on()
    }

    /// Passes the current world to the sink, if the sink has requested it.
    pub(crate) fn show_world_to_sink(&mut self) {
        if self.sink_looks_on() {
            self.sink.hooks().look(&self.stage.world, &self.script.output);
        }
    }
}

//! Passes records and log lines to the sink.

use std::ops::ControlFlow;

use crate::runner::record::{LogLine, Record, RecordEvent};
use crate::runner::simulator::Runner;
use crate::runner::{Halt, LiveLogs, RunResult};
use sim_engine::network::NodeNo;

impl Runner<'_> {
    pub(super) fn show_new_lines(&mut self, nodes: &[NodeNo]) -> RunResult {
        // Prefix each line with the node's name if logs from several nodes may be interleaved.
        let together = nodes.len() > 1 || self.options.live_logs != LiveLogs::None;
        for &node in nodes {
            let lines = self.logs.borrow_mut().take_new(node);
            // With live logging, these lines have already been shown.
            if !self.is_live(node) {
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

    fn is_live(&self, node: NodeNo) -> bool {
        match &self.options.live_logs {
            LiveLogs::None => false,
            LiveLogs::All => true,
            LiveLogs::Of(nodes) => nodes.contains(&node),
        }
    }

    /// Shows newly written log lines, if live logging is enabled.
    pub(super) fn show_fresh_logs(&mut self) -> RunResult {
        if self.options.live_logs == LiveLogs::None || !self.logs.borrow().has_fresh() {
            return Ok(());
        }
        let mut fresh = self.logs.borrow_mut().take_fresh();
        fresh.retain(|line| self.is_live(line.node));
        let together = match &self.options.live_logs {
            LiveLogs::None => false,
            LiveLogs::Of(nodes) => nodes.len() > 1,
            LiveLogs::All => self.plan.nodes.len() > 1,
        };
        self.show_lines(fresh, together)
    }

    pub(super) fn record(&mut self, what: RecordEvent) -> RunResult {
        if let RecordEvent::Output(_, _, text) = &what {
            self.line_is_open = !text.ends_with('\n');
        } else if !matches!(what, RecordEvent::Met(_)) {
            self.line_is_open = false;
        }
        self.show_world_to_sink();
        let record = Record { at: self.stage.world.now(), wall: self.stage.world.wall(), what };
        self.pass_on(&record)?;
        if self.line_is_open { Ok(()) } else { self.flush_deferred() }
    }

    fn pass_on(&mut self, record: &Record) -> RunResult {
        match self.sink.record(record) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Halt::Cancelled),
        }
    }

    /// Passes the current world to the sink, if the sink has requested it.
    pub(crate) fn show_world_to_sink(&mut self) {
        if self.sink.looks_on() {
            self.sink.look(&self.stage.world, &self.script.output);
        }
    }

    /// Like [`Runner::record`], but defers the record until the current line of program output is
    /// complete.
    pub(super) fn record_between_lines(&mut self, what: RecordEvent) -> RunResult {
        let (at, wall) = (self.stage.now(), self.stage.world.wall());
        self.terminals.deferred.push(Record { at, wall, what });
        if self.line_is_open { Ok(()) } else { self.flush_deferred() }
    }

    fn flush_deferred(&mut self) -> RunResult {
        std::mem::take(&mut self.terminals.deferred)
            .iter()
            .try_for_each(|record| self.pass_on(record))
    }
}

//! Letting time pass, and asking whether something is so.

use crate::runner::reasons::Observed;
use crate::runner::record::{Ending, What};
use crate::runner::{
    Already, FOREVER, Halt, LiveLogs, PROGRESS, RunResult, Runner, Terminal, WatchedCondition,
};
use sim_engine::admin::tools::{Status, Tools};
use sim_engine::network::NodeNo;
use sim_engine::stage::Stage;
use sim_engine::world::ProcessStatus;
use sim_scenario::condition::{Condition, Sight, State};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::units::human;
use sim_store::time::{Span, Time};

/// After so many node timeouts a cluster that begins without some of its nodes has found out, and replaced the
/// masters that it can.
const TIMEOUTS_TO_SETTLE: u64 = 4;

impl Runner<'_> {
    /// Lets time pass until `time`.
    pub(super) fn advance(&mut self, time: Time) -> RunResult {
        let end = time.min(self.horizon);
        if self.is_over_before_its_time() {
            return Ok(());
        }
        while self.stage.now() < end {
            if self.passes_at_once() {
                self.pass_at_once(end)?;
            } else if !self.go_on(end)? {
                break;
            }
            if self.is_over_before_its_time() {
                return Ok(());
            }
        }
        self.advance_until(time, |_| false)?;
        Ok(())
    }

    /// Where nothing has to be looked at in between, the world goes through many events at once.
    fn pass_at_once(&mut self, end: Time) -> RunResult {
        // Where nothing happens for long, that is passed over at once.
        let next = self.stage.next_event().unwrap_or(FOREVER);
        let pause = (self.stage.now() + PROGRESS).max(next).min(end).min(self.beside.next());
        // There is no budget of events that could be spent.
        if self.beside.terminals().next().is_none() {
            let _ = self.stage.run_until(pause);
            self.do_what_is_due()?;
        } else {
            let has_ended =
                |tools: &Tools| self.beside.terminals().any(|tool| !tools.status(tool).is_alive());
            if !self.stage.run_until_tools(pause, has_ended).unwrap_or_default() {
                self.do_what_is_due()?;
            }
            self.show_beside()?;
        }
        self.report_progress()
    }

    /// Lets time pass until something is so, or until `time`. Says which of them came first.
    pub(super) fn advance_until(
        &mut self,
        time: Time,
        mut done: impl FnMut(&Stage) -> bool,
    ) -> RunResult<bool> {
        let end = time.min(self.horizon);
        while !done(&self.stage) {
            if !self.go_on(end)? {
                return if time > self.horizon { Err(Halt::TimeUp) } else { Ok(false) };
            }
        }
        Ok(true)
    }

    /// Whether nothing is shown as it happens.
    fn nobody_reads(&self) -> bool {
        self.passes_at_once() && self.beside.terminals().next().is_none()
    }

    /// Whether nothing has to be looked at after each event. What runs of redis-cli beside the script have printed is
    /// shown when they end.
    fn passes_at_once(&self) -> bool {
        self.options.live_logs == LiveLogs::None
            && !self.sink.looks_on()
            && self.background.is_none()
            && !self.beside.awaits_deaths()
    }

    /// Lets the next thing happen, and whatever actors do because of it. Says whether anything did until
    /// `end`.
    pub(super) fn go_on(&mut self, end: Time) -> RunResult<bool> {
        // There is no budget of events that could be spent.
        let due = self.beside.next();
        let mut happened = self.stage.step(end.min(due)).is_ok_and(|happened| happened);
        if !happened && due <= end {
            self.do_what_is_due()?;
            happened = true;
        }
        self.let_look();
        if !self.nobody_reads() {
            self.show_fresh_logs()?;
            self.show_background()?;
            self.show_beside()?;
            self.count_from_deaths();
        }
        self.report_progress()?;
        Ok(happened)
    }

    /// Shows the nodes as they are.
    pub(super) fn let_look(&mut self) {
        if self.sink.looks_on() {
            self.sink.look(&self.stage.world, &self.output);
        }
    }

    fn report_progress(&mut self) -> RunResult {
        self.check_memory_budget()?;
        if self.pacer.as_mut().is_some_and(|pacer| pacer(&mut self.stage).is_break()) {
            return Err(Halt::Unheard);
        }
        if self.stage.world.now() < self.progress {
            return Ok(());
        }
        self.progress = self.stage.world.now() + PROGRESS;
        self.sink.progress(self.stage.world.now());
        match (&self.judge, self.is_enough) {
            (Some(judge), Some(is_enough)) if is_enough(judge.borrow().found()) => {
                Err(Halt::Unheard)
            }
            _ => Ok(()),
        }
    }

    /// Waits until the nodes of a cluster that exists from the beginning run and serve.
    pub(super) fn settle(&mut self) -> RunResult {
        let Some(formation) = self.plan.formation else { return Ok(()) };
        let mut waiting = self.plan.roster.all().take(formation.nodes() as usize).peekable();
        self.advance_until(FOREVER, |stage| {
            let runs = |node: NodeNo| stage.world.status(node) == ProcessStatus::Running;
            while waiting.next_if(|&node| runs(node)).is_some() {}
            waiting.peek().is_none()
        })?;
        let serves = Condition::Cluster(State::Ok);
        let mut question = WatchedCondition::new(self.plan, &serves, "");
        let absent = self.plan.absent();
        if absent.is_empty() {
            self.advance_until(FOREVER, |stage| question.holds(&stage.world))?;
        } else {
            let patience = self.stage.now() + self.stage.node_timeout().times(TIMEOUTS_TO_SETTLE);
            let known = self.all_see_fail(&absent);
            let mut is_known = WatchedCondition::new(self.plan, &known, "");
            self.advance_until(patience, |stage| is_known.holds(&stage.world))?;
            self.advance_until(patience, |stage| question.holds(&stage.world))?;
        }
        // How they started is not what the script is about.
        self.logs.borrow_mut().pass_over_all();
        Ok(())
    }

    /// That all nodes that run have marked these as failed.
    fn all_see_fail(&self, absent: &[NodeNo]) -> Condition {
        let sees =
            |node| absent.iter().map(move |&down| (node, Condition::Sees(node, down, Sight::Fail)));
        Condition::Every(self.plan.roster.members().flat_map(sees).collect())
    }

    /// Lets some time pass.
    pub(super) fn pass(&mut self, span: Span) -> RunResult {
        self.advance(self.stage.world.now() + span)
    }

    /// `wait until CONDITION`
    pub(super) fn wait_until(
        &mut self,
        condition: &Condition,
        within: Option<Span>,
    ) -> RunResult<Already> {
        let begin = self.stage.world.now();
        let deadline = within.map_or(FOREVER, |within| begin + within);
        let mut question = WatchedCondition::new(self.plan, condition, "");
        let failed = condition.past_suspicion();
        let mut failed = failed.as_ref().map(|it| WatchedCondition::new(self.plan, it, ""));
        let was_failed = failed.as_mut().is_some_and(|it| it.holds(&self.stage.world));
        let mut failed = failed.filter(|_| !was_failed);
        let is_over = |stage: &Stage| {
            question.holds(&stage.world)
                || failed.as_mut().is_some_and(|failed| failed.holds(&stage.world))
        };
        match self.advance_until(deadline, is_over) {
            Ok(true) if self.stage.world.now() == begin => {
                Ok(Some(question.already(&self.stage.world)))
            }
            Ok(true) => Ok(None),
            Ok(false) => Err(self.timed_out(begin, false, question.found(&self.stage.world))),
            Err(Halt::TimeUp) => Err(self.time_up(begin, question.found(&self.stage.world))),
            Err(halt) => Err(halt),
        }
    }

    /// `wait for redis-cli`
    pub(super) fn wait_for_tool(&mut self, within: Option<Span>) -> RunResult<Already> {
        let begin = self.stage.world.now();
        let deadline = within.map_or(FOREVER, |within| begin + within);
        let Some(tool) = self.background.as_ref().map(Terminal::tool) else { return Ok(None) };
        let ended =
            self.advance_until(deadline, |stage| stage.tools.status(tool) != Status::Running);
        match ended {
            Ok(true) => {
                self.end_background()?;
                let at_once = self.stage.world.now() == begin;
                Ok(at_once.then(|| "it had ended already".to_owned()))
            }
            Ok(false) => Err(self.timed_out(begin, false, self.is_waiting())),
            Err(Halt::TimeUp) => Err(self.time_up(begin, self.is_waiting())),
            Err(halt) => Err(halt),
        }
    }

    /// What redis-cli in the background waits for.
    fn is_waiting(&self) -> Observed {
        match &self.background {
            Some(terminal) => self.awaited_by(terminal),
            None => "there is none".into(),
        }
    }

    /// The run is over while something is waited for.
    fn time_up(&self, begin: Time, found: Observed) -> Halt {
        let is_asked_for = self.options.until == Some(self.horizon);
        if is_asked_for { Halt::TimeUp } else { self.timed_out(begin, true, found) }
    }

    /// The complaint that something did not come true in time: in that of the step, or, if `limited`, in
    /// that of the run.
    pub(super) fn timed_out(&self, begin: Time, limited: bool, found: Observed) -> Halt {
        let waited = human(self.stage.world.now().since(begin));
        let Observed { found, hint } = found;
        if !limited {
            let message = format!("timed out after {waited}");
            let mistake = Diagnostic::new(message, self.span.clone(), found).maybe_hint(hint);
            return Halt::Failed(Ending::InVain, mistake);
        }
        let limit = human(self.plan.header.limit);
        let message = format!("timed out after {waited}: the run has reached its limit of {limit}");
        let mistake = Diagnostic::new(message, self.span.clone(), found);
        let hint = hint.unwrap_or_else(|| "`limit` at the top of the file sets it".to_owned());
        Halt::Failed(Ending::Limit, mistake.hint(hint))
    }

    /// `expect CONDITION`
    pub(super) fn hold_to(&mut self, condition: &Condition, text: &str) -> RunResult {
        let mut question = WatchedCondition::new(self.plan, condition, &self.output);
        if question.holds(&self.stage.world) {
            return self.say(What::Met(text.to_owned()));
        }
        Err(self.unmet(question.found(&self.stage.world)))
    }

    /// Ends the run because an expectation is false.
    pub(super) fn unmet(&self, Observed { found, hint }: Observed) -> Halt {
        let mistake = Diagnostic::new("this expectation is not met", self.span.clone(), found);
        Halt::Failed(Ending::Unexpected, mistake.maybe_hint(self.undetected_fault().or(hint)))
    }
}

//! Explains a failed `expect` or `wait until` step with the engine of `sim why`.
//!
//! Runs are deterministic, so the evidence comes from replays, once there is an error to show.

use crate::report::why::WhyReport;
use crate::trace::format::DisplayNames;
use crate::trace::why::{
    Answer, MASTER_LINK, Question, Subject, answer, explain_final_obstacle,
    explain_missing_failover,
};
use crate::trace::{Trace, describe_sync_failure};
use crate::traffic::audited_trace;
use sim_core::{Seed, Span, Time};
use sim_engine::{Counter, NodeNo};
use sim_runner::report::Width;
use sim_runner::{
    EarlyStep, EndedRun, Ending, FailedAssertion, LateResult, Options, Silence, Sink,
    TransientFailure,
};
use sim_scenario::condition::{Comparison, Condition, PeerStatus};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::recording::Interruption;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::query::QueryTarget;
use sim_scenario::step::{Step, WorkloadOperand};

/// The longest time between a change and its notice, which waits until nodes.conf is saved.
const NOTICE_DELAY: Span = Span::secs(1);
/// The number of unfinished saves, loads and resyncs that are listed.
const TASKS_MAX: usize = 3;

/// Returns the lines to print after the error of a simulated run. They are empty if the error is
/// not that of an assertion, or if nothing more is known.
#[must_use]
pub fn describe(plan: &Plan, seed: Seed, failure: &Diagnostic, width: Width) -> String {
    if is_explainable(plan, failure) { describe_run(plan, seed, width) } else { String::new() }
}

/// Like [`describe`], but saves one replay. The others report their progress to `sink`.
#[must_use]
pub fn describe_ended_run(plan: &Plan, run: EndedRun, width: Width, sink: &mut dyn Sink) -> String {
    if !run.summary.failure.as_ref().is_some_and(|failure| is_explainable(plan, failure)) {
        return String::new();
    }
    let Some(assertion) = run.into_failed_assertion(plan, sink) else { return String::new() };
    describe_assertion(plan, plan.header.seed, &assertion, width, sink)
}

/// Replays a failed run, and returns the `cause:`, `note:` and `hint:` lines that explain its failed
/// assertion. The text is empty if there is nothing to explain.
#[must_use]
pub fn describe_run(plan: &Plan, seed: Seed, width: Width) -> String {
    let Some(assertion) = FailedAssertion::find(plan, seed) else { return String::new() };
    describe_assertion(plan, seed, &assertion, width, &mut Silence)
}

fn describe_assertion(
    plan: &Plan,
    seed: Seed,
    assertion: &FailedAssertion,
    width: Width,
    sink: &mut dyn Sink,
) -> String {
    // The replay of a session goes on after a timeout, but the later steps did not cause it.
    let until_timeout = Interruption::of_step(plan, assertion.index).map(|_| {
        let mut plan = plan.clone();
        plan.steps.truncate(assertion.index + 2);
        plan
    });
    let plan = until_timeout.as_ref().unwrap_or(plan);

    let options = Options { seed: Some(seed), ..Options::default() };
    let answer = match &assertion.blocking_condition {
        Some(obstacle) => explain_obstacle(plan, &options, assertion, obstacle, sink),
        None => explain_loss(plan, &options, assertion, sink),
    };

    let mut text = String::new();
    if let Some(answer) = answer
        && (answer.reason.is_some() || !answer.chain.is_empty())
    {
        text += &WhyReport { question: "", answer: &answer }.summary("cause: ", width);
    } else {
        text += &describe_failed_syncs(plan, assertion, width);
        text += &describe_unfinished_tasks(plan, &options, assertion, width, sink);
    }
    if may_be_redirected_to_dead_node(assertion) {
        let retries = "if a redirection leads to a dead node, the step retries for about 5s and \
                       shows the last reply";
        text += &width.wrap_hanging("note: ", retries);
    }
    if let Some(early) = find_early_step(plan, seed, assertion) {
        text += &width.wrap_hanging("hint: ", &describe_missing_wait(plan, assertion, early));
    } else if let Some(late_result) = assertion.late_result {
        text += &width.wrap_hanging("note: ", &advice(assertion, late_result));
    }
    text
}

/// Returns a line for each reason why replicas could not sync when the assertion failed. It is the
/// cause if the assertion is about the link of such a replica, and otherwise only a note.
fn describe_failed_syncs(plan: &Plan, assertion: &FailedAssertion, width: Width) -> String {
    let awaited = awaited_replicas(&assertion.step.step);
    let names = DisplayNames::with_prefix(&plan.roster);
    let mut remaining = assertion.sync_failures.clone();
    let mut text = String::new();
    while let Some(&(_, failure)) = remaining.first() {
        let alike = remaining.extract_if(.., |&mut (_, other)| other == failure);
        let replicas = Vec::from_iter(alike.map(|(replica, _)| replica));
        let is_cause = replicas.iter().any(|replica| awaited.contains(replica));
        let line =
            format!("{} could not sync: {}", names.list(&replicas), describe_sync_failure(failure));
        text += &width.wrap_hanging(if is_cause { "cause: " } else { "note: " }, &line);
    }
    text
}

/// Returns a line for each node that was still saving, loading or trying to sync when the assertion
/// failed. As with failed syncs, it is the cause only for an assertion about that node's link.
fn describe_unfinished_tasks(
    plan: &Plan,
    options: &Options,
    assertion: &FailedAssertion,
    width: Width,
    sink: &mut dyn Sink,
) -> String {
    let has_writes = plan.nodes.iter().any(|node| node.data.writes.is_some());
    if plan.restart_time() == Span::ZERO && !has_writes {
        return String::new();
    }

    let awaited = awaited_replicas(&assertion.step.step);
    let trace = Trace::of(plan, options, sink);
    let mut tasks = trace.unfinished_tasks(&DisplayNames::with_prefix(&plan.roster));
    tasks.sort_unstable_by_key(|(node, _)| (!awaited.contains(node), *node));

    let mut text = String::new();
    for (node, clause) in tasks.iter().take(TASKS_MAX) {
        text +=
            &width.wrap_hanging(if awaited.contains(node) { "cause: " } else { "note: " }, clause);
    }
    text
}

/// Returns the nodes whose replication link a step is about.
fn awaited_replicas(step: &Step) -> &[NodeNo] {
    if let Step::ExpectReply(query) | Step::WaitReply(query, _) = step
        && query.field.as_deref() == Some(MASTER_LINK)
        && let QueryTarget::Nodes(nodes) = &query.target
    {
        return nodes;
    }
    &[]
}

/// Returns a step before which the script has to wait, for the assertion to pass.
fn find_early_step(plan: &Plan, seed: Seed, assertion: &FailedAssertion) -> Option<EarlyStep> {
    if matches!(assertion.late_result, Some(LateResult::HoldsAfter(_))) {
        return None;
    }
    // Any shift in time changes the figures of a workload, so a pass would prove nothing.
    if matches!(assertion.step.step, Step::ExpectWorkload(..) | Step::ExpectInvariants(_)) {
        return None;
    }
    let mut suspects = assertion.early_steps.iter().copied();
    suspects.find(|early| early.is_fixed_by_waiting(plan, seed, assertion.index))
}

/// States why a step was too early, and names the wait to add.
fn describe_missing_wait(plan: &Plan, assertion: &FailedAssertion, early: EarlyStep) -> String {
    let name = plan.name(early.node);
    let reason = match early.failure {
        TransientFailure::NotSynced => format!("{name} was not synced when its master failed"),
        TransientFailure::ManualFailoverExpired => {
            format!("the manual failover of {name} started too soon to succeed")
        }
        TransientFailure::ManualFailoverRefused => {
            format!("{name} refused CLUSTER FAILOVER, which was sent too soon")
        }
        TransientFailure::UnknownNode(id) => {
            let owner = plan.roster.all().find(|node| assertion.ids[node.index()] == Some(id));
            let unknown = owner.map_or_else(|| id.to_string(), |node| plan.name(node));
            format!("{name} refused a command, because it did not know {unknown} yet")
        }
        TransientFailure::TooFewReplicas => {
            format!("{name} refused a write, because too few of its replicas were synced")
        }
    };

    let step = quote_step(plan, &plan.steps[early.index]);
    format!("{reason}; add `wait until cluster settles` before {step}")
}

/// Quotes a step as it is written, with its line if the script has another one like it.
fn quote_step(plan: &Plan, step: &PlannedStep) -> String {
    let written = plan.source.text(&step.span);
    let text = if written.is_empty() || written.contains('\n') { &step.text } else { written };

    let mut quoted = format!("`{}`", Escaped(text));
    if plan.steps.iter().any(|other| other.text == step.text && other.span != step.span) {
        quoted += &format!(" on line {}", plan.source.location(step.span.start).line);
    }
    quoted
}

fn may_be_redirected_to_dead_node(assertion: &FailedAssertion) -> bool {
    let Step::ExpectReply(query) = &assertion.step.step else { return false };
    let follows_redirections =
        matches!(query.target, QueryTarget::Cluster(_) | QueryTarget::AnyNode);
    let retries = follows_redirections && assertion.step.duration.is_none();
    retries && matches!(assertion.blocking_condition, Some(Condition::Running(..)))
}

/// Returns false for an error that already states all that a replay could find.
fn is_explainable(plan: &Plan, failure: &Diagnostic) -> bool {
    let mut failed_steps = plan.steps.iter().filter(|planned| planned.span == failure.span);
    failed_steps.any(|PlannedStep { step, .. }| {
        step.is_assertion() && !matches!(step, Step::ExpectInvariants(_) | Step::ExpectAlways(_))
    })
}

fn advice(assertion: &FailedAssertion, late_result: LateResult) -> String {
    let delay = match late_result {
        LateResult::HoldsAfter(delay) => human_readable(delay),
        LateResult::StillFalseAfter(period) => {
            return format!("waiting another {} does not help", human_readable(period));
        }
    };
    let fix = match assertion.ending {
        Ending::InVain => "raise `within`",
        Ending::Limit => "raise `limit` at the top of the file",
        _ if assertion.step.duration.is_some() => "put a `wait until` before this step",
        _ => "write `wait until` instead of `expect` to wait for it",
    };
    format!("the condition holds {delay} later; {fix}")
}

/// Replays the run to explain why `obstacle`, a condition that the assertion needed, was false.
fn explain_obstacle(
    plan: &Plan,
    options: &Options,
    assertion: &FailedAssertion,
    obstacle: &Condition,
    sink: &mut dyn Sink,
) -> Option<Answer> {
    if obstacle.contains(&is_untraceable) {
        return None;
    }
    // A change that is still spreading may have no notice yet, and would seem not to have happened.
    let is_imminent = matches!(assertion.late_result, Some(LateResult::HoldsAfter(delay)) if delay < NOTICE_DELAY);
    if is_imminent && matches!(obstacle, Condition::SlotOwner(..) | Condition::PeerStatus(..)) {
        return None;
    }

    let question = match obstacle {
        Condition::Not(inner) => Question::Why(Subject::Condition((**inner).clone())),
        other => Question::WhyNot(Subject::Condition(other.clone())),
    };
    let recording = question.recording_options();
    let trace = Trace::with_options(plan, options, &recording, sink);
    // The error already says that the owner of the slots does not run.
    let is_about_service =
        |part: &Condition| matches!(part, Condition::Served | Condition::Healthy);
    if let Condition::Running(owner, true) = *obstacle
        && assertion.step.step.condition().is_some_and(|whole| whole.contains(&is_about_service))
        && let Some(answer) = explain_missing_failover(&trace, Some(owner))
    {
        return Some(answer);
    }
    if let Some(answer) = explain_final_obstacle(&trace, &question) {
        return Some(answer);
    }

    let should_extend_run = changed_just_before_end(&trace) && is_read_only(&assertion.step.step);
    if !should_extend_run {
        return answer(&trace, &question, Some(trace.ended_at)).ok();
    }

    // The run may have ended before the node reported the change, so replay it with a wait in
    // place of the assertion.
    let extended_plan = plan_with_wait_instead(plan, assertion, assertion.failed_at + NOTICE_DELAY);
    let trace = Trace::with_options(&extended_plan, options, &recording, sink);
    let answer = answer(&trace, &question, Some(assertion.failed_at)).ok()?;
    // Notes describe the end of the run, which is now later than the failure.
    Some(Answer { notes: Vec::new(), ..answer })
}

fn changed_just_before_end(trace: &Trace<'_>) -> bool {
    let [_, .., last_change] = &trace.condition_changes[..] else { return false };
    last_change.at > trace.started_at && last_change.at + NOTICE_DELAY > trace.ended_at
}

/// Returns true if no notice reports the changes of a condition, so that any cause would be a guess.
fn is_untraceable(condition: &Condition) -> bool {
    match condition {
        Condition::Healthy
        | Condition::Served
        | Condition::Key(..)
        | Condition::Output(_)
        | Condition::SlotCount(..) => true,
        Condition::Field(_, field, ..) => field.0.starts_with("cluster_stats_"),
        Condition::PeerStatus(.., status) => {
            matches!(status, PeerStatus::Connected | PeerStatus::Disconnected)
        }
        _ => false,
    }
}

/// Returns true if a plain `wait` can replace the step without changing the run.
fn is_read_only(step: &Step) -> bool {
    step.condition().is_some() || matches!(step, Step::ExpectReply(query) if query.is_read_only())
}

/// Returns a plan that waits until `end` instead of executing the failed step.
fn plan_with_wait_instead(plan: &Plan, assertion: &FailedAssertion, end: Time) -> Plan {
    let mut plan = plan.clone();
    let step = Step::wait(end.since(assertion.started_at));
    plan.header.limit = plan.header.limit.max(end.since(Time::ZERO));
    plan.steps[assertion.index] = PlannedStep {
        step,
        duration: None,
        has_runtime_placeholders: false,
        ..assertion.step.clone()
    };
    plan.steps.truncate(assertion.index + 1);
    plan
}

/// Explains a lost write, if the step reads its key or limits the number of losses.
fn explain_loss(
    plan: &Plan,
    options: &Options,
    assertion: &FailedAssertion,
    sink: &mut dyn Sink,
) -> Option<Answer> {
    // The step concerns either a single key or a whole workload.
    let mut key = None;
    let mut workload = None;
    match &assertion.step.step {
        Step::ExpectReply(query) | Step::WaitReply(query, _) => {
            if query.negated || query.times != 1 {
                return None;
            }
            key = Some(query.key()?);
        }
        Step::ExpectWorkload(name, check) => {
            let is_upper_bound = matches!(check.comparison, Comparison::Less | Comparison::AtMost)
                || check.operand == WorkloadOperand::Number(0);
            if check.counter != Counter::Lost || !is_upper_bound {
                return None;
            }
            workload = Some(name);
        }
        _ => return None,
    }

    // A single key may have been written by the script instead of a workload.
    let question = Question::LostWrite(key);
    let recording = question.recording_options();
    let mut trace = audited_trace(plan, options, &recording, sink);
    if let Some(name) = workload {
        trace.workloads.retain(|summary| summary.name == *name);
    }
    answer(&trace, &question, None).ok()
}

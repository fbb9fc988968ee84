//! `script.auto-wait`: the cluster settles after each fault or operation, unless the script says how
//! long to wait.
//!
//! The waits are ordinary steps of the plan, so every backend and report handles them like written
//! ones. Only a wait between two commands of a session is left to the interpreter.

use crate::plan::{Plan, PlannedStep, StepOrigin};
use crate::step::{CliRunMode, Command, InputLine, Operation, RedisCli, Step, StepKind};

/// The step that is inserted.
pub const WAIT: &str = "wait until cluster settles";

/// A step, or one command of an interactive session.
struct AutoWaitItem {
    step: usize,
    /// The index of the line that is typed into the session.
    line: Option<usize>,
    role: AutoWaitRole,
    /// Whether `at` sets the time of this action.
    is_scheduled: bool,
    /// Whether the action belongs to the previous one: it is on the same line, or is a pod step that
    /// follows a deletion with `--wait=false`.
    continues_line: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AutoWaitRole {
    /// A fault or operation that the script waits for.
    Change(StepKind),
    Wait,
    /// A check of the previous command's output.
    OutputCheck,
    /// A step that has to come before the wait: it watches the transition, or asks for a prediction.
    Watch,
    Comment,
    /// A line that does not involve the cluster, such as `echo`, `docker ps` or `exit`.
    NoEffect,
    Other,
}

const FORGET: AutoWaitRole = AutoWaitRole::Change(StepKind::Operation(Operation::Forget));

/// The place of an automatic wait, as indices of actions.
struct WaitPosition {
    after_index: usize,
    change_index: usize,
}

/// Inserts the automatic waits into a plan that has none. Returns true if there are any.
pub fn enable(plan: &mut Plan) -> bool {
    let items = actions_of(&plan.steps);
    let has_cluster = plan.initial_cluster.is_some() || !plan.nodes_confs.is_empty();
    let positions = find_positions(&items, has_cluster);

    let mut waits: Vec<Option<PlannedStep>> = vec![None; plan.steps.len()];
    for position in &positions {
        let step = items[position.after_index].step;
        let next_line = items.get(position.after_index + 1).filter(|next| next.step == step);
        if let Some(&AutoWaitItem { line: Some(line), .. }) = next_line
            && let Step::Command(Command::RedisCli(cli)) = &mut plan.steps[step].step
        {
            cli.stdin[line].follows_auto_wait = true;
            continue;
        }
        let wait = plan.steps[items[position.change_index].step].settling_wait();
        waits[step] = Some(PlannedStep { origin: StepOrigin::AutoWait, ..wait });
    }

    plan.auto_wait = true;
    plan.inserted_steps += waits.iter().take(plan.inserted_steps).flatten().count();
    for (step, wait) in std::mem::take(&mut plan.steps).into_iter().zip(waits) {
        plan.steps.push(step);
        plan.steps.extend(wait);
    }
    !positions.is_empty()
}

/// Returns true for an automatic wait, and for a session that has one between its commands.
#[must_use]
pub fn has_wait(planned: &PlannedStep) -> bool {
    match &planned.step {
        Step::Command(Command::RedisCli(cli)) => {
            cli.stdin.iter().any(|line| line.follows_auto_wait)
        }
        _ => planned.is_auto_wait(),
    }
}

/// Returns a session without the automatic waits between its commands.
#[must_use]
pub fn without_waits(session: &PlannedStep) -> PlannedStep {
    let mut session = session.clone();
    if let Step::Command(Command::RedisCli(cli)) = &mut session.step {
        for line in &mut cli.stdin {
            line.follows_auto_wait = false;
        }
    }
    session
}

fn actions_of(steps: &[PlannedStep]) -> Vec<AutoWaitItem> {
    let mut items = Vec::new();
    let mut follows_unawaited_deletion = false;
    for (step, planned) in steps.iter().enumerate() {
        let joins_deletion = follows_unawaited_deletion && matches!(planned.step, Step::Pods(_));
        if !matches!(planned.step, Step::Note(_)) {
            follows_unawaited_deletion =
                matches!(&planned.step, Step::Pods(pods) if !pods.is_awaited);
        }

        let first = AutoWaitItem {
            step,
            line: None,
            role: role_of(planned),
            is_scheduled: planned.at.is_some(),
            continues_line: planned.origin == StepOrigin::SameLine || joins_deletion,
        };
        let Step::Command(Command::RedisCli(cli)) = &planned.step else {
            items.push(first);
            continue;
        };
        if !cli.is_session() || !matches!(first.role, AutoWaitRole::Change(_)) {
            items.push(first);
            continue;
        }

        items.push(AutoWaitItem { role: AutoWaitRole::Other, ..first });
        for (line, role) in session_roles(&cli.stdin).into_iter().enumerate() {
            let line = Some(line);
            items.push(AutoWaitItem {
                step,
                line,
                role,
                is_scheduled: false,
                continues_line: false,
            });
        }
    }
    items
}

/// Returns the role of each line of a session. The commands of a transaction only take effect with
/// its EXEC.
fn session_roles(lines: &[InputLine]) -> Vec<AutoWaitRole> {
    let mut roles = Vec::new();
    let mut transaction: Option<Vec<StepKind>> = None;
    for typed in lines {
        let words = typed.words();
        let name = words.first().map(|name| name.to_ascii_lowercase()).unwrap_or_default();
        let kind = StepKind::of_command(&words);

        let executed = match (name.as_str(), &mut transaction) {
            ("multi", None) => {
                transaction = Some(Vec::new());
                None
            }
            ("exec", Some(_)) => transaction.take().into_iter().flatten().max(),
            ("discard" | "reset", Some(_)) => {
                transaction = None;
                None
            }
            (_, Some(queued)) => {
                if kind.changes_cluster() {
                    queued.push(kind);
                }
                None
            }
            (_, None) => Some(kind),
        };
        roles.push(match executed {
            _ if typed.is_quit() => AutoWaitRole::NoEffect,
            Some(kind) if kind.changes_cluster() => AutoWaitRole::Change(kind),
            _ => AutoWaitRole::Other,
        });
    }
    roles
}

fn role_of(planned: &PlannedStep) -> AutoWaitRole {
    if planned.after.is_some() {
        return AutoWaitRole::Other;
    }
    if planned.is_waiting_step() {
        return AutoWaitRole::Wait;
    }

    match &planned.step {
        Step::Command(Command::RedisCli(cli)) if cli.mode == CliRunMode::Background => {
            AutoWaitRole::Other
        }
        Step::Command(Command::RedisCli(cli)) if is_quit_only(cli) => AutoWaitRole::NoEffect,
        Step::Expect(condition) if condition.reads_output() => AutoWaitRole::OutputCheck,
        Step::ExpectAlways(_) | Step::AskQuestion => AutoWaitRole::Watch,
        Step::Note(_) => AutoWaitRole::Comment,
        Step::Command(Command::NoOp | Command::Password(_) | Command::Version) => {
            AutoWaitRole::NoEffect
        }
        step if step.kind().changes_cluster() => AutoWaitRole::Change(step.kind()),
        _ => AutoWaitRole::Other,
    }
}

fn is_quit_only(cli: &RedisCli) -> bool {
    cli.is_session() && cli.stdin.first().is_some_and(InputLine::is_quit)
}

fn find_positions(items: &[AutoWaitItem], mut has_cluster: bool) -> Vec<WaitPosition> {
    let mut positions = Vec::new();
    let mut unsettled_change = None;
    let is_too_early = find_early_positions(items);
    for (index, item) in items.iter().enumerate() {
        let following = &items[index + 1..];
        if item.is_scheduled || item.role == AutoWaitRole::Wait {
            unsettled_change = None;
        }
        if let AutoWaitRole::Change(kind) = item.role {
            has_cluster |= forms_cluster(kind);
            // All nodes have to forget a peer before its ban expires, or gossip brings it back (§2.9).
            let is_amid_forgets = item.role == FORGET && is_forget_next(following);
            unsettled_change = (has_cluster && !is_amid_forgets).then_some(index);
        }

        if let Some(change_index) = unsettled_change
            && item.role != AutoWaitRole::Comment
            && !is_too_early[index]
            && !postpones_wait(following)
        {
            positions.push(WaitPosition { after_index: index, change_index });
            unsettled_change = None;
        }
    }
    positions
}

/// Returns, for each action, whether the script says how long to wait, or starts to watch, before it
/// next involves the cluster.
fn find_early_positions(items: &[AutoWaitItem]) -> Vec<bool> {
    let mut is_early = vec![false; items.len()];
    for (index, next) in items.iter().enumerate().skip(1).rev() {
        let is_skipped = matches!(
            next.role,
            AutoWaitRole::Comment | AutoWaitRole::NoEffect | AutoWaitRole::OutputCheck
        );
        is_early[index - 1] = next.is_scheduled
            || matches!(next.role, AutoWaitRole::Wait | AutoWaitRole::Watch)
            || (is_skipped && is_early[index]);
    }
    is_early
}

fn forms_cluster(kind: StepKind) -> bool {
    use Operation::{AddNode, AssignSlots, Create, Replicate};
    matches!(kind, StepKind::Operation(Create | AddNode | AssignSlots | Replicate))
}

/// Returns true if the next fault, operation or wait is a FORGET.
fn is_forget_next(following: &[AutoWaitItem]) -> bool {
    let next = following
        .iter()
        .find(|next| matches!(next.role, AutoWaitRole::Change(_) | AutoWaitRole::Wait));
    next.is_some_and(|next| next.role == FORGET)
}

/// Returns true if the automatic wait must not come before the next action. Comments are skipped.
fn postpones_wait(following: &[AutoWaitItem]) -> bool {
    let next = following.iter().find(|next| next.role != AutoWaitRole::Comment);
    next.is_some_and(|next| next.continues_line || next.role == AutoWaitRole::OutputCheck)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORMED: &str = "masters = 3, replicas-per-master = 1, formed = true";
    const CHECK: &str = "redis-cli --cluster check 127.0.0.1:7000";

    /// Checks a script in which `;` separates the lines, and `*` marks each expected wait.
    #[track_caller]
    fn check(cluster: &str, script: &str) {
        let lines: Vec<&str> = script.split("; ").filter(|line| *line != "*").collect();
        let text = format!(
            "cluster = {{ {cluster} }}\nscript = {{ auto-wait = true, steps = {lines:?} }}"
        );
        let plan = crate::load("a.toml", text.as_bytes(), &[]).unwrap();

        // Find the offset of the line that each wait follows.
        let mut found = Vec::new();
        let mut last_offset = 0;
        for planned in &plan.steps {
            if planned.is_auto_wait() {
                found.push(last_offset);
                continue;
            }
            last_offset = planned.span.start;
            let Step::Command(Command::RedisCli(cli)) = &planned.step else { continue };
            for typed in &cli.stdin {
                if typed.follows_auto_wait {
                    found.push(last_offset);
                }
                last_offset = typed.span.start;
            }
        }

        let mut marked: Vec<String> = lines.iter().map(|line| (*line).to_owned()).collect();
        for offset in found {
            marked[text[..offset].matches("\", \"").count()] += "; *";
        }
        assert_eq!(marked.join("; "), script);
    }

    #[test]
    fn the_cluster_settles_after_each_fault_or_operation() {
        check(FORMED, "segfault 7002; *; cluster nodes; restart 7002; *; cluster nodes");
        check(FORMED, "isolate 7000; *; # repair it; heal; *");
        check(FORMED, "failover 7003; *; on all config set appendonly yes; *");
        check(FORMED, "expect on 7003 cluster failover = OK; *; let m = master of key b");
    }

    #[test]
    fn clients_and_queries_cause_no_wait() {
        check(
            FORMED,
            &format!("set a 1; send 1000 times via 7000 set k{{n}} v; {CHECK}; log 7000"),
        );
        check(FORMED, &["set a 1"; 1_000].join("; "));
    }

    #[test]
    fn a_written_wait_replaces_the_automatic_one() {
        for wait in [
            "wait 0s",
            "wait until 7005 is master",
            "wait until get foo = (nil)",
            "expect cluster is ok for 1s",
            "at +5s cluster nodes",
            "# a comment; wait 1s",
            "at +5s # a comment",
            "echo waiting; docker ps; sleep 2",
        ] {
            check(FORMED, &format!("kill 7002; {wait}; cluster nodes"));
        }
        check(FORMED, "kill 7002; *; cluster nodes; wait 1s");
    }

    #[test]
    fn leaving_a_session_causes_no_wait() {
        check(FORMED, "redis-cli -p 7002; > shutdown; > exit; sleep 2");
        check(FORMED, "redis-cli -p 7002; > shutdown; *; > exit; cluster nodes");
        check(FORMED, "kill 7002; redis-cli -p 7000; > quit; sleep 2");
    }

    #[test]
    fn nothing_is_inserted_within_a_line() {
        check(FORMED, "kill 7002, restart; *; cluster nodes");
        check(FORMED, "kill 7002, cluster nodes; *; cluster nodes");
        check(FORMED, "kill 7002, restart, wait 1s; cluster nodes");
        check(FORMED, "repeat 3 times: kill 7002, restart; *");
    }

    #[test]
    fn the_script_continues_after_a_step_that_it_does_not_wait_for() {
        check(FORMED, "after 1s kill 7002; cluster nodes; wait 2s");
        check(
            FORMED,
            "in background: redis-cli --cluster rebalance 127.0.0.1:7000; kill 7003; *; ping; \
             wait for redis-cli",
        );
    }

    #[test]
    fn checks_of_the_output_and_standing_checks_come_first() {
        check(FORMED, "restart 7002; docker ps; expect always cluster is ok; *; cluster nodes");
        check(FORMED, "failover 7003; expect output contains OK; *; cluster nodes");
        check(FORMED, "failover 7003; expect output contains OK; wait 0s; cluster nodes");
        check(FORMED, "kill 7003; expect always cluster is ok; *; cluster nodes");
    }

    #[test]
    fn waits_begin_with_the_cluster() {
        let create = "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002";
        check(
            "nodes = 4",
            &format!("start 7000; start 7001 7002; {create}; > yes; *; start 7003; *"),
        );
        check("nodes = 2", "start all; on 7000 cluster meet 127.0.0.1 7001; *; cluster nodes");
    }

    #[test]
    fn the_cluster_settles_only_after_the_last_forget() {
        let [one, other] = [7000, 7001].map(|port| format!("on {port} cluster forget {{7005.id}}"));
        check(FORMED, &format!("kill 7005; *; {one}; cluster nodes; {other}; *; cluster nodes"));
        check(FORMED, &format!("{one}; *; kill 7005; *; {other}; *"));
    }

    #[test]
    fn the_wait_for_a_transaction_follows_its_exec() {
        let queued = "redis-cli -p 7000; > MULTI; > debug sleep 100; > set a 1";
        check(FORMED, &format!("{queued}; > exec; *; cluster nodes"));
        check(FORMED, &format!("{queued}; > EXEC; *; > ping; > save; *"));
        check(FORMED, &format!("{queued}; > discard; > ping; > exec; cluster nodes"));
        check(FORMED, &format!("{queued}; cluster nodes"));
        check(FORMED, "redis-cli -p 7000; > save; *; > multi; > set a 1; > exec; cluster nodes");
    }

    #[test]
    fn the_cluster_settles_between_the_commands_of_a_session() {
        check(FORMED, "redis-cli -p 7003; > cluster failover; *; > role; > ping; cluster nodes");
        check(FORMED, "redis-cli -p 7003; > ping; > cluster failover; *; cluster nodes");
    }
}

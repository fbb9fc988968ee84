//! Atomic slot migration. Starting with Redis 8.10, redis-cli migrates slots atomically if every
//! node supports this. It creates one migration task per source node.

use super::load::text_of;
use super::{ClusterManager, EarlyExit, Host, MemberIx};
use sim_core::{Reply, Since, Slot, SlotSet, Span, args};

const IMPORTS_ATOMICALLY: Since = Since::redis(8, 10);

/// The first server version that supports atomic slot migration.
const MIN_SERVER_VERSION: (u32, u32) = (8, 4);

const POLL_INTERVAL: Span = Span::secs(1);

/// The time limit of a task without `--cluster-timeout`.
const DEFAULT_TIMEOUT_MS: i32 = 60 * 60 * 1_000;

/// Whether the progress of a migration task is printed. `reshard` shows it, and `rebalance` hides it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TaskProgress {
    Shown,
    Hidden,
}

/// Parses the major and minor version from an `INFO` reply.
fn parse_server_version(info: &str) -> Option<(u32, u32)> {
    let text = info.lines().find_map(|line| line.strip_prefix("redis_version:"))?;
    let mut parts = text.split('.').map(|part| part.parse().ok());
    Some((parts.next()??, parts.next()??))
}

impl<H: Host> ClusterManager<'_, H> {
    /// Returns true if redis-cli and every node support atomic slot migration.
    pub(super) async fn supports_atomic_migration(&mut self) -> bool {
        if !self.release.has(IMPORTS_ATOMICALLY) {
            return false;
        }
        for node in self.all_members() {
            let info = self.send(node, args(["INFO", "SERVER"])).await;
            let info = info.as_ref().map_or("", text_of);
            if parse_server_version(info).is_none_or(|release| release < MIN_SERVER_VERSION) {
                return false;
            }
        }
        true
    }

    /// Migrates slots atomically from `source` to `target` and waits for the task to complete.
    pub(super) async fn migrate_atomically(
        &mut self,
        source: MemberIx,
        target: MemberIx,
        slots: impl IntoIterator<Item = Slot>,
        progress: TaskProgress,
    ) -> Result<(), EarlyExit> {
        let slots: SlotSet = slots.into_iter().collect();
        let mut command = args(["CLUSTER", "MIGRATION", "IMPORT"]);
        for (first, last) in slots.runs() {
            command.extend(args([first.to_string(), last.to_string()]));
        }
        let reply = self.send_checked(target, command).await?;
        let task = text_of(&reply);

        if progress == TaskProgress::Shown {
            self.print(format!("Waiting for migration task {task} to complete"));
        }
        let outcome = self.wait_for_task(source, target, task, progress).await;
        if progress == TaskProgress::Shown {
            self.print("\n");
        }

        let Err(error) = outcome else { return Ok(()) };
        let prefix = if progress == TaskProgress::Shown { "" } else { "*** " };
        Err(self.fail(format_args!("{prefix}clusterManagerAtomicMoveSlots: {error}\n")))
    }

    /// Polls both nodes until a migration task has ended, and cancels it if it times out.
    async fn wait_for_task(
        &mut self,
        source: MemberIx,
        target: MemberIx,
        task: &str,
        progress: TaskProgress,
    ) -> Result<(), String> {
        let timeout_ms = self.options.timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS);
        let started = self.host.now().millis();
        loop {
            if progress == TaskProgress::Shown {
                self.print(".");
            }
            self.host.sleep(POLL_INTERVAL).await;

            let target_state = self.task_state(target, task).await;
            let source_state = self.task_state(source, task).await;
            match (target_state.as_deref(), source_state.as_deref()) {
                (None, _) | (_, None) => return Err("reply error".to_owned()),
                (Some("completed"), Some("completed")) => return Ok(()),
                (Some("canceled"), _) => return Err("atomic slot migration is canceled".to_owned()),
                _ => {}
            }

            // A timeout of zero or less means no limit. redis-cli ignores the reply to CANCEL.
            let elapsed = self.host.now().millis() - started;
            if timeout_ms > 0 && elapsed.0 >= i64::from(timeout_ms) {
                self.send(target, args(["CLUSTER", "MIGRATION", "CANCEL", "ID", task])).await;
                return Err(format!("timed out after {timeout_ms} ms, task {task} cancelled"));
            }
        }
    }

    /// Returns the state of a migration task on a node, or an empty string if the node has no such
    /// task.
    async fn task_state(&mut self, node: MemberIx, task: &str) -> Option<String> {
        let reply = self.send(node, args(["CLUSTER", "MIGRATION", "STATUS", "ID", task])).await?;
        let Reply::Array(tasks) = reply else { return None };
        let Some(Reply::Array(fields)) = tasks.first() else { return Some(String::new()) };
        let index = fields.iter().position(|field| field.text() == Some("state"))?;
        fields.get(index + 1)?.text().map(str::to_owned)
    }
}

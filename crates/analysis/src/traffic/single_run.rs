//! Judges recovery from a single run, for the Rust API. Without a baseline, work that has stopped
//! silently goes unnoticed, so verdicts use [`WorkProfile::recovery`](super::WorkProfile::recovery).

use crate::traffic::work::WorkScope;
use crate::traffic::{ShardLayout, TrafficAudit, WorkWindow};
use sim_core::{Span, Time};
use sim_engine::NodeNo;

/// The course of a fault.
#[derive(Debug, Clone, Copy)]
pub struct FaultWindow<'a> {
    /// The shards before the fault.
    pub shards: &'a ShardLayout,
    pub victim: NodeNo,
    pub began_at: Time,
    /// When the cluster had recovered.
    pub recovered_at: Time,
    /// When the clients exited.
    pub ended_at: Time,
}

/// Whether the clients returned to the cluster after a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRecovery {
    /// The clients were served again, this long after the cluster had recovered.
    After(Span),
    /// The last attempt at some kind of work failed.
    Failing,
    /// No command for the victim's shard was seen. The clients may have had none to send.
    NoTraffic,
}

impl TrafficAudit {
    /// Returns how long after the cluster's recovery the clients succeeded again, both on the
    /// failed node's shard and on every shard where they still had failures.
    #[must_use]
    pub fn recovery(&self, window: &FaultWindow<'_>) -> ClientRecovery {
        let FaultWindow { shards, victim, began_at, recovered_at, ended_at } = *window;
        let work = self.work_profile(&WorkWindow {
            shards,
            victim,
            is_victim_down: false,
            began_at,
            recovered_at,
            ended_at,
        });

        let mut last_settled = work.recovered;
        for (kind, record) in &work.kinds {
            if record.failures.count == 0 || !matches!(kind.scope, WorkScope::Shard(_)) {
                continue;
            }
            let Some(settled) = record.settled else { return ClientRecovery::Failing };
            last_settled = last_settled.max(settled);
        }

        match work.victim_resumed {
            Some(resumed) => {
                ClientRecovery::After(Span(last_settled.max(resumed) - work.recovered))
            }
            None => ClientRecovery::NoTraffic,
        }
    }
}

//! Failure detection: what others report, PFAIL, FAIL, and back (§6).
//!
//! PFAIL is my own opinion of a node that the cron finds silent (§6.1). FAIL is the majority's and is only ever
//! decided when gossip from a master arrives (§6.3).

use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::effect::notice::{FailEvidence, Suspicion};
use crate::effect::{Ctx, Notice};
use crate::table::{FailReport, PeerIx};
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, MessageType, Packet};
use sim_store::rules::{Defect, Rule, Since};
use sim_store::time::Millis;

/// Nodes without slots log a suspicion as a notice.
const LOGS_SUSPICIONS: Since = Since::VALKEY;

impl Bus {
    /// Adds or renews a report; returns whether it is new (§6.4).
    fn add_report(&mut self, about: PeerIx, reporter: PeerIx, now: Millis) -> bool {
        self.table.change_reports(about, |reports| {
            match reports.iter_mut().find(|report| report.reporter == reporter) {
                Some(report) => report.time = now,
                None => {
                    reports.push(FailReport { reporter, time: now });
                    return true;
                }
            }
            false
        })
    }

    /// Drops reports about a node that are too old (§6.4).
    fn purge_reports(&mut self, ctx: &mut BusCtx<'_>, about: PeerIx) {
        if self.rules.defects.has(Defect::ReportsNeverExpire) {
            return;
        }
        let valid = ctx.config.timing().report_validity();
        let now = ctx.now.millis();
        self.drop_reports(ctx, about, |report| now - report.time > valid);
    }

    /// Takes back what `reporter` said about a node; returns whether it had said anything (§6.4).
    pub(super) fn remove_report(
        &mut self,
        ctx: &mut Ctx<'_>,
        about: PeerIx,
        reporter: PeerIx,
    ) -> bool {
        self.table.is_reported(about)
            && self.drop_reports(ctx, about, |report| report.reporter == reporter)
    }

    /// Drops those reports about a node that are over; returns whether there were any.
    fn drop_reports(
        &mut self,
        ctx: &mut Ctx<'_>,
        about: PeerIx,
        is_over: impl Fn(&FailReport) -> bool,
    ) -> bool {
        if ctx.out.beliefs {
            for report in self.table.fail_reports(about).iter().filter(|report| is_over(report)) {
                let (about, by) = (self.table.node(about), self.table.node(report.reporter));
                ctx.out.belief(|| Notice::ReportOver { about, by });
            }
        }
        self.table.change_reports(about, |reports| {
            let before = reports.len();
            reports.retain(|report| !is_over(report));
            reports.len() < before
        })
    }

    /// The masters that report a failure, where they are a majority.
    fn verdict(&self, ctx: &mut Ctx<'_>, about: PeerIx) -> FailEvidence {
        let reports = self.table.fail_reports(about).iter().map(|report| report.reporter);
        let me = self.is_master().then_some(self.myself);
        let reporters: Vec<_> = reports.chain(me).map(|ix| self.table.node(ix)).collect();
        FailEvidence::Majority {
            reporters: ctx.ids.intern_group(&reporters),
            needed: self.quorum(),
        }
    }

    /// Puts a node into FAIL (§6.3, §5.10).
    fn set_fail(&mut self, ctx: &Ctx<'_>, ix: PeerIx) {
        self.table.clear_flags(ix, Flags::PFAIL);
        self.table.set_flags(ix, Flags::FAIL);
        self.table.history_mut(ix).fail_time = ctx.now.millis();
        self.todo.add(Todo::UPDATE | Todo::SAVE);
    }

    /// How many masters say that a node fails (§6.4).
    pub(crate) fn failure_report_count(&mut self, ctx: &mut BusCtx<'_>, about: PeerIx) -> u32 {
        if !self.table.is_reported(about) {
            return 0;
        }
        self.purge_reports(ctx, about);
        let version = self.rules.version;
        if version.has(Rule::SlotOwnersReport) && !version.has(Rule::ReportsInSeconds) {
            let reports = self.table.fail_reports(about).iter().map(|report| report.reporter);
            let lost: Vec<PeerIx> = reports.filter(|&ix| !self.owns_slots(ix)).collect();
            self.drop_reports(ctx, about, |report| lost.contains(&report.reporter));
        }
        self.table.fail_reports(about).len() as u32
    }

    /// A master says that a node fails, or that it does not (§5.9.2).
    pub(super) fn update_failure_report(
        &mut self,
        ctx: &mut BusCtx<'_>,
        reporter: PeerIx,
        about: PeerIx,
        failing: bool,
    ) {
        let version = self.rules.version;
        let in_seconds = version.has(Rule::ReportsInSeconds);
        let now = match in_seconds {
            true => Millis((ctx.now.millis().secs() + 1) * 1_000),
            false => ctx.now.millis(),
        };
        if failing {
            let counts = !version.has(Rule::SlotOwnersReport) || self.owns_slots(reporter);
            if in_seconds && self.table.flags(about).any(Flags::FAIL) {
                return;
            }
            if counts && self.add_report(about, reporter, now) {
                let (its, by) = (self.table.node(about), self.table.node(reporter));
                ctx.out.belief(|| Notice::Reported { about: its, by });
                let (by, node) = (ctx.ids.id(by), ctx.ids.id(its));
                self.log(ctx, BusLine::ReportedFailing { by, node });
            }
            // Since Valkey 9 what a replica says counts for nothing, and is a reason to count again.
            if counts || in_seconds {
                self.mark_failing_if_needed(ctx, about);
            }
        } else if self.remove_report(ctx, about, reporter) {
            self.purge_reports(ctx, about);
            let (by, node) = (self.id_of(ctx.ids, reporter), self.id_of(ctx.ids, about));
            self.log(ctx, BusLine::ReportedBack { by, node });
        }
    }

    /// I think that this node fails, after it has been silent for so long (§6.1).
    pub(super) fn set_pfail(
        &mut self,
        ctx: &mut BusCtx<'_>,
        ix: PeerIx,
        unanswered: Millis,
    ) -> bool {
        let node = self.id_of(ctx.ids, ix);
        let is_told =
            LOGS_SUSPICIONS.is_in(self.rules.version.release()) && !self.owns_slots(self.myself);
        self.log(
            ctx,
            match is_told {
                true => BusLine::SuspectedHere { node },
                false => BusLine::PossiblyFailing { node },
            },
        );
        self.table.set_flags(ix, Flags::PFAIL);
        let why = Suspicion::Silent { unanswered, allowed: ctx.config.node_timeout };
        ctx.out.notice(Notice::Pfail { about: self.table.node(ix), why });
        if self.rules.defects.has(Defect::PfailIsFail) {
            self.mark_failing(ctx, ix);
        }
        let version = self.rules.version;
        let decides = version.has(Rule::SuspicionDecides) && self.owns_slots(self.myself)
            || version.has(Rule::SoleMasterDecides) && self.is_master() && self.size == 1;
        if decides {
            self.mark_failing_if_needed(ctx, ix);
        }
        true
    }

    /// Puts a node into FAIL if I think that it fails and the majority of masters does (§6.3).
    fn mark_failing_if_needed(&mut self, ctx: &mut BusCtx<'_>, ix: PeerIx) {
        let flags = self.table.flags(ix);
        if !flags.any(Flags::PFAIL) || flags.any(Flags::FAIL) || self.may_not_judge(ctx) {
            return;
        }
        let i_count = match self.rules.version.has(Rule::SlotOwnersReport) {
            true => self.owns_slots(self.myself),
            false => self.is_master(),
        };
        let votes = self.failure_report_count(ctx, ix) + u32::from(i_count);
        if votes >= self.quorum() {
            self.mark_failing(ctx, ix);
        }
    }

    /// Whether I may not judge others, in versions in which not every node may: I know too little of the cluster
    /// (`newcomers-decide-nothing`), or what I suspect may be due to my own loss of the network
    /// (`minorities-decide-nothing`).
    fn may_not_judge(&self, ctx: &BusCtx<'_>) -> bool {
        self.rules.version.has(Rule::NewcomersDecideNothing) && self.is_new_here()
            || self.was_cut_off(ctx, Rule::MinoritiesDecideNothing)
    }

    /// Whether I may have missed what the others know, and what I suspect may be due to my own loss of the network, in
    /// versions in which this rule makes that matter.
    pub(super) fn was_cut_off(&self, ctx: &BusCtx<'_>, rule: Rule) -> bool {
        let answered = Millis(ctx.config.node_timeout.0 / 2);
        self.rules.version.has(rule)
            && ctx.now.millis() - self.among_minority.max(self.stalled) < answered
    }

    /// Puts a node into FAIL and tells all others (§6.3).
    pub(super) fn mark_failing(&mut self, ctx: &mut BusCtx<'_>, ix: PeerIx) {
        let node = self.id_of(ctx.ids, ix);
        self.log(ctx, BusLine::MarkedFailing { node });
        self.set_fail(ctx, ix);
        self.master_may_have_failed(ix);
        let about = self.table.node(ix);
        if ctx.out.notices {
            let by = self.verdict(ctx, ix);
            ctx.out.notice(Notice::Fail { about, by });
        }
        if self.rules.defects.has(Defect::FailIsNotTold) {
            return;
        }
        let body = Body::Fail(about);
        self.broadcast(ctx, MessageType::Fail, &body);
    }

    /// The sender says that a node is in FAIL (§5.10).
    pub(super) fn receive_fail(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) {
        let Body::Fail(about) = packet.body else { return };
        let (by, node) = (ctx.ids.id(packet.sender), ctx.ids.id(about));
        if sender.is_none() {
            return self.log(ctx, BusLine::FailIgnored { by, node });
        }
        let Some(ix) = self.table.find(about) else { return };
        if !self.table.flags(ix).any(Flags::FAIL | Flags::MYSELF) {
            self.log(ctx, BusLine::FailReceived { by, node });
            self.set_fail(ctx, ix);
            self.master_may_have_failed(ix);
            ctx.out.notice(Notice::Fail { about, by: FailEvidence::Message(packet.sender) });
        }
    }

    /// A node answered on my own link: what I held against it is over, or nearly (§5.6.3).
    pub(super) fn receive_pong(&mut self, ctx: &mut BusCtx<'_>, ix: PeerIx) {
        self.table.set_pong_received(ix, ctx.now.millis());
        self.table.set_ping_sent(ix, Millis::NEVER);
        let flags = self.table.flags(ix);
        if flags.any(Flags::PFAIL) {
            self.table.clear_flags(ix, Flags::PFAIL);
            self.todo.add(Todo::SAVE | Todo::UPDATE);
            ctx.out.notice(Notice::PfailCleared(self.table.node(ix)));
        } else if flags.any(Flags::FAIL) {
            self.clear_fail_if_needed(ctx, ix);
        }
    }

    /// Takes a node that answers out of FAIL, unless a replica may still take its place (§6.5).
    fn clear_fail_if_needed(&mut self, ctx: &mut BusCtx<'_>, ix: PeerIx) {
        let flags = self.table.flags(ix);
        let slots = self.table.peer(ix).slot_count;
        let failed = self.table.history(ix).fail_time;
        let undo_after = ctx.config.timing().fail_undo();
        let has_lasted = ctx.now.millis() - failed > undo_after;
        let ends = !self.rules.defects.has(Defect::FailNeverEnds);
        let node = self.id_of(ctx.ids, ix);
        let line = if flags.is_replica() {
            BusLine::ReplicaBack { node }
        } else if slots == 0 {
            BusLine::EmptyMasterBack { node }
        } else if flags.is_master() && has_lasted && ends {
            BusLine::MasterBack { node }
        } else {
            return;
        };
        self.log(ctx, line);
        self.table.clear_flags(ix, Flags::FAIL);
        if self.my_master() == Some(ix) {
            self.siblings.i_know = false;
        }
        self.todo.add(Todo::UPDATE | Todo::SAVE);
        ctx.out.notice(Notice::FailCleared(self.table.node(ix)));
    }
}

#[cfg(test)]
mod tests;

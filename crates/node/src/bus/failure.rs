//! Failure detection: what others report, PFAIL, FAIL, and back (§6).
//!
//! PFAIL is my own opinion of a node that the cron finds silent (§6.1). FAIL is the majority's and is only ever
//! decided when gossip from a master arrives (§6.3).

use crate::Node;
use crate::bus::{Bus, BusLine, Todo};
use crate::effect::notice::{FailEvidence, Suspicion};
use crate::effect::{Ctx, Notice};
use crate::table::{FailReport, PeerIx};
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, MessageType, Packet};
use sim_store::rules::{Defect, Rule, Timing};
use sim_store::time::Millis;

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
    fn purge_reports(&mut self, ctx: &mut Ctx<'_>, about: PeerIx, timing: Timing) {
        if self.rules.defects.has(Defect::ReportsNeverExpire) {
            return;
        }
        let valid = timing.report_validity();
        let now = ctx.now.millis();
        self.drop_reports(ctx, about, |report| now - report.time > valid);
    }

    /// Takes back what `reporter` said about a node; returns whether it had said anything (§6.4).
    pub(crate) fn remove_report(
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
}

impl Node {
    /// How many masters say that a node fails (§6.4).
    pub(crate) fn failure_report_count(&mut self, ctx: &mut Ctx<'_>, about: PeerIx) -> u32 {
        if !self.bus.table.is_reported(about) {
            return 0;
        }
        self.bus.purge_reports(ctx, about, self.config.timing());
        let version = self.bus.rules.version;
        if version.has(Rule::SlotOwnersReport) && !version.has(Rule::ReportsInSeconds) {
            let reports = self.bus.table.fail_reports(about).iter().map(|report| report.reporter);
            let lost: Vec<PeerIx> = reports.filter(|&ix| !self.bus.owns_slots(ix)).collect();
            self.bus.drop_reports(ctx, about, |report| lost.contains(&report.reporter));
        }
        self.bus.table.fail_reports(about).len() as u32
    }

    /// A master says that a node fails, or that it does not (§5.9.2).
    pub(crate) fn update_failure_report(
        &mut self,
        ctx: &mut Ctx<'_>,
        reporter: PeerIx,
        about: PeerIx,
        failing: bool,
    ) {
        let version = self.bus.rules.version;
        let in_seconds = version.has(Rule::ReportsInSeconds);
        let now = match in_seconds {
            true => Millis((ctx.now.millis().secs() + 1) * 1_000),
            false => ctx.now.millis(),
        };
        if failing {
            let counts = !version.has(Rule::SlotOwnersReport) || self.bus.owns_slots(reporter);
            if in_seconds && self.bus.table.flags(about).any(Flags::FAIL) {
                return;
            }
            if counts && self.bus.add_report(about, reporter, now) {
                let (its, by) = (self.bus.table.node(about), self.bus.table.node(reporter));
                ctx.out.belief(|| Notice::Reported { about: its, by });
                let (by, node) = (ctx.ids.id(by), ctx.ids.id(its));
                self.log_cluster(ctx, BusLine::ReportedFailing { by, node });
            }
            // Since Valkey 9 what a replica says counts for nothing, and is a reason to count again.
            if counts || in_seconds {
                self.mark_failing_if_needed(ctx, about);
            }
        } else if self.bus.remove_report(ctx, about, reporter) {
            self.bus.purge_reports(ctx, about, self.config.timing());
            let (by, node) = (self.bus.id_of(ctx.ids, reporter), self.bus.id_of(ctx.ids, about));
            self.log_cluster(ctx, BusLine::ReportedBack { by, node });
        }
    }

    /// I think that this node fails, after it has been silent for so long (§6.1).
    pub(super) fn set_pfail(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx, unanswered: Millis) -> bool {
        let node = self.bus.id_of(ctx.ids, ix);
        let is_told = self.bus.rules.version.is_valkey() && !self.bus.owns_slots(self.bus.myself);
        self.log_cluster(
            ctx,
            match is_told {
                true => BusLine::SuspectedHere { node },
                false => BusLine::PossiblyFailing { node },
            },
        );
        self.bus.table.set_flags(ix, Flags::PFAIL);
        let why = Suspicion::Silent { unanswered, allowed: self.config.node_timeout };
        ctx.out.notice(Notice::Pfail { about: self.bus.table.node(ix), why });
        if self.bus.rules.defects.has(Defect::PfailIsFail) {
            self.mark_failing(ctx, ix);
        }
        let version = self.bus.rules.version;
        let decides = version.has(Rule::SuspicionDecides) && self.bus.owns_slots(self.bus.myself)
            || version.has(Rule::SoleMasterDecides) && self.bus.is_master() && self.bus.size == 1;
        if decides {
            self.mark_failing_if_needed(ctx, ix);
        }
        true
    }

    /// Puts a node into FAIL if I think that it fails and the majority of masters does (§6.3).
    fn mark_failing_if_needed(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        let flags = self.bus.table.flags(ix);
        if !flags.any(Flags::PFAIL) || flags.any(Flags::FAIL) || self.may_not_judge(ctx) {
            return;
        }
        let i_count = match self.bus.rules.version.has(Rule::SlotOwnersReport) {
            true => self.bus.owns_slots(self.bus.myself),
            false => self.bus.is_master(),
        };
        let votes = self.failure_report_count(ctx, ix) + u32::from(i_count);
        if votes >= self.bus.quorum() {
            self.mark_failing(ctx, ix);
        }
    }

    /// Whether I may not judge others, in versions in which not every node may: I know too little of the cluster
    /// (`newcomers-decide-nothing`), or what I suspect may be due to my own loss of the network
    /// (`minorities-decide-nothing`).
    fn may_not_judge(&self, ctx: &Ctx<'_>) -> bool {
        self.bus.rules.version.has(Rule::NewcomersDecideNothing) && self.bus.is_new_here()
            || self.was_cut_off(ctx, Rule::MinoritiesDecideNothing)
    }

    /// Whether I may have missed what the others know, and what I suspect may be due to my own loss of the network, in
    /// versions in which this rule makes that matter.
    pub(super) fn was_cut_off(&self, ctx: &Ctx<'_>, rule: Rule) -> bool {
        let answered = Millis(self.config.node_timeout.0 / 2);
        self.bus.rules.version.has(rule)
            && ctx.now.millis() - self.bus.among_minority.max(self.bus.stalled) < answered
    }

    /// Puts a node into FAIL and tells all others (§6.3).
    pub(super) fn mark_failing(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        let node = self.bus.id_of(ctx.ids, ix);
        self.log_cluster(ctx, BusLine::MarkedFailing { node });
        self.bus.set_fail(ctx, ix);
        self.master_may_have_failed(ix);
        let about = self.bus.table.node(ix);
        if ctx.out.notices {
            let by = self.bus.verdict(ctx, ix);
            ctx.out.notice(Notice::Fail { about, by });
        }
        if self.bus.rules.defects.has(Defect::FailIsNotTold) {
            return;
        }
        let body = Body::Fail(about);
        self.broadcast(ctx, MessageType::Fail, &body);
    }

    /// The sender says that a node is in FAIL (§5.10).
    pub(crate) fn receive_fail(
        &mut self,
        ctx: &mut Ctx<'_>,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) {
        let Body::Fail(about) = packet.body else { return };
        let (by, node) = (ctx.ids.id(packet.sender), ctx.ids.id(about));
        if sender.is_none() {
            return self.log_cluster(ctx, BusLine::FailIgnored { by, node });
        }
        let Some(ix) = self.bus.table.find(about) else { return };
        if !self.bus.table.flags(ix).any(Flags::FAIL | Flags::MYSELF) {
            self.log_cluster(ctx, BusLine::FailReceived { by, node });
            self.bus.set_fail(ctx, ix);
            self.master_may_have_failed(ix);
            ctx.out.notice(Notice::Fail { about, by: FailEvidence::Message(packet.sender) });
        }
    }

    /// A node answered on my own link: what I held against it is over, or nearly (§5.6.3).
    pub(crate) fn receive_pong(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        self.bus.table.set_pong_received(ix, ctx.now.millis());
        self.bus.table.set_ping_sent(ix, Millis::NEVER);
        let flags = self.bus.table.flags(ix);
        if flags.any(Flags::PFAIL) {
            self.bus.table.clear_flags(ix, Flags::PFAIL);
            self.bus.todo.add(Todo::SAVE | Todo::UPDATE);
            ctx.out.notice(Notice::PfailCleared(self.bus.table.node(ix)));
        } else if flags.any(Flags::FAIL) {
            self.clear_fail_if_needed(ctx, ix);
        }
    }

    /// Takes a node that answers out of FAIL, unless a replica may still take its place (§6.5).
    fn clear_fail_if_needed(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        let flags = self.bus.table.flags(ix);
        let slots = self.bus.table.peer(ix).slot_count;
        let failed = self.bus.table.history(ix).fail_time;
        let undo_after = self.config.timing().fail_undo();
        let has_lasted = ctx.now.millis() - failed > undo_after;
        let ends = !self.bus.rules.defects.has(Defect::FailNeverEnds);
        let node = self.bus.id_of(ctx.ids, ix);
        let line = if flags.is_replica() {
            BusLine::ReplicaBack { node }
        } else if slots == 0 {
            BusLine::EmptyMasterBack { node }
        } else if flags.is_master() && has_lasted && ends {
            BusLine::MasterBack { node }
        } else {
            return;
        };
        self.log_cluster(ctx, line);
        self.bus.table.clear_flags(ix, Flags::FAIL);
        if self.bus.my_master() == Some(ix) {
            self.bus.siblings.i_know = false;
        }
        self.bus.todo.add(Todo::UPDATE | Todo::SAVE);
        ctx.out.notice(Notice::FailCleared(self.bus.table.node(ix)));
    }
}

#[cfg(test)]
mod tests;

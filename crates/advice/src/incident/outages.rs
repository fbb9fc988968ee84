//! Adds the signs that do not name a node by its ID to the episodes: refused connections, and the
//! outages in a master's own log.

use crate::incident::episode::{DETECTION_MAX, Episode, EpisodeFinder, SIGNS_MAX, Sign};
use crate::incident::fact::LogFact;
use crate::incident::identity::NodeKey;
use crate::incident::line::Writer;

impl<'l> EpisodeFinder<'l> {
    pub(super) fn add_link_losses(&mut self) {
        for lost in self.signs(|it| it.fact == LogFact::MasterLost && it.writer == Writer::Replica)
        {
            let (log, at) = (&self.logs[lost.log], lost.entry.at);
            let near = log.between(at - 20, at + 2_500);
            let is_voluntary = near.iter().any(|it| {
                it.at <= at + 20 && matches!(it.fact, LogFact::Follows(_) | LogFact::MasterTimeout)
            });
            let refused = near
                .iter()
                .find(|it| it.fact == LogFact::Refused && it.position > lost.entry.position);
            let Some(entry) = refused.filter(|_| !is_voluntary) else { continue };
            let master = self.identities.complete(NodeKey::of_address(log.master_at(entry.at)));
            let later = log.between(at, at + DETECTION_MAX);
            let synced = later
                .iter()
                .find(|it| it.fact == LogFact::Synced)
                .map_or(at + DETECTION_MAX, |it| it.at);
            // The old ID of a master that came back with a new one is flagged after the resync.
            let is_near = |it: &Episode<'_>| {
                it.at > at - 1_000 && it.at <= (synced + 30_000).min(at + DETECTION_MAX)
            };
            let is_same = |it: &Episode<'_>| {
                it.node.same(&master) == Some(true) || it.replicas.contains(&lost.log)
            };
            let is_free = |it: &Episode<'_>| {
                it.link_loss.is_none_or(|(other, _)| (other.entry.at - at).abs() < 1_000)
            };
            let found = self.episodes.iter().position(|it| {
                is_near(it)
                    && is_same(it)
                    && is_free(it)
                    && (!it.fails.is_empty() || it.at <= synced)
            });
            let found = found.or_else(|| {
                self.only(|it| {
                    let is_possible =
                        it.node.same(&master).is_none() && it.is_master(self.logs) != Some(false);
                    is_near(it)
                        && it.at <= synced
                        && !it.fails.is_empty()
                        && is_possible
                        && is_free(it)
                })
            });
            let index = found.unwrap_or_else(|| self.begin(master.clone(), at));
            self.identify(index, &master);
            let episode = &mut self.episodes[index];
            episode.link_loss.get_or_insert((lost, Sign { log: lost.log, entry }));
            episode.replicas.extend((!episode.replicas.contains(&lost.log)).then_some(lost.log));
        }
        for episode in self.episodes.iter_mut().filter(|it| it.node.address.is_some()) {
            for (index, log) in self.logs.iter().enumerate() {
                let is_replica = log.master_at(episode.at - 1) == episode.node.address.as_deref();
                episode
                    .replicas
                    .extend((is_replica && !episode.replicas.contains(&index)).then_some(index));
            }
        }
    }

    pub(super) fn add_own_outages(&mut self) {
        let demotions =
            self.signs(|it| matches!(it.fact, LogFact::Follows(_)) && it.writer == Writer::Master);
        demotions.iter().for_each(|sign| self.match_demotion(*sign));
        let (mut exits, mut minorities) = (Vec::new(), Vec::new());
        for (log, lines) in self.logs.iter().enumerate() {
            let ends = lines.process_ends().into_iter().rev();
            let ends = ends.filter(|it| it.was_master && !it.was_starting && !it.is_inconclusive());
            for end in
                ends.filter(|it| it.reason.is_some() || !it.restart.is_empty()).take(SIGNS_MAX)
            {
                let back = end
                    .restart
                    .iter()
                    .take(50)
                    .find(|it| it.fact == LogFact::Ready)
                    .or(end.restart.first());
                let from = Sign { log, entry: end.reason.unwrap_or(end.last) };
                exits.push((from, end.reason.is_some(), back.map_or(i64::MAX, |it| it.at)));
            }
            let own = lines.minorities().into_iter().rev().take(SIGNS_MAX);
            minorities.extend(own.map(|(entry, end)| (Sign { log, entry }, end)));
        }
        for &(sign, is_dated, back) in &exits {
            let rivals = exits.iter().filter(|it| {
                (it.0.entry.at - sign.entry.at).abs() < DETECTION_MAX && it.0.log != sign.log
            });
            let is_alone = rivals
                .clone()
                .all(|rival| self.episodes.iter().any(|it| it.node.log == Some(rival.0.log)));
            if !self.match_outage(sign, back, is_alone) {
                self.begin(NodeKey::of_log(sign.log), if is_dated { sign.entry.at } else { back });
            }
        }
        minorities.sort_by_key(|it| it.0.entry.at);
        for &(sign, end) in minorities.iter().filter(|it| it.0.entry.writer == Writer::Master) {
            let is_rival = |it: &&(Sign<'_>, i64)| {
                it.0.log != sign.log
                    && it.0.entry.writer == Writer::Master
                    && (it.0.entry.at - sign.entry.at).abs() < DETECTION_MAX
            };
            self.match_outage(sign, end, !minorities.iter().any(|it| is_rival(&it)));
        }
        for sign in demotions {
            let mut promotions = self.episodes.iter().filter_map(|it| it.promotion);
            if promotions.any(|it| std::ptr::eq(it.entry, sign.entry)) {
                continue;
            }

            let at = sign.entry.at;
            let own = self
                .episodes
                .iter_mut()
                .filter(|it| it.node.log == Some(sign.log) && it.at <= at + 500);
            let latest = own
                .max_by_key(|it| it.at)
                .filter(|it| it.promotion.is_some() || at < it.cleared_at().saturating_add(5_000));
            let is_after_start = self.logs[sign.log]
                .between(at - 5_000, at)
                .iter()
                .any(|it| it.fact == LogFact::Ready);
            let episode = match latest
                .filter(|it| !it.fails.is_empty() || is_after_start || at - it.at < 10_000)
            {
                Some(episode) => episode,
                None => {
                    let minority = minorities.iter().find(|it| it.0.log == sign.log && it.1 == at);
                    let index = self
                        .begin(NodeKey::of_log(sign.log), minority.map_or(at, |it| it.0.entry.at));
                    &mut self.episodes[index]
                }
            };
            if let (None, LogFact::Follows(id)) = (episode.promotion, &sign.entry.fact) {
                episode.promotion = Some(sign);
                episode.successor = self.identities.complete(NodeKey::of_id(*id));
            }
        }
        for (sign, _) in minorities {
            let at = sign.entry.at;
            let slack = self.logs[sign.log].slack();
            let is_near =
                |it: &Episode<'_>| it.onset() - 10_000 - slack <= at && at <= it.at + DETECTION_MAX;
            match self.episodes.iter().rposition(is_near) {
                Some(index) => self.episodes[index].minority.push(sign),
                None => {
                    let index = self.begin(NodeKey::default(), at);
                    self.episodes[index].minority.push(sign);
                }
            }
        }
    }

    /// Identifies the log of an old master by the line in which it follows its successor.
    fn match_demotion(&mut self, sign: Sign<'l>) {
        let LogFact::Follows(id) = sign.entry.fact else { return };
        let own = self.identities.complete(NodeKey::of_log(sign.log));
        let successor = self.identities.complete(NodeKey::of_id(id));
        let at = sign.entry.at + self.logs[sign.log].slack();
        let is_possible = |it: &Episode<'_>| {
            it.node.log.is_none()
                && it.at <= at
                && !it.has_witness(sign.log)
                && it.node.same(&own) != Some(false)
        };
        let found = self
            .episodes
            .iter()
            .rposition(|it| is_possible(it) && it.successor.same(&successor) == Some(true));
        let found = found.or_else(|| {
            self.only(|it| {
                is_possible(it) && it.promotion.is_some() && it.successor.same(&successor).is_none()
            })
        });
        found.into_iter().for_each(|index| self.identify(index, &own));
    }

    /// Returns true if the outage from `sign` to `end` belongs to an episode. If `is_alone`, no other
    /// log has a similar outage, so an episode without a log may adopt this one.
    fn match_outage(&mut self, sign: Sign<'l>, end: i64, is_alone: bool) -> bool {
        let own = self.identities.complete(NodeKey::of_log(sign.log));
        let (from, slack) = (sign.entry.at, self.logs[sign.log].slack());
        let lateness = if sign.entry.fact == LogFact::StateFail { 10_000 } else { 0 };
        let overlaps =
            |it: &Episode<'_>| from <= it.at + slack + lateness && end >= it.onset() - slack;
        if self.episodes.iter().any(|it| it.node.log == Some(sign.log) && overlaps(it)) {
            return true;
        }
        let is_dated = matches!(
            sign.entry.fact,
            LogFact::StateFail | LogFact::Signal | LogFact::Shutdown | LogFact::Crash
        );
        let found = self.only(|it| {
            let is_recent = !is_dated || from >= it.onset() - DETECTION_MAX;
            let fits = sign.entry.fact != LogFact::StateFail
                || (it.link_loss.is_none() && !it.fails.is_empty());
            let is_possible =
                it.node.log.is_none() && it.node.same(&own).is_none() && !it.has_witness(sign.log);
            is_possible
                && overlaps(it)
                && is_recent
                && fits
                && it.is_master(self.logs) != Some(false)
        });
        let Some(index) = found.filter(|_| is_alone) else { return false };
        self.identify(index, &own);
        self.episodes[index].is_matched_by_time = true;
        true
    }
}

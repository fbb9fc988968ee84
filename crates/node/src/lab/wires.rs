//! Executes effects and delivers packets for the test harness.

use crate::effect::{Effect, Input, LinkEnd, LinkId, LinkLoss};
use crate::lab::{Lab, LabLogLine, LabMessage, ip};
use crate::table::PeerIx;
use crate::wire::packet::Packet;
use crate::wire::replication::ReplMessage;
use sim_core::{Endpoint, Wall};

#[derive(Debug, Clone, Copy)]
pub(super) struct LabConnection {
    pub(super) opener: usize,
    pub(super) peer: PeerIx,
    pub(super) acceptor: usize,
    pub(super) up: bool,
    /// True for a replication link, and false for a bus link.
    pub(super) is_replication: bool,
}

/// A background job that completes after a delay.
#[derive(Clone, Copy)]
pub(super) enum LabJob {
    Child(u32),
    Transfer(u32),
    Load,
}

pub(super) enum Delivery {
    Packet(LinkId, Box<Packet>),
    Replication(LinkId, ReplMessage),
    Lost(LinkId, LinkLoss),
    Up(LinkId),
    Boot(usize),
}

impl Lab {
    pub(super) fn settle(&mut self) {
        while let Some(delivery) = self.queue.pop_front() {
            match delivery {
                Delivery::Boot(node) => {
                    self.now = Wall(self.now.0 + 1_000);
                    self.input(node, Input::BootStep);
                }
                Delivery::Up(link) => self.come_up(link),
                Delivery::Lost(link, loss) => {
                    let replicates = self.replicates(link);
                    if let Some((node, end)) = self.end(link) {
                        let input = if replicates {
                            Input::ReplLost(end, loss)
                        } else {
                            Input::LinkLost(end, loss)
                        };
                        self.input(node, input);
                    }
                    self.connections.remove(&link.connection());
                }
                Delivery::Replication(link, message) => {
                    if let Some((node, end)) = self.end(link) {
                        self.input(node, Input::ReplMessage(end, message));
                    }
                }
                Delivery::Packet(link, packet) => {
                    if let Some((node, end)) = self.end(link) {
                        self.input(node, Input::Packet(end, &packet));
                    }
                    self.out.packets.recycle(packet);
                }
            }
        }
    }

    fn come_up(&mut self, link: LinkId) {
        let Some(connection) = self.connections.get_mut(&link.connection()) else { return };
        connection.up = true;
        let replicates = connection.is_replication;
        if let Some((node, end)) = self.end(link.other()) {
            let input = if replicates { Input::ReplAccepted(end) } else { Input::Accepted(end) };
            self.input(node, input);
        }
        if let Some((node, end)) = self.end(link) {
            let input = if replicates { Input::ReplUp(end) } else { Input::LinkUp(end) };
            self.input(node, input);
        }
    }

    fn replicates(&self, link: LinkId) -> bool {
        self.connections.get(&link.connection()).is_some_and(|connection| connection.is_replication)
    }

    pub(super) fn end(&self, link: LinkId) -> Option<(usize, LinkEnd)> {
        let connection = self.connections.get(&link.connection())?;
        let opened = link.is_initiator();
        let (own, other) = link.local_and_remote(connection.opener, connection.acceptor);
        let end = LinkEnd {
            id: link,
            peer: (opened && !connection.is_replication).then_some(connection.peer),
            local_ip: ip(own),
            remote_ip: ip(other),
            remote_port: if opened { 17_000 } else { 40_000 },
        };
        Some((own, end))
    }

    pub(super) fn close(&mut self, by: usize, link: LinkId) {
        let Some(connection) = self.connections.get(&link.connection()).copied() else { return };
        let other = if connection.opener == by { connection.acceptor } else { connection.opener };
        if connection.up && !self.cut.contains(&(by, other)) {
            self.queue.push_back(Delivery::Lost(link.other(), LinkLoss::Closed));
        } else {
            self.connections.remove(&link.connection());
        }
    }

    pub(super) fn execute_effects(&mut self, node: usize) {
        for effect in std::mem::take(&mut self.out.effects) {
            match effect {
                Effect::ScheduleBootStep(_) => self.queue.push_back(Delivery::Boot(node)),
                Effect::Listen => self.listening[node] = true,
                Effect::Connect { link, peer, to } => self.dial(node, link, Some(peer), to),
                Effect::Redial { .. } => unreachable!("the harness parks no peers"),
                Effect::ReplConnect { link, to } => self.dial(node, link, None, to),
                Effect::ReplSend(link, message) => self.post_replication(node, link, message),
                Effect::ReplClose(link) => self.close(node, link),
                Effect::RenameRdb => self.node(node).finish_rdb_rename(),
                // The harness does not model blocking.
                Effect::Sleep(_)
                | Effect::FsyncAof
                | Effect::SlowSync
                | Effect::BlockOnRead(..)
                | Effect::EndOfIteration
                | Effect::WriteApplied { .. }
                | Effect::WritePredicted(..)
                | Effect::Admission(_)
                | Effect::MigrationMilestone(_) => {}
                Effect::BlockOnLoad(span) => {
                    self.running.push((self.now + span, node, LabJob::Load));
                }
                Effect::Fork { pid, duration } => {
                    self.running.push((self.now + duration, node, LabJob::Child(pid)));
                }
                Effect::Transfer { number, duration: takes } => {
                    self.running.push((self.now + takes, node, LabJob::Transfer(number)));
                }
                Effect::Send(link, packet) => self.post(node, link, packet),
                Effect::Broadcast(links, packet) => {
                    for link in links {
                        self.post(node, link, Box::new(Packet::clone(&packet)));
                    }
                }
                Effect::Close(link) | Effect::AbortLink(link) => self.close(node, link),
                Effect::Log { level, role, text } => {
                    let at = self.now.millis();
                    self.lines.push(LabLogLine { node, at, level, role, text });
                }
                Effect::SaveConfig { text, fsync }
                | Effect::SaveConfigInstantly { text, fsync } => {
                    self.saved[node] = Some(text);
                    self.saves.push((node, fsync));
                }
                Effect::Notice(notice) => self.notices.push((node, notice)),
                Effect::Exit(exit) => self.exits.push((node, exit)),
                Effect::Frame(client, frame) => {
                    self.replies.push((node, client, Some(frame.reply.into_resp2())));
                }
                Effect::CloseClient(client) => self.replies.push((node, client, None)),
                Effect::BlockingCall { to, requests, .. } => self.call(node, to, requests),
            }
        }
    }

    /// Opens a bus link to `peer`, or a replication link if `peer` is `None`.
    fn dial(&mut self, opener: usize, link: LinkId, peer: Option<PeerIx>, to: Endpoint) {
        let replicates = peer.is_none();
        let right_port = if replicates { to.port == 7_000 } else { to.cport == 17_000 };
        let found = (0..self.nodes.len()).find(|&node| Some(ip(node)) == to.ip && right_port);
        let peer = peer.unwrap_or(PeerIx(0));
        let acceptor = found.unwrap_or(opener);
        let connection =
            LabConnection { opener, peer, acceptor, up: false, is_replication: replicates };
        self.connections.insert(link.connection(), connection);
        if self.cut.contains(&(opener, acceptor)) || self.cut.contains(&(acceptor, opener)) {
            return;
        }
        let open = found.is_some() && self.listening[acceptor];
        let delivery =
            if open { Delivery::Up(link) } else { Delivery::Lost(link, LinkLoss::Refused) };
        self.queue.push_back(delivery);
    }

    fn post_replication(&mut self, from: usize, link: LinkId, message: ReplMessage) {
        let Some(connection) = self.connections.get(&link.connection()).copied() else { return };
        let to = if connection.opener == from { connection.acceptor } else { connection.opener };
        if !self.cut.contains(&(from, to)) {
            self.queue.push_back(Delivery::Replication(link.other(), message));
        }
    }

    fn post(&mut self, from: usize, link: LinkId, packet: Box<Packet>) {
        let Some(connection) = self.connections.get(&link.connection()).copied() else { return };
        let to = if connection.opener == from { connection.acceptor } else { connection.opener };
        self.sent.push(LabMessage { from, to, packet: (*packet).clone() });
        if self.cut.contains(&(from, to)) {
            self.out.packets.recycle(packet);
        } else {
            self.queue.push_back(Delivery::Packet(link.other(), packet));
        }
    }
}

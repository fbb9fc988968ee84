//! Manages and schedules a workload's clients.

use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::workload::acks::AckLog;
use crate::workload::change_log::DataChange;
use crate::workload::checks::ConsistencyChecks;
use crate::workload::client::VirtualClient;
use crate::workload::command_cache::CommandCache;
use crate::workload::endpoints::{EndpointNo, EndpointTable};
use crate::workload::history::{WriteAudit, WriteHistory};
use crate::workload::outage::WriteOutages;
use crate::workload::settings::WorkloadSettings;
use crate::workload::shared::SharedClientState;
use crate::workload::summary::{AuditedWrites, ClientStats, WorkloadSummary};
use crate::workload::timers::ClientTimers;
use crate::workload::transport::Transport;
use crate::world::{ClientNotification, WorkloadClient, World};
use sim_core::{RngPurpose, Seed, Time};

/// A client is considered livelocked if it wakes up more than this many times at the same instant.
/// Most clients wake up at most twice.
const MAX_WAKES_PER_INSTANT: u32 = 100;

/// A set of simulated clients and their write history.
#[derive(Debug, Clone)]
pub struct WorkloadDriver {
    clients: Vec<VirtualClient>,
    shared: SharedClientState,
    timers: ClientTimers,
}

impl WorkloadDriver {
    /// Creates a workload whose clients have not started yet.
    ///
    /// `number` is the workload's index, which selects its random streams. `addresses` contains the
    /// address of every node in the simulation. `members` lists the nodes that the clients know
    /// about, and must not be empty.
    #[must_use]
    pub fn new(
        seed: Seed,
        number: u32,
        settings: WorkloadSettings,
        addresses: &[SocketAddr],
        members: &[NodeNo],
    ) -> WorkloadDriver {
        let client_count = settings.clients;
        let shared = SharedClientState {
            number,
            history: WriteHistory::new(&settings),
            acks: AckLog::default(),
            checks: ConsistencyChecks::default(),
            commands: CommandCache::new(&settings),
            settings,
            endpoints: EndpointTable::new(addresses, members),
            stats: ClientStats::default(),
            outages: WriteOutages::new(),
            is_running: false,
        };

        let mut clients = Vec::with_capacity(client_count as usize);
        for client in 0..client_count {
            // Random stream 0 is reserved for the runner's own random choices.
            let stream_id = u64::from(number + 1) << 32 | u64::from(client);
            let rng = seed.small_stream(RngPurpose::Workload, stream_id, 0);
            clients.push(VirtualClient::new(client, rng, &shared));
        }
        WorkloadDriver { clients, shared, timers: ClientTimers::new(client_count) }
    }

    #[must_use]
    pub fn settings(&self) -> &WorkloadSettings {
        &self.shared.settings
    }

    /// Returns true if the clients are issuing new commands.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.shared.is_running
    }

    pub fn start(&mut self, world: &World) {
        self.shared.history.start(world);
        self.start_at(world.now());
    }

    /// Starts the clients without a `World`. This is used when running against real servers.
    pub fn start_at(&mut self, now: Time) {
        self.shared.is_running = true;
        for number in 0..self.clients.len() {
            self.clients[number].start(now);
            self.set_timer(number);
        }
    }

    /// Stops issuing new commands. In-flight commands run to completion.
    pub fn stop(&mut self) {
        self.shared.is_running = false;
        for number in 0..self.clients.len() {
            let alarm = self.clients[number].next_deadline(&self.shared);
            self.timers.set(number, alarm);
        }
    }

    /// Returns true if no commands are in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.clients.iter().all(VirtualClient::is_idle)
    }

    /// Returns true if writes to some slots have failed, and none has succeeded since.
    #[must_use]
    pub fn has_open_outage(&self) -> bool {
        self.shared.outages.is_any_failing()
    }

    /// Returns the number of attempts that got an error, no reply or too few confirmations.
    #[must_use]
    pub fn failed_attempts(&self) -> u64 {
        let stats = &self.shared.stats;
        let refused: u64 = stats.refused.values().sum();
        refused + stats.unanswered + stats.unreachable + stats.too_few_replicas + stats.failed_reads
    }

    /// Closes all connections. Call this only when the workload is idle.
    pub fn close(&mut self, world: &mut World) {
        self.close_with(world);
    }

    /// Like [`WorkloadDriver::close`], but for any transport.
    pub fn close_with(&mut self, net: &mut impl Transport) {
        for client in &mut self.clients {
            client.close(net);
        }
        self.shared.outages.end(net.now());
        self.timers.clear();
    }

    /// Returns the deadline for the next call to [`WorkloadDriver::advance`].
    #[inline]
    pub fn next_deadline(&self) -> Option<Time> {
        self.timers.first().map(|(time, _)| time)
    }

    #[inline(always)]
    fn set_timer(&mut self, number: usize) {
        let alarm = self.clients[number].next_deadline(&self.shared);
        self.timers.set_if_earlier(number, alarm);
    }

    /// Delivers a connection event to a client.
    pub fn deliver(
        &mut self,
        net: &mut impl Transport,
        client: WorkloadClient,
        notification: ClientNotification,
    ) {
        let number = client.client as usize;
        let connection = (EndpointNo(client.endpoint), notification.client);
        net.set_cause(notification.cause);
        self.clients[number].deliver(net, &mut self.shared, connection, notification.event);
        self.set_timer(number);
    }

    /// Runs every client whose timer has expired.
    #[inline]
    pub fn advance(&mut self, net: &mut impl Transport) {
        let mut last_woken = None;
        let mut consecutive_wakes = 0;
        while let Some((time, client)) = self.timers.first()
            && time <= net.now()
        {
            if last_woken == Some(client) {
                consecutive_wakes += 1;
            } else {
                last_woken = Some(client);
                consecutive_wakes = 1;
            }

            if consecutive_wakes > MAX_WAKES_PER_INSTANT {
                // Reset a livelocked client, or virtual time would never advance.
                self.clients[client as usize].reset_after_livelock(net, &mut self.shared);
            }
            self.wake(net, client as usize);
        }
    }

    fn wake(&mut self, net: &mut impl Transport, number: usize) {
        self.clients[number].advance(net, &mut self.shared);
        let alarm = self.clients[number].next_deadline(&self.shared);
        self.timers.set(number, alarm);
    }

    pub(crate) fn record_change(
        &mut self,
        world: &World,
        at: Time,
        node: NodeNo,
        change: DataChange,
    ) {
        self.shared.history.record_change(world, at, node, change);
    }

    /// Audits the writes so far and returns the workload's summary.
    #[must_use]
    pub fn summary(&self, world: &World) -> WorkloadSummary {
        WorkloadSummary::new(&self.shared, self.shared.history.audit(world), world.now())
    }

    /// Like [`WorkloadDriver::summary`], but also finds the replicas that had received the lost writes.
    #[must_use]
    pub(crate) fn audited_writes(&self, world: &World) -> AuditedWrites {
        let audit = self.shared.history.audit(world);
        let holders = self.shared.history.holders(world, &audit);
        AuditedWrites { summary: WorkloadSummary::new(&self.shared, audit, world.now()), holders }
    }

    /// Returns the writes that real servers have acknowledged.
    #[must_use]
    pub fn acks(&self) -> &AckLog {
        &self.shared.acks
    }

    /// Returns the summary without the fate of the writes. For real servers, it comes with the log
    /// that their audit needs.
    #[must_use]
    pub fn unaudited_summary(&self, now: Time) -> (WorkloadSummary, AckLog) {
        (WorkloadSummary::new(&self.shared, WriteAudit::default(), now), self.shared.acks.clone())
    }
}

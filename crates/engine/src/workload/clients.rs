//! All clients of a workload, and when each of them goes on.

use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::workload::acks::AckLog;
use crate::workload::alarms::Alarms;
use crate::workload::books::{WriteAudit, WriteBooks};
use crate::workload::checks::Checks;
use crate::workload::chronicle::DataChange;
use crate::workload::client::VirtualClient;
use crate::workload::outage::WriteOutages;
use crate::workload::phrases::Phrases;
use crate::workload::places::{PlaceBook, PlaceNo};
use crate::workload::settings::Settings;
use crate::workload::shared::Shared;
use crate::workload::summary::{ClientTally, Summary};
use crate::workload::transport::Transport;
use crate::world::{News, WorkloadClient, World};
use sim_store::rng::{Purpose, Seed};
use sim_store::time::Time;

/// A client that is woken more often than this at one moment does not get on. Most are woken twice at most.
const WAKES_AT_ONCE: u32 = 100;

/// A number of virtual clients and their books.
#[derive(Debug)]
pub struct Workload {
    clients: Vec<VirtualClient>,
    shared: Shared,
    alarms: Alarms,
}

impl Workload {
    /// Clients that have not begun. `number` is the workload's place among all and sets its choices apart from those
    /// of others. `addresses` are those of all nodes of the run, and `members`, at least one, the nodes of the
    /// cluster, which are those that clients know.
    #[must_use]
    pub fn new(
        seed: Seed,
        number: u32,
        settings: Settings,
        addresses: &[SocketAddr],
        members: &[NodeNo],
    ) -> Workload {
        let count = settings.clients;
        let shared = Shared {
            number,
            books: WriteBooks::new(&settings),
            acks: AckLog::default(),
            checks: Checks::default(),
            phrases: Phrases::new(&settings),
            settings,
            places: PlaceBook::new(addresses, members),
            tally: ClientTally::default(),
            outages: WriteOutages::new(),
            begins: false,
        };
        let client = |client: u32| {
            // The runner's own lots are drawn from subject 0.
            let subject = u64::from(number + 1) << 32 | u64::from(client);
            VirtualClient::new(client, seed.small_stream(Purpose::Workload, subject, 0), &shared)
        };
        let clients = (0..count).map(client).collect();
        Workload { clients, shared, alarms: Alarms::new(count) }
    }

    /// What it does.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.shared.settings
    }

    /// Whether its clients begin commands.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.shared.begins
    }

    /// Starts the clients.
    pub fn start(&mut self, world: &World) {
        self.shared.books.look_around(world);
        self.start_at(world.now());
    }

    /// Starts the clients against real servers.
    pub fn start_at(&mut self, now: Time) {
        self.shared.begins = true;
        for number in 0..self.clients.len() {
            self.clients[number].start(now);
            self.set_alarm(number);
        }
    }

    /// The clients begin nothing new. What is under way goes on.
    pub fn stop(&mut self) {
        self.shared.begins = false;
        for number in 0..self.clients.len() {
            let alarm = self.clients[number].alarm(&self.shared);
            self.alarms.set(number, alarm);
        }
    }

    /// Whether nothing is under way.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.clients.iter().all(VirtualClient::is_idle)
    }

    /// Closes all connections, once nothing is under way.
    pub fn close(&mut self, world: &mut World) {
        self.close_on(world);
    }

    /// Like [`Workload::close`], on any transport.
    pub fn close_on(&mut self, net: &mut impl Transport) {
        for client in &mut self.clients {
            client.close(net);
        }
        self.shared.outages.end(net.now());
        self.alarms.clear();
    }

    /// When it has to be advanced at the latest.
    #[inline]
    pub fn alarm(&self) -> Option<Time> {
        self.alarms.first().map(|(time, _)| time)
    }

    #[inline(always)]
    fn set_alarm(&mut self, number: usize) {
        let alarm = self.clients[number].alarm(&self.shared);
        self.alarms.bring_forward(number, alarm);
    }

    /// Tells a client what it has experienced.
    pub fn hear(&mut self, net: &mut impl Transport, client: WorkloadClient, news: News) {
        let number = client.client as usize;
        let connection = (PlaceNo(client.place), news.client);
        net.react_to(news.during);
        self.clients[number].hear(net, &mut self.shared, connection, news.event);
        self.set_alarm(number);
    }

    /// Lets those clients go on whose time has come.
    #[inline]
    pub fn advance(&mut self, net: &mut impl Transport) {
        let mut woken = (u32::MAX, 0);
        while let Some((time, number)) = self.alarms.first()
            && time <= net.now()
        {
            woken = if woken.0 == number { (number, woken.1 + 1) } else { (number, 1) };
            if woken.1 > WAKES_AT_ONCE {
                // Else no time would ever pass any more.
                self.clients[number as usize].start_over(net, &mut self.shared);
            }
            self.wake(net, number as usize);
        }
    }

    fn wake(&mut self, net: &mut impl Transport, number: usize) {
        self.clients[number].advance(net, &mut self.shared);
        let alarm = self.clients[number].alarm(&self.shared);
        self.alarms.set(number, alarm);
    }

    pub(crate) fn turn(&mut self, world: &World, at: Time, node: NodeNo, turn: DataChange) {
        self.shared.books.turn(world, at, node, turn);
    }

    /// What has become of everything so far.
    #[must_use]
    pub fn summary(&self, world: &World) -> Summary {
        Summary::new(&self.shared, self.shared.books.verdict(world), world.now())
    }

    /// Returns the counters of clients of real servers, and the log whose audit completes them.
    #[must_use]
    pub fn unaudited(&self, now: Time) -> (Summary, AckLog) {
        (Summary::new(&self.shared, WriteAudit::default(), now), self.shared.acks.clone())
    }
}

//! A ring of NeXosim models that exchange pings and pongs.

use std::time::Duration;

use nexosim::model::{Context, Model, schedulable};
use nexosim::ports::Output;
use nexosim::simulation::{Mailbox, SimInit, Simulation};
use nexosim::time::MonotonicTime;
use serde::{Deserialize, Serialize};

/// The one-way message latency.
const LATENCY: Duration = Duration::from_micros(600);

/// The number of peers that each node pings in turn. Only the total message rate matters.
const NEIGHBOURS: usize = 16;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Message {
    /// A ping, with the sender's index in the receiver's list of neighbours.
    Ping(usize),
    Pong,
}

#[derive(Serialize, Deserialize)]
struct Node {
    period: Duration,
    /// The time of the first ping, staggered so that nodes do not all send at once.
    phase: Duration,
    next: usize,
    neighbours: Vec<Output<Message>>,
    heard: u64,
}

#[Model]
impl Node {
    #[nexosim(init)]
    async fn init(&mut self, cx: &Context<Self>, _: &mut ()) {
        cx.schedule_periodic_event(self.phase, self.period, schedulable!(Self::ping), ())
            .expect("the deadline is in the future");
    }

    #[nexosim(schedulable)]
    async fn ping(&mut self) {
        let to = self.next;
        self.next = (to + 1) % self.neighbours.len();
        // Neighbours are stored in right/left pairs, so flipping the low bit gives this node's
        // index in the receiver's list of neighbours.
        self.neighbours[to].send(Message::Ping(to ^ 1)).await;
    }

    /// Schedules a message to be delivered after `LATENCY`.
    fn sent(&mut self, message: Message, cx: &Context<Self>) {
        cx.schedule_event(LATENCY, schedulable!(Self::arrived), message)
            .expect("the deadline is in the future");
    }

    #[nexosim(schedulable)]
    async fn arrived(&mut self, message: Message) {
        self.heard += 1;
        if let Message::Ping(from) = message {
            self.neighbours[from].send(Message::Pong).await;
        }
    }
}

/// Builds a ring of nodes that send `packets` messages per second in total. It runs on the calling
/// thread.
pub fn ring(nodes: usize, packets: f64) -> Simulation {
    let mailboxes: Vec<Mailbox<Node>> = (0..nodes).map(|_| Mailbox::new()).collect();
    let addresses: Vec<_> = mailboxes.iter().map(Mailbox::address).collect();
    let each = NEIGHBOURS.min(nodes - 1) & !1;
    // Half of the messages are pongs.
    let period = Duration::from_secs_f64(2.0 * nodes as f64 / packets);
    let mut bench = SimInit::with_num_threads(1);
    for (place, mailbox) in mailboxes.into_iter().enumerate() {
        let neighbour = |number: usize| {
            let distance = number / 2 + 1;
            let to =
                if number.is_multiple_of(2) { place + distance } else { place + nodes - distance };
            let mut output = Output::default();
            output.connect(Node::sent, &addresses[to % nodes]);
            output
        };
        let neighbours = (0..each).map(neighbour).collect();
        let phase = period.mul_f64((place + 1) as f64 / nodes as f64);
        let node = Node { period, phase, next: 0, neighbours, heard: 0 };
        bench = bench.add_model(node, mailbox, &format!("node {place}"));
    }
    bench.init(MonotonicTime::EPOCH).expect("the models are valid")
}

//! One side of the comparison: a master that owns every slot, and a subscriber to its events.

use sim_core::{Args, args};

use super::connection::{WireClient, WireValue};
use super::generate::RandomCommand;
use super::undefined::Undefined;

/// The channel of the message that follows the events of a batch.
const END: &str = "__end";

pub struct ObservedServer {
    pub client: WireClient,
    subscriber: WireClient,
}

/// The replies to a batch, and the notifications and cache invalidations that it caused.
#[derive(Debug)]
pub struct BatchResult {
    pub replies: Vec<WireValue>,
    pub events: Vec<WireValue>,
    /// The invalidated keys, sorted.
    pub invalidations: Vec<WireValue>,
}

impl ObservedServer {
    /// Connects, and enables tracking and every notification that the server has.
    pub fn connect(port: u16, protocol: u8) -> ObservedServer {
        let [mut client, mut subscriber] = [(); 2].map(|()| WireClient::connect(port, protocol));
        let mut flags = ["AKEmnocSTIV", "AKEmnoc", "AKEmn", "AKEm"].into_iter();
        let mut set = |flags| client.call(&format!("CONFIG SET notify-keyspace-events {flags}"));
        assert!(flags.any(|flags| !set(flags).is_error()));
        assert_eq!(client.call("DEBUG SET-ACTIVE-EXPIRE 0").text(), "OK");
        let tracking =
            format!("CLIENT TRACKING on REDIRECT {}", subscriber.call("CLIENT ID").text());
        assert_eq!(client.call(&tracking).text(), "OK");
        subscriber.call("PSUBSCRIBE __*");
        ObservedServer { client, subscriber }
    }

    pub fn knows(&mut self, name: &str) -> bool {
        !self.client.call(&format!("COMMAND INFO {name}")).items()[0].items().is_empty()
    }

    /// Runs the batches in one pipeline. Only the last one may remove random members.
    pub fn run(&mut self, batches: &[Vec<RandomCommand>]) -> Vec<BatchResult> {
        let commands = |batch: &Vec<RandomCommand>| {
            let words = batch.iter().map(|(words, _)| words.clone());
            // In Redis 6.2 and 7.0, SORT fails if an earlier command has left ERANGE in `errno`.
            // Parsing a valid score clears it.
            let clear_errno = args(["ZADD", END, "XX", "1", ""]);
            words.chain([clear_errno, args(["PUBLISH", END, ""])]).collect::<Vec<_>>()
        };
        let commands: Vec<Args> = batches.iter().flat_map(commands).collect();
        let mut replies = self.client.pipeline(&commands).into_iter();
        let result = |batch: &Vec<RandomCommand>| {
            let own = replies.by_ref().take(batch.len()).collect();
            assert_eq!(replies.nth(1).unwrap().text(), "1");
            let messages = std::iter::repeat_with(|| self.subscriber.receive().expect("a message"));
            let is_event = |message: &WireValue| message.items()[0].text() == "pmessage";
            let (events, mut invalidations): (Vec<_>, Vec<_>) = messages
                .take_while(|message| !is_event(message) || message.items()[2].text() != END)
                .partition(is_event);
            invalidations.sort_unstable();
            BatchResult { replies: own, events, invalidations }
        };
        let results: Vec<BatchResult> = batches.iter().map(result).collect();
        if let Some([(words, Undefined::Removal)]) = batches.last().map(Vec::as_slice) {
            let reply = &results[results.len() - 1].replies[0];
            let members = match reply {
                WireValue::Scalar('$', _) => std::slice::from_ref(reply),
                _ => reply.items(),
            };
            let add = |member: &WireValue| args([b"SADD", &words[1][..], member.bytes()]);
            self.send(members.iter().map(add).collect());
        }
        results
    }

    pub fn send(&mut self, commands: Vec<Args>) -> BatchResult {
        let batch = commands.into_iter().map(|words| (words, Undefined::Nothing)).collect();
        self.run(&[batch]).remove(0)
    }

    /// Returns the commands that read the value and the TTL of every key.
    pub fn inspection(&mut self) -> Vec<RandomCommand> {
        let keys = self.client.call("KEYS *");
        let types =
            self.send(keys.items().iter().map(|key| args([b"TYPE", key.bytes()])).collect());
        let mut commands = vec![(args(["KEYS", "*"]), Undefined::Order(1))];
        for (key, kind) in keys.items().iter().zip(types.replies) {
            let (line, undefined) = match kind.text().as_str() {
                "string" => ("GET", Undefined::Nothing),
                "list" => ("LRANGE 0 -1", Undefined::Nothing),
                "set" => ("SMEMBERS", Undefined::Order(1)),
                "hash" => ("HGETALL", Undefined::Order(2)),
                "zset" => ("ZRANGE 0 -1 WITHSCORES", Undefined::Nothing),
                "stream" => ("XRANGE - +", Undefined::Nothing),
                other => panic!("unexpected type {other}"),
            };
            let mut read = args(line.split(' '));
            read.insert(1, key.bytes().to_vec());
            commands.push((read, undefined));
            commands.push((args([b"PTTL", key.bytes()]), Undefined::Clock(1_000)));
        }
        commands
    }
}

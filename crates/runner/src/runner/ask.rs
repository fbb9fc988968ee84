//! Sending commands and holding their replies against what they have to be.

use crate::runner::answers::{self, Unmet};
use crate::runner::client::{NoReply, TypingClient};
use crate::runner::conditions::status_word;
use crate::runner::reasons::Observed;
use crate::runner::record::{Ending, Silence, What};
use crate::runner::{Already, FOREVER, Halt, Options, Pacer, RunResult, Runner};
use sim_engine::network::NodeNo;
use sim_engine::stage::Stage;
use sim_engine::world::{ProcessStatus, World};
use sim_node::effect::memory::MemoryExceeded;
use sim_scenario::inquiry::{Asked, Inquiry};
use sim_scenario::plan::Plan;
use sim_store::resp::{Args, Reply, args};
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

/// How often something is asked again that is waited for.
const PERIOD: Span = Span::millis(100);

/// An inquiry whose answer is not as it has to be: what was said instead.
pub(super) type InquiryResult = Result<(), String>;

/// Asks in a copy of the world, so that the run goes on as if it had not been asked. No reply is waited for longer
/// than until `deadline`.
pub(super) fn aside(
    plan: &Plan,
    seed: Seed,
    inquiry: &Inquiry,
    world: &World,
    deadline: Option<Time>,
) -> InquiryResult {
    // Only a pacer can cancel it.
    in_copy(plan, seed, inquiry, world.clone(), deadline, None)
        .unwrap_or_else(|| Err(String::new()))
}

/// Sends an inquiry in a world that is then dropped. Returns `None` if the pacer cancels it.
pub(super) fn in_copy(
    plan: &Plan,
    seed: Seed,
    inquiry: &Inquiry,
    world: World,
    deadline: Option<Time>,
    pacer: Option<Pacer<'_>>,
) -> Option<InquiryResult> {
    try_in_copy(plan, seed, inquiry, world, deadline, pacer)
        .unwrap_or_else(|cause| Some(Err(cause.to_string())))
}

/// Like [`in_copy`], but reports an exceeded memory budget separately from an unmet expectation.
fn try_in_copy(
    plan: &Plan,
    seed: Seed,
    inquiry: &Inquiry,
    world: World,
    deadline: Option<Time>,
    pacer: Option<Pacer<'_>>,
) -> Result<Option<InquiryResult>, MemoryExceeded> {
    let (options, mut silence) = (Options::default(), Silence);
    let mut runner = Runner::on(Stage::alone(world, seed), seed, plan, &options, &mut silence);
    if let Some(pacer) = pacer {
        runner.pacer = Some(pacer);
    }
    let outcome = runner.inquire(inquiry, deadline.unwrap_or(runner.horizon));
    if let Some(cause) = runner.stage.world.memory_overrun() {
        return Err(cause);
    }
    Ok(match outcome {
        Ok(verdict) => Some(verdict),
        Err(Halt::Unheard) => None,
        Err(_) => Some(Err(runner.silence(&inquiry.asked))),
    })
}

impl Runner<'_> {
    /// `send on 7000 config set …`
    pub(super) fn send(&mut self, inquiry: &Inquiry) -> RunResult {
        match self.inquire(inquiry, self.horizon)? {
            Ok(()) => Ok(()),
            Err(found) => self.fail(Ending::Unexpected, "the reply is an error", found),
        }
    }

    /// `expect on 7000 get key = "Hello"`
    pub(super) fn expect_reply(&mut self, inquiry: &Inquiry, text: &str) -> RunResult {
        let verdict = match inquiry.only_asks() {
            true => {
                try_in_copy(self.plan, self.seed, inquiry, self.stage.world.clone(), None, None)
                    .map_err(|cause| self.out_of_memory(cause))?
                    .ok_or(Halt::Unheard)?
            }
            false => self.inquire(inquiry, self.horizon)?,
        };
        match verdict {
            Ok(()) => self.say(What::Met(text.to_owned())),
            Err(found) => Err(self.unmet(Observed::found(&found))),
        }
    }

    /// `wait until 7005 info master_link_status = up within 10s`
    pub(super) fn wait_reply(
        &mut self,
        inquiry: &Inquiry,
        within: Option<Span>,
    ) -> RunResult<Already> {
        let begin = self.stage.world.now();
        let deadline = within.map_or(FOREVER, |within| begin + within);
        let mut last = None;
        loop {
            let found = match self.inquire(inquiry, deadline) {
                // What the first reply says was so before it was asked for.
                Ok(Ok(())) => return Ok(last.is_none().then(|| "already so".to_owned())),
                Ok(Err(found)) => found,
                Err(Halt::TimeUp) if self.options.until == Some(self.horizon) => {
                    return Err(Halt::TimeUp);
                }
                Err(Halt::TimeUp) => {
                    let found = last.unwrap_or_else(|| self.silence(&inquiry.asked));
                    return Err(self.timed_out(
                        begin,
                        deadline > self.horizon,
                        Observed::found(&found),
                    ));
                }
                Err(halt) => return Err(halt),
            };
            let next = self.stage.world.now() + PERIOD;
            if next > deadline || next > self.horizon {
                self.advance(deadline.min(self.horizon))?;
                return Err(self.timed_out(
                    begin,
                    deadline > self.horizon,
                    Observed::found(&found),
                ));
            }
            self.advance(next)?;
            last = Some(found);
        }
    }

    /// Why there is no reply at all.
    fn silence(&self, asked: &Asked) -> String {
        let nodes = self.asked(asked);
        let silent =
            nodes.iter().find(|&&node| self.stage.world.status(node) != ProcessStatus::Running);
        match silent {
            Some(&node) => {
                let status = status_word(self.stage.world.status(node));
                format!("there was no answer: {} is {status}", self.plan.name(node))
            }
            None => "there was no answer".to_owned(),
        }
    }

    /// Asks as often as the inquiry says, or up to the first reply that is not as it has to be. No
    /// reply is waited for longer than until `deadline`.
    fn inquire(&mut self, inquiry: &Inquiry, deadline: Time) -> RunResult<InquiryResult> {
        let nodes = self.asked(&inquiry.asked);
        let follows = matches!(inquiry.asked, Asked::Cluster(_));
        let client = |&node: &NodeNo| TypingClient::new(self.stage.world.address(node), follows);
        let mut clients: Vec<TypingClient> = nodes.iter().map(client).collect();
        let mut verdict = match nodes.is_empty() {
            true => Err(Unmet::Unanswered("no node runs".to_owned())),
            false => Ok(None),
        };
        for n in 0..inquiry.times {
            let mut replies = Vec::new();
            for (&node, client) in nodes.iter().zip(&mut clients) {
                let command = args(inquiry.command_at(n));
                let reply = self.call(client, command, deadline)?;
                replies.push((self.plan.name(node), reply.map_err(NoReply::words)));
            }
            verdict = verdict.and_then(|_| answers::judge(inquiry, &replies, n));
            if verdict.is_err() {
                break;
            }
        }
        for client in &mut clients {
            client.close(&mut self.stage.world);
        }
        Ok(answers::conclude(inquiry, verdict))
    }

    /// The nodes that are asked.
    pub(super) fn asked(&self, asked: &Asked) -> Vec<NodeNo> {
        match asked {
            Asked::Nodes(nodes) => nodes.clone(),
            Asked::Cluster(node) => vec![*node],
            Asked::Running => {
                let runs = |node: &NodeNo| self.stage.world.status(*node) == ProcessStatus::Running;
                self.plan.roster.members().filter(runs).collect()
            }
        }
    }

    /// Lets time pass until a client's command is answered.
    pub(super) fn call(
        &mut self,
        client: &mut TypingClient,
        command: Args,
        deadline: Time,
    ) -> RunResult<Result<Reply, NoReply>> {
        client.begin(&mut self.stage.world, command);
        loop {
            if let Some(result) = client.advance(&mut self.stage.world) {
                return Ok(result);
            }
            let end = deadline.min(self.horizon);
            let wakes = client.wakes_at().unwrap_or(FOREVER);
            if !self.go_on(end.min(wakes))? && end <= wakes {
                client.close(&mut self.stage.world);
                return Err(Halt::TimeUp);
            }
        }
    }
}

impl NoReply {
    pub(super) fn words(self) -> &'static str {
        match self {
            NoReply::Refused => "connection refused",
            NoReply::Lost => "the connection was lost",
        }
    }
}

//! Detects redis-cli steps that cannot connect, because no node has the address or the node was
//! never started.
//!
//! A connection failure may be intentional, so it is allowed if the node was running earlier, if
//! the node has moved, or if a later step expects `Could not connect`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use crate::condition::Condition;
use crate::diagnostic::Diagnostic;
use crate::plan::PlannedStep;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::roster::{DEFAULT_IP, Roster};
use crate::step::{CliRunMode, Command, RedisCli, Step};
use crate::suggest;
use sim_engine::admin::tools::resolve;
use sim_engine::admin::{Address, initial_addresses};
use sim_engine::network::NodeNo;

/// The port that redis-cli uses without `-p`.
const DEFAULT_PORT: u16 = 6379;

/// The hint for scenarios in which the connection is supposed to fail.
const INTENDED_FAILURE_HINT: &str = "if the failure is intended, follow this step with `expect output contains \"Could not connect\"`";

/// Characters that editors substitute for a hyphen.
const DASHES: [char; 3] = ['–', '—', '−'];

/// The statically known node addresses at a given step.
#[derive(Debug)]
pub(super) struct KnownAddresses {
    /// Maps each address to the node that used it most recently.
    nodes: BTreeMap<SocketAddr, NodeNo>,
    /// The current address of each moved node. `None` if the move is delayed or temporary.
    moved: BTreeMap<NodeNo, Option<SocketAddr>>,
    /// True if an earlier step may have moved a node, but which node is not known until run time.
    unclear: bool,
    /// The connection error for each redis-cli step, keyed by source offset. The value is `None` if
    /// the step can connect in at least one `repeat` iteration.
    connection_errors: BTreeMap<usize, Option<Diagnostic>>,
}

impl KnownAddresses {
    pub(super) fn new(roster: &Roster) -> KnownAddresses {
        let nodes = roster.all().map(|node| (roster.address(node), node)).collect();
        KnownAddresses {
            nodes,
            moved: BTreeMap::new(),
            unclear: false,
            connection_errors: BTreeMap::new(),
        }
    }

    pub(super) fn forget(&mut self) {
        self.unclear = true;
    }

    pub(super) fn into_mistakes(self) -> impl Iterator<Item = Diagnostic> {
        self.connection_errors.into_values().flatten()
    }
}

impl ScriptCheck<'_> {
    /// Tracks address changes, and checks that a redis-cli step can reach a node. `following`
    /// contains the remaining steps of the script.
    pub(super) fn reach(&mut self, step: &PlannedStep, following: &[PlannedStep]) {
        for (node, to) in step.step.moves() {
            if step.has_names {
                self.places.unclear = true;
            } else if self.must_be_free(node, to, step) {
                self.places.nodes.insert(to, node);
                let is_now = step.after.is_none() && step.lasts.is_none();
                self.places.moved.insert(node, is_now.then_some(to));
            }
        }
        if let Step::Command(Command::RedisCli(cli)) = &step.step {
            let is_direct = matches!(cli.manner, CliRunMode::Direct(_));
            let is_certain = !step.has_names && !self.places.unclear && !is_direct;
            let is_intended = is_expected(following) || reconnects(cli);
            let error = (is_certain && !is_intended).then(|| self.connection_error(cli, step));
            let error = error.flatten();
            match self.places.connection_errors.get_mut(&step.span.start) {
                Some(before) if error.is_none() => *before = None,
                Some(_) => {}
                None => {
                    self.places.connection_errors.insert(step.span.start, error);
                }
            }
        }
    }

    /// Reports an error and returns false if another node is known to be running at `to`.
    fn must_be_free(&mut self, node: NodeNo, to: SocketAddr, step: &PlannedStep) -> bool {
        let is_certain = self.strict && step.after.is_none() && !self.places.unclear;
        let holder = self.places.nodes.get(&to).copied().filter(|&other| other != node);
        let Some(holder) = holder.filter(|_| is_certain) else { return true };
        let has_left = self.places.moved.get(&holder).is_some_and(|now| *now != Some(to));
        let runs =
            matches!(self.status[holder.index()], KnownStatus::Running(_) | KnownStatus::Paused(_));
        let is_taken = runs && !has_left;
        if is_taken {
            let (name, other) = (self.roster.name(node), self.roster.name(holder));
            let message = format!("cannot move node {name} to {to}");
            let label = format!("node {other} is running at this address");
            let error = Diagnostic::new(message, step.span.clone(), label);
            let hint = format!("add `stop {other}` before this step, or choose another address");
            self.errors.push(error.hint(hint));
        }
        !is_taken
    }

    /// Returns an error for the first server that redis-cli needs but cannot reach.
    fn connection_error(&self, cli: &RedisCli, step: &PlannedStep) -> Option<Diagnostic> {
        initial_addresses(&cli.words).iter().find_map(|address| {
            let Ok((ip, port)) = resolve(address) else { return Some(self.no_host(address, step)) };
            match self.places.nodes.get(&SocketAddr::new(ip, port)) {
                Some(node) if self.status[node.index()] == KnownStatus::NeverStarted => {
                    let error = self.never_started(*node, step, "redis-cli cannot connect");
                    let hint = error.hint.as_deref().unwrap_or_default();
                    let hint = format!("{hint}\n{INTENDED_FAILURE_HINT}");
                    Some(error.hint(hint))
                }
                Some(_) => None,
                None => Some(self.no_node_at(SocketAddr::new(ip, port), cli, step)),
            }
        })
    }

    fn no_host(&self, address: &Address, step: &PlannedStep) -> Diagnostic {
        if u16::try_from(address.port).is_err() {
            let message = format!("port {} is out of range", address.port);
            let label = format!("must be between 1 and {}", u16::MAX);
            return Diagnostic::new(message, step.span.clone(), label).maybe_hint(self.example());
        }
        let message = format!("unknown host `{}`", address.host);
        let label = "expected an IP address or `localhost`";
        Diagnostic::new(message, step.span.clone(), label).maybe_hint(self.example())
    }

    fn no_node_at(&self, at: SocketAddr, cli: &RedisCli, step: &PlannedStep) -> Diagnostic {
        let error = |label| {
            Diagnostic::new(format!("no node has the address {at}"), step.span.clone(), label)
        };
        if at == SocketAddr::new(DEFAULT_IP, DEFAULT_PORT) && !cli.is_cluster_manager() {
            let dashed = cli.words.iter().find(|word| word.starts_with(DASHES));
            let dashed = dashed.map(|word| {
                let option = word.trim_start_matches(DASHES);
                format!("`{word}` starts with a typographic dash; write `-{option}`")
            });
            let label = "without `-p`, redis-cli connects to port 6379";
            return error(label).maybe_hint(dashed.or_else(|| self.example()));
        }
        let known: Vec<String> = self.places.nodes.keys().map(ToString::to_string).collect();
        let near = suggest::nearest(&at.to_string(), known.iter().map(String::as_str));
        let near = near.map(|near| format!("did you mean `{near}`?"));
        error("redis-cli cannot connect").maybe_hint(near.or_else(|| self.example()))
    }

    /// Returns a hint that shows how to connect to the first node.
    fn example(&self) -> Option<String> {
        let first = self.roster.all().next().map(|node| self.roster.address(node))?;
        let host: Option<IpAddr> = Some(first.ip()).filter(|ip| *ip != DEFAULT_IP);
        let host = host.map_or(String::new(), |ip| format!("-h {ip} "));
        Some(format!("try `redis-cli {host}-p {} …`", first.port()))
    }
}

/// Returns true if an `expect output` step checks for a connection error before the next command.
fn is_expected(following: &[PlannedStep]) -> bool {
    let is_command = |step: &&PlannedStep| matches!(step.step, Step::Command(_));
    following.iter().take_while(|step| !is_command(step)).any(|step| match &step.step {
        Step::Expect(Condition::Output(text)) => text.to_ascii_lowercase().contains("connect"),
        _ => false,
    })
}

/// Returns true if the session's input includes `connect HOST PORT`.
fn reconnects(cli: &RedisCli) -> bool {
    cli.typed.iter().any(|line| line.text.trim_start().starts_with("connect "))
}

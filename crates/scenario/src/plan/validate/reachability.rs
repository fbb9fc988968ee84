//! Detects redis-cli steps that cannot connect, because no node has the address or the node was
//! never started.
//!
//! A connection failure may be intentional, so it is allowed if the node was running earlier, if
//! the node has moved, or if a later step expects `Could not connect`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use crate::condition::Condition;
use crate::diagnostic::Diagnostic;
use crate::node_directory::GroupKind;
use crate::node_directory::{
    DEFAULT_IP, DEFAULT_PORT, NodeDirectory, declaration_hint, looks_like_name,
};
use crate::plan::PlannedStep;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::step::{CliRunMode, Command, RedisCli, Step};
use crate::suggest;
use sim_engine::NodeNo;
use sim_engine::redis_cli::{Address, initial_addresses, resolve};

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
    has_unknown_move: bool,
    /// The connection error for each redis-cli step, keyed by source offset. The value is `None` if
    /// the step can connect in at least one `repeat` iteration.
    connection_errors: BTreeMap<usize, Option<Diagnostic>>,
}

impl KnownAddresses {
    pub(super) fn new(directory: &NodeDirectory) -> KnownAddresses {
        let nodes = directory.all().map(|node| (directory.address(node), node)).collect();
        KnownAddresses {
            nodes,
            moved: BTreeMap::new(),
            has_unknown_move: false,
            connection_errors: BTreeMap::new(),
        }
    }

    pub(super) fn forget(&mut self) {
        self.has_unknown_move = true;
    }

    pub(super) fn into_errors(self) -> impl Iterator<Item = Diagnostic> {
        self.connection_errors.into_values().flatten()
    }
}

impl ScriptCheck<'_> {
    /// Records the address changes of a step, and reports a move to an address that is in use.
    pub(super) fn track_moves(&mut self, step: &PlannedStep) {
        for (node, to) in step.step.moves() {
            if step.has_runtime_placeholders {
                self.addresses.forget();
            } else if let Some(error) = self.address_conflict(node, to, step) {
                self.errors.push(error);
            } else {
                self.addresses.nodes.insert(to, node);
                let is_final = step.after.is_none() && step.duration.is_none();
                self.addresses.moved.insert(node, is_final.then_some(to));
            }
        }
    }

    /// Checks that a redis-cli step can reach a node. `following` holds the rest of the script.
    pub(super) fn check_connection(&mut self, step: &PlannedStep, following: &[PlannedStep]) {
        let Step::Command(Command::RedisCli(cli)) = &step.step else { return };

        let is_direct = matches!(cli.mode, CliRunMode::Direct(_));
        let is_address_known =
            !step.has_runtime_placeholders && !self.addresses.has_unknown_move && !is_direct;
        let may_fail = expects_connection_error(following) || reconnects(cli);
        let error =
            if is_address_known && !may_fail { self.connection_error(cli, step) } else { None };

        // A step in a loop is only reported if it fails in every iteration.
        let errors = &mut self.addresses.connection_errors;
        let is_first_iteration = !errors.contains_key(&step.span.start);
        if is_first_iteration || error.is_none() {
            errors.insert(step.span.start, error);
        }
    }

    /// Returns an error if another node is known to be running at `to`.
    fn address_conflict(
        &self,
        node: NodeNo,
        to: SocketAddr,
        step: &PlannedStep,
    ) -> Option<Diagnostic> {
        let is_certain = self.strict && step.after.is_none() && !self.addresses.has_unknown_move;
        let holder = *self.addresses.nodes.get(&to)?;
        if !is_certain || holder == node {
            return None;
        }

        // A delayed or temporary move (`None`) may also have freed the address.
        let may_have_left =
            self.addresses.moved.get(&holder).is_some_and(|current| *current != Some(to));
        let is_running =
            matches!(self.status[holder.index()], KnownStatus::Running(_) | KnownStatus::Paused(_));
        if may_have_left || !is_running {
            return None;
        }

        let holder = self.roster.name(holder);
        let message = format!("cannot move node {} to {to}", self.roster.name(node));
        let label = format!("node {holder} is running at this address");
        let hint = format!("add `stop {holder}` before this step, or choose another address");
        Some(Diagnostic::new(message, step.span.clone(), label).hint(hint))
    }

    /// Returns an error for the first server that redis-cli needs but cannot reach.
    fn connection_error(&self, cli: &RedisCli, step: &PlannedStep) -> Option<Diagnostic> {
        initial_addresses(&cli.words).iter().find_map(|address| {
            let Ok((ip, port)) = resolve(address) else {
                return Some(self.unknown_host_error(address, step));
            };
            match self.addresses.nodes.get(&SocketAddr::new(ip, port)) {
                Some(node) if self.is_never_started(*node) => {
                    let error = self.never_started(*node, step, "redis-cli cannot connect");
                    let hint = error.hint.as_deref().unwrap_or_default();
                    let hint = format!("{hint}\n{INTENDED_FAILURE_HINT}");
                    Some(error.hint(hint))
                }
                Some(_) => None,
                None => Some(self.unknown_address_error(SocketAddr::new(ip, port), cli, step)),
            }
        })
    }

    fn unknown_host_error(&self, address: &Address, step: &PlannedStep) -> Diagnostic {
        let Ok(port) = u16::try_from(address.port) else {
            let message = format!("port {} is out of range", address.port);
            let label = format!("must be between 1 and {}", u16::MAX);
            return Diagnostic::new(message, step.span.clone(), label)
                .maybe_hint(self.example(DEFAULT_PORT));
        };
        let message = format!("unknown host `{}`", address.host);
        let label = "expected an IP address, `localhost` or the name of a node";
        let hint = match self.roster.group(GroupKind::Host, &address.host) {
            [node, ..] => {
                Some(format!("write the host's address, {}", self.roster.address(*node).ip()))
            }
            [] if looks_like_name(&address.host) => {
                let name = address.host.split('.').next().unwrap_or_default();
                let first_number = usize::from(!address.host.contains(".svc"));
                Some(self.roster.naming_hint(name, first_number))
            }
            [] => self.example(port),
        };
        Diagnostic::new(message, step.span.clone(), label).maybe_hint(hint)
    }

    fn unknown_address_error(
        &self,
        address: SocketAddr,
        cli: &RedisCli,
        step: &PlannedStep,
    ) -> Diagnostic {
        let is_default = address == SocketAddr::new(DEFAULT_IP, DEFAULT_PORT);
        let (label, hint) = if is_default && !cli.is_cluster_manager() {
            ("without `-p`, redis-cli connects to port 6379", typographic_dash_hint(cli))
        } else {
            ("redis-cli cannot connect", self.similar_address_hint(address))
        };
        let correction = hint.or_else(|| self.example(address.port()));
        let hints: Vec<String> = correction.into_iter().chain(declaration_hint(address)).collect();
        Diagnostic::new(format!("no node has the address {address}"), step.span.clone(), label)
            .hint(hints.join("\n"))
    }

    fn similar_address_hint(&self, address: SocketAddr) -> Option<String> {
        let mut known: Vec<&SocketAddr> = self.addresses.nodes.keys().collect();
        if known.iter().any(|other| other.port() == address.port()) {
            known.retain(|other| other.port() == address.port());
        }
        let known: Vec<String> = known.iter().map(ToString::to_string).collect();
        let nearest = suggest::nearest(&address.to_string(), known.iter().map(String::as_str))?;
        Some(format!("did you mean `{nearest}`?"))
    }

    /// Returns a hint that shows how to connect to the first node with this port, or else with any.
    fn example(&self, port: u16) -> Option<String> {
        let first = self.roster.addresses().min_by_key(|address| address.port() != port)?;
        let host: Option<IpAddr> = Some(first.ip()).filter(|ip| *ip != DEFAULT_IP);
        let host = host.map_or(String::new(), |ip| format!("-h {ip} "));
        Some(format!("try `redis-cli {host}-p {} …`", first.port()))
    }
}

/// Returns true if an `expect output` step checks for a connection error before the next command.
pub(in crate::plan) fn expects_connection_error(following: &[PlannedStep]) -> bool {
    let mut before_command =
        following.iter().take_while(|step| !matches!(step.step, Step::Command(_)));
    before_command.any(|step| match &step.step {
        Step::Expect(Condition::Output(text)) => text.to_ascii_lowercase().contains("connect"),
        _ => false,
    })
}

fn typographic_dash_hint(cli: &RedisCli) -> Option<String> {
    let word = cli.words.iter().find(|word| word.starts_with(DASHES))?;
    let option = word.trim_start_matches(DASHES);
    Some(format!("`{word}` starts with a typographic dash; write `-{option}`"))
}

/// Returns true if the session's input includes `connect HOST PORT`.
fn reconnects(cli: &RedisCli) -> bool {
    cli.stdin.iter().any(|line| line.text.trim_start().starts_with("connect "))
}

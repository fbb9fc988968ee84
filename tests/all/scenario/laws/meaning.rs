//! Reduces a plan to its effects, which do not depend on how its lines were written.

use std::collections::BTreeSet;

use sim_core::Span;
use sim_engine::NodeNo;
use sim_scenario::plan::{Plan, PlannedStep, auto_wait};
use sim_scenario::step::{
    CliRunMode, Command, ContainerRules, PodAction, ProcessAction, RedisCli, Step,
};

use super::{Case, Verdict, require_equal, violation};

#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// `wait until cluster settles`, whether written or automatic.
    Settle,
    /// One command of redis-cli.
    Request(Request),
    /// Any other step, with the rules of Docker that apply to it.
    Other(String, Option<ContainerRules>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Request {
    words: Vec<String>,
    /// `None` for `--cluster`.
    node: Option<NodeNo>,
    container: Option<NodeNo>,
    follows_redirections: bool,
    password: Option<String>,
    is_confirmed: bool,
    after: Option<Span>,
}

#[derive(Clone)]
pub struct Meaning {
    /// The nodes that `auto-wait` starts before the first step.
    pub assumed_running: BTreeSet<NodeNo>,
    pub effects: Vec<Effect>,
}

impl Meaning {
    pub fn of(plan: &Plan) -> Meaning {
        let mut meaning = Meaning { assumed_running: BTreeSet::new(), effects: Vec::new() };
        for planned in &plan.steps {
            match &planned.step {
                Step::Process(ProcessAction::Start, nodes) if planned.span.is_empty() => {
                    meaning.assumed_running.extend(nodes);
                }
                _ => meaning.effects.extend(effects_of(planned, plan)),
            }
        }
        meaning
    }

    pub fn without_containers(mut self) -> Meaning {
        for effect in &mut self.effects {
            match effect {
                Effect::Settle => {}
                Effect::Request(request) => request.container = None,
                Effect::Other(_, rules) => *rules = None,
            }
        }
        self
    }

    pub fn require_same(&self, other: &Meaning) -> Verdict {
        require_equal("other nodes are started", &self.assumed_running, &other.assumed_running)?;
        require_same_effects(&self.effects, &other.effects)
    }
}

pub fn require_same_meaning(case: &Case) -> Verdict {
    Meaning::of(&case.original_plan()?).require_same(&Meaning::of(&case.variant_plan()?))
}

pub fn require_same_effects(expected: &[Effect], actual: &[Effect]) -> Verdict {
    let same = expected.iter().zip(actual).take_while(|(one, other)| one == other).count();
    let pair = (expected.get(same), actual.get(same));
    let symptom = match pair {
        (None, None) => return Ok(()),
        (Some(Effect::Settle), _) => "a wait is missing",
        (_, Some(Effect::Settle)) => "a wait is added",
        (Some(Effect::Request(one)), Some(Effect::Request(other))) => one.difference(other),
        _ => "another step runs",
    };
    Err(violation(symptom, format!("expected {:?}\n   found {:?}", pair.0, pair.1)))
}

pub fn effects_of(planned: &PlannedStep, plan: &Plan) -> Vec<Effect> {
    let description = match &planned.step {
        Step::Note(_) | Step::Command(Command::NoOp) => return Vec::new(),
        Step::Command(Command::RedisCli(cli)) => return requests_of(cli, planned, plan),
        Step::WaitUntil(..) if planned.text == auto_wait::WAIT => return vec![Effect::Settle],
        Step::Pods(pods) if pods.action == PodAction::RollingRestart => {
            format!("{:?}", (pods.action, &pods.options))
        }
        Step::Process(..) | Step::Pods(_) | Step::Wait(_) | Step::Log(_) => {
            format!("{:?}", planned.step)
        }
        // The other steps have no pasted form, and `rest` rightly depends on the declared nodes.
        _ => planned.text.clone(),
    };
    let timing = (planned.at, planned.after, planned.duration);
    vec![Effect::Other(format!("{description} {timing:?}"), planned.container_rules)]
}

fn requests_of(cli: &RedisCli, planned: &PlannedStep, plan: &Plan) -> Vec<Effect> {
    let has = |option: &str| cli.words.iter().any(|word| word == option);
    let node = match cli.mode {
        CliRunMode::Direct(node) => node,
        _ => cli.server_address().and_then(|address| plan.roster.at(address)),
    };
    let is_direct = matches!(cli.mode, CliRunMode::Direct(_));
    let mut request = Request {
        words: cli.command().to_vec(),
        node,
        container: cli.same_side_node(),
        follows_redirections: has("-c") && !is_direct,
        password: cli.words.iter().skip_while(|word| *word != "-a").nth(1).cloned(),
        is_confirmed: false,
        after: planned.after,
    };

    if let Some(subcommand) = cli.cluster_command() {
        let arguments = cli.words.iter().skip_while(|word| *word != "--cluster");
        request.words = arguments.filter(|word| *word != "--cluster-yes").cloned().collect();
        let is_answered = cli.stdin.iter().any(|line| line.text == "yes");
        request.is_confirmed = match subcommand {
            "create" | "reshard" => is_answered || has("--cluster-yes"),
            "fix" => is_answered,
            _ => false,
        };
    }
    if !cli.is_session() {
        return vec![Effect::Request(request)];
    }

    let mut effects = Vec::new();
    for line in &cli.stdin {
        if line.follows_auto_wait {
            effects.push(Effect::Settle);
        }
        if !matches!(line.text.as_str(), "exit" | "quit") {
            effects.push(Effect::Request(Request { words: line.words(), ..request.clone() }));
        }
    }
    effects
}

impl Request {
    fn difference(&self, other: &Request) -> &'static str {
        if self.words != other.words {
            "another command is sent"
        } else if self.node != other.node {
            "a command goes to another node"
        } else if self.container != other.container {
            "a command runs in another container"
        } else if self.is_confirmed != other.is_confirmed {
            "a prompt gets another answer"
        } else {
            "a command has other options"
        }
    }
}

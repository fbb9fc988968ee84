//! Constructors for the steps that tools generate.

use std::net::SocketAddr;

use crate::query::{ClientQuery, QueryTarget, ReplyCheck};
use crate::step::{CliRunMode, Command, RedisCli, Step};
use crate::units::SpanRange;
use crate::words::ArgTemplate;
use sim_core::Span;
use sim_engine::{Fault, NodeNo};

/// Builds the arguments of a command from any `Display` values: `argv!["cluster", "forget", id]`.
#[macro_export]
macro_rules! argv {
    ($($word:expr),* $(,)?) => { Vec::<String>::from([$($word.to_string()),*]) };
}

/// A step with its timing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimedStep {
    /// The delay before the step executes. The script does not wait for it.
    pub after: Option<Span>,
    /// How long the step stays in effect before it is undone.
    pub duration: Option<Span>,
    /// The step to execute.
    ///
    /// As in a scenario file, `{7000.id}` in a redis-cli argument is a placeholder. A partition
    /// with a single group separates that group from all other nodes.
    pub step: Step,
}

impl<T: Into<Step>> From<T> for TimedStep {
    fn from(step: T) -> TimedStep {
        TimedStep { after: None, duration: None, step: step.into() }
    }
}

impl From<Fault> for Step {
    fn from(fault: Fault) -> Step {
        Step::Faults(vec![fault])
    }
}

impl From<RedisCli> for Step {
    fn from(cli: RedisCli) -> Step {
        Step::Command(Command::RedisCli(cli))
    }
}

impl Step {
    /// Builds `STEP for 5s`.
    #[must_use]
    pub fn with_duration(self, span: Span) -> TimedStep {
        TimedStep { duration: Some(span), ..self.into() }
    }

    /// Builds `wait 5s`.
    #[must_use]
    pub const fn wait(span: Span) -> Step {
        Step::Wait(SpanRange { low: span, high: span })
    }

    /// Builds `wait until CONDITION within 1m`.
    #[must_use]
    #[cfg(test)]
    pub(crate) const fn wait_until(condition: crate::condition::Condition, within: Span) -> Step {
        Step::WaitUntil(condition, Some(within))
    }

    /// Builds `wait until NODE info FIELD = VALUE within 1m`.
    #[must_use]
    pub fn wait_for_info(node: NodeNo, field: &str, value: &str, within: Span) -> Step {
        let query = ClientQuery {
            field: Some(field.to_owned()),
            check: ReplyCheck::Equal(ArgTemplate::plain(value.to_owned())),
            ..ClientQuery::new(QueryTarget::Nodes(vec![node]), argv!["info", "everything"])
        };
        Step::WaitReply(query, Some(within))
    }
}

impl RedisCli {
    /// Builds `redis-cli -h IP -p PORT COMMAND…`.
    #[must_use]
    pub fn for_address(address: SocketAddr, command: Vec<String>) -> RedisCli {
        let options = argv!["-h", address.ip(), "-p", address.port()];
        RedisCli::new([options, command].concat(), CliRunMode::Foreground)
    }

    /// Builds `redis-cli --cluster COMMAND…`.
    #[must_use]
    pub fn cluster_manager(command: Vec<String>) -> RedisCli {
        RedisCli::new([argv!["--cluster"], command].concat(), CliRunMode::Foreground)
    }
}

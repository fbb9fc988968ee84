//! Differences between releases of redis-cli and valkey-cli. The baseline is redis-cli 6.2.3.

use sim_core::{ByRelease, Release, Since};
use sim_node::help;

/// valkey-cli prints "primary" and "replica" instead of "master" and "slave". Its options accept
/// both the old and the new terms.
pub(super) const USES_PRIMARY: Since = Since::valkey(8, 0);
const REMOVES_UNREACHABLE: ByRelease<bool> = ByRelease(
    false,
    // The change was backported to Valkey 8.1.8, but is not in 9.0.3.
    &[(Since::valkey(8, 1), true), (Since::valkey(9, 0), false), (Since::valkey(9, 1), true)],
);
/// `reshard` and `rebalance` plan slot ranges, and can migrate them atomically.
pub(super) const MOVES_SLOT_RANGES: Since = Since::valkey(9, 1);
/// A range that cannot be moved ends the command with status 1. valkey-cli 9.1 exits with 0.
pub(super) const FAILS_WITH_SLOT_RANGE: Since = Since::valkey(9, 2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CliRelease(pub(super) Release);

/// The product names and role names used in output.
#[derive(Debug)]
pub(super) struct CliTerms {
    pub(super) cli_name: &'static str,
    pub(super) server: &'static str,
    pub(super) master: &'static str,
    pub(super) masters: &'static str,
    /// The capitalised form of `master`.
    pub(super) master_capitalized: &'static str,
    pub(super) replica: &'static str,
    pub(super) replicas: &'static str,
}

static REDIS: CliTerms = CliTerms {
    cli_name: "redis-cli",
    server: "Redis",
    master: "master",
    masters: "masters",
    master_capitalized: "Master",
    replica: "slave",
    replicas: "slaves",
};

static EARLY_VALKEY: CliTerms =
    CliTerms { cli_name: VALKEY.cli_name, server: VALKEY.server, ..REDIS };

static VALKEY: CliTerms = CliTerms {
    cli_name: "valkey-cli",
    server: "Valkey",
    master: "primary",
    masters: "primaries",
    master_capitalized: "Primary",
    replica: "replica",
    replicas: "replicas",
};

impl CliRelease {
    pub(super) const fn has(self, behaviour: Since) -> bool {
        behaviour.is_in(self.0)
    }

    pub(super) fn terms(self) -> &'static CliTerms {
        if self.has(USES_PRIMARY) {
            &VALKEY
        } else if self.has(Since::VALKEY) {
            &EARLY_VALKEY
        } else {
            &REDIS
        }
    }

    /// Returns true if `del-node` also removes unreachable nodes.
    pub(super) fn removes_unreachable(self) -> bool {
        REMOVES_UNREACHABLE.get(self.0)
    }

    /// The release that accepts the most options. It is used to parse the arguments before the
    /// actual release is known.
    pub(super) const ANY: CliRelease = CliRelease(Release::Valkey(9, 1, 2));

    /// Returns the usage text that is printed for `--help` and for invalid options.
    pub(super) fn usage(self) -> String {
        let title = self.title();
        let tool = self.terms().cli_name;
        let options = help::lines("redis-cli", self.0).join("\n  ");
        format!("{title}\n\nUsage: {tool} [OPTIONS] [cmd [arg [arg ...]]]\n  {options}\n")
    }

    /// Returns the program name and version, as printed by `--version`.
    pub(super) fn title(self) -> String {
        let (major, minor, patch) = self.0.number();
        format!("{} {major}.{minor}.{patch}", self.terms().cli_name)
    }
}

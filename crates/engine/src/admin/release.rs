//! Which program the operator uses. The tool is written after redis-cli 6.2.3; what later releases and valkey-cli do or
//! say otherwise is asked here.

use sim_store::rules::version::Release;

/// The release of the tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ToolRelease(pub(super) Release);

/// What the programs call themselves and the nodes.
#[derive(Debug)]
pub(super) struct Words {
    pub(super) tool: &'static str,
    pub(super) server: &'static str,
    pub(super) master: &'static str,
    pub(super) masters: &'static str,
    /// `master` at the start of a line.
    pub(super) a_master: &'static str,
    pub(super) replica: &'static str,
    pub(super) replicas: &'static str,
}

static REDIS: Words = Words {
    tool: "redis-cli",
    server: "Redis",
    master: "master",
    masters: "masters",
    a_master: "Master",
    replica: "slave",
    replicas: "slaves",
};

static VALKEY: Words = Words {
    tool: "valkey-cli",
    server: "Valkey",
    master: "primary",
    masters: "primaries",
    a_master: "Primary",
    replica: "replica",
    replicas: "replicas",
};

impl ToolRelease {
    pub(super) const fn is_valkey(self) -> bool {
        matches!(self.0, Release::Valkey(..))
    }

    pub(super) fn words(self) -> &'static Words {
        if self.is_valkey() { &VALKEY } else { &REDIS }
    }

    /// Whether it came with Redis 7.0 or later, or with Valkey.
    pub(super) const fn is_since_7(self) -> bool {
        !self.0.is_before_7()
    }

    /// Whether `create` takes a single node, too.
    pub(super) const fn creates_of_one(self) -> bool {
        matches!(
            self.0,
            Release::Redis(7, 4.., _) | Release::Redis(8.., ..) | Release::Valkey(8.., ..)
        )
    }

    /// Whether it moves slots with all their keys at once by itself, if the nodes can.
    pub(super) const fn imports_at_once(self) -> bool {
        matches!(self.0, Release::Redis(8, 10.., _) | Release::Redis(9.., ..))
    }

    /// Whether it removes nodes that cannot be reached, too.
    pub(super) const fn removes_absent(self) -> bool {
        matches!(self.0, Release::Valkey(8, 1.., _) | Release::Valkey(9.., ..))
    }

    /// Whether it is valkey-cli 9.1, which plans ranges of slots, and can have them exported at once.
    pub(super) const fn is_valkey_9_1(self) -> bool {
        matches!(self.0, Release::Valkey(9, 1.., _) | Release::Valkey(10.., ..))
    }

    /// All that any tool can do, for reading words before it is known which tool gets them.
    pub(super) const ANY: ToolRelease = ToolRelease(Release::Valkey(9, 1, 2));

    /// What it prints for `--help`, and if the options make no sense.
    pub(super) fn usage(self) -> String {
        let text = match self.0 {
            Release::Valkey(..) => include_str!("usage/valkey.txt"),
            Release::Redis(8.., ..) => include_str!("usage/redis-8.10.txt"),
            Release::Redis(7, ..) => include_str!("usage/redis-7.0.txt"),
            Release::Redis(..) => include_str!("usage/redis-6.2.txt"),
        };
        self.title() + "\n" + text
    }

    /// The name and number that it gives for itself.
    pub(super) fn title(self) -> String {
        let (major, minor, patch) = self.0.number();
        format!("{} {major}.{minor}.{patch}", self.words().tool)
    }
}

//! Writes the server log (§13.1).
//!
//! Callers choose the wording of the simulated release. The text is never rewritten, because it may
//! quote a client, a script or another node. Cluster bus lines are in `bus/log_lines.rs`.

use std::fmt;

use crate::Node;
use crate::effect::{Ctx, Effect};
use sim_core::text::{Level, Role};
use sim_core::{ByRelease, Since};

/// A word in each of the cases that log lines use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TermCasing {
    pub(crate) lower: &'static str,
    pub(crate) title: &'static str,
    pub(crate) upper: &'static str,
}

pub(crate) const MASTER_TERM: ByRelease<TermCasing> = ByRelease(
    TermCasing { lower: "master", title: "Master", upper: "MASTER" },
    &[(Since::valkey(8, 0), TermCasing { lower: "primary", title: "Primary", upper: "PRIMARY" })],
);

/// The level of the warnings that Redis 7.2 demoted to notices.
pub(crate) const DEMOTED_LEVEL: ByRelease<Level> =
    ByRelease(Level::Warning, &[(Since::redis(7, 2), Level::Notice)]);

impl Node {
    /// Returns true if `loglevel` allows `level` and an observer wants it. Call this before
    /// building an expensive log line.
    #[inline]
    pub(crate) fn is_log_enabled(&self, ctx: &Ctx<'_>, level: Level) -> bool {
        level >= self.config.loglevel && ctx.out.is_log_enabled(level)
    }

    /// Writes a log line if its level is enabled.
    #[inline]
    pub(crate) fn log(&self, ctx: &mut Ctx<'_>, level: Level, text: fmt::Arguments<'_>) {
        self.log_as(ctx, self.log_role(), level, text);
    }

    /// Writes a log line with the given role character if its level is enabled.
    pub(crate) fn log_as(
        &self,
        ctx: &mut Ctx<'_>,
        role: Role,
        level: Level,
        text: fmt::Arguments<'_>,
    ) {
        if self.is_log_enabled(ctx, level) {
            ctx.out.effects.push(Effect::Log { level, role, text: text.to_string() });
        }
    }

    /// Returns the role character for log lines. The character depends on whether a master is
    /// configured for replication, not on the node's role in the cluster.
    pub(crate) fn log_role(&self) -> Role {
        if self.replication.master.is_some() { Role::Replica } else { Role::Master }
    }

    /// Returns the word for a master in this release's log.
    pub(crate) fn master_term(&self) -> TermCasing {
        MASTER_TERM.get(self.config.version.release())
    }

    /// Returns this release's [`DEMOTED_LEVEL`].
    pub(crate) fn demoted_level(&self) -> Level {
        DEMOTED_LEVEL.get(self.config.version.release())
    }
}

#[cfg(test)]
mod tests {
    use crate::lab::{Lab, endpoint};
    use sim_core::Version;

    fn valkey_cluster() -> Lab {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.set_version(Version::named("valkey-8.1").unwrap());
        lab.run(10_000);
        lab
    }

    #[test]
    fn valkey_logs_text_from_a_script_unchanged() {
        let mut lab = valkey_cluster();
        lab.ask(0, "EVAL redis.log(3,ARGV[1]) 0 master");
        assert!(lab.logged(0, "master"));
    }

    #[test]
    fn valkey_logs_an_error_reply_unchanged() {
        let mut lab = valkey_cluster();
        lab.kill(0);
        lab.run(100);
        lab.act(4, |node, ctx| node.set_master(ctx, endpoint(3)));
        let text = "Primary is currently unable to PSYNC but should be in the future: -NOMASTERLINK \
                    Can't SYNC while not connected with my master";
        assert!(lab.logged(4, text));
    }
}

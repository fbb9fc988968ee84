//! Simulated server crashes and their bug reports (Appendix B.3).
//!
//! Some commands, files and packets make Redis fail an assertion or dereference a null pointer. In
//! those places the simulator calls `Node::crash` and returns, so that only the affected process
//! dies.

use crate::Node;
use crate::effect::end::CrashCause;
use crate::effect::exit_reason::FatalError;
use crate::effect::{Ctx, Effect, Exit};
use crate::process::BootStage;
use sim_core::text::{Level, Role};

impl Node {
    /// Crashes the process and logs the start of the bug report. Any later effects of the same
    /// event loop iteration are discarded.
    pub(crate) fn crash(&mut self, ctx: &mut Ctx<'_>, fault: CrashCause) {
        if self.process.stage == BootStage::Ended {
            return;
        }
        if self.is_log_enabled(ctx, Level::Warning) {
            let text = "=== REDIS BUG REPORT START: Cut & paste starting from here ===".to_owned();
            ctx.out.effects.push(Effect::Log { level: Level::Warning, role: Role::Raw, text });
        }
        self.log_crash_cause(ctx, &fault);
        if self.process.stage == BootStage::ReadingNodesConf {
            // The crash report goes on to list the clients. This early in startup, that causes a
            // second crash.
            self.log_crash_cause(ctx, &CrashCause::Segfault(0x48));
        }

        let error = match fault {
            _ if self.process.stage == BootStage::ReadingNodesConf => {
                Some(FatalError::CrashInNodesConf)
            }
            // This is nearly always the scenario's own fault, and the address explains nothing.
            CrashCause::Segfault(_) => None,
            _ => Some(FatalError::Crash(fault)),
        };
        self.process.fatal_error = error.map(Box::new);
        self.process.stage = BootStage::Ended;
        ctx.out.effects.push(Effect::Exit(Exit::Crash));
    }

    /// Crashes the process as Redis does when an allocation fails.
    pub(crate) fn crash_out_of_memory(&mut self, ctx: &mut Ctx<'_>, bytes: u64) {
        warning!(self, ctx, "Out Of Memory allocating {bytes} bytes!");
        let text = format!("Redis aborting for OUT OF MEMORY. Allocating {bytes} bytes!");
        self.crash(ctx, CrashCause::Panic(text.into(), "server.c:5959"));
    }

    /// Discards all effects emitted after the process exited, along with any output that was still
    /// buffered at that point (§0.1.2).
    pub(crate) fn discard_effects_after_exit(ctx: &mut Ctx<'_>) {
        let effects = &mut ctx.out.effects;
        let exit = effects.iter().position(|effect| matches!(effect, Effect::Exit(_)));
        effects.truncate(exit.map_or(0, |index| index + 1));

        // Output is written at the end of an iteration, so only that of the last one is lost.
        let last_flush =
            effects.iter().rposition(|effect| matches!(effect, Effect::EndOfIteration));
        let last_iteration = effects.split_off(last_flush.map_or(0, |index| index + 1));
        effects.extend(last_iteration.into_iter().filter(|effect| !effect.is_output()));
    }

    fn log_crash_cause(&self, ctx: &mut Ctx<'_>, fault: &CrashCause) {
        match fault {
            CrashCause::Assertion(..) => {
                warning!(self, ctx, "=== ASSERTION FAILED ===");
                warning!(self, ctx, "{fault}");
            }
            CrashCause::Panic(..) => {
                warning!(self, ctx, "------------------------------------------------");
                warning!(self, ctx, "!!! Software Failure. Press left mouse button to continue");
                warning!(self, ctx, "{fault}");
            }
            CrashCause::Segfault(_) => {
                let version = self.config.version;
                warning!(self, ctx, "Redis {version} crashed by signal: 11, si_code: 1");
                warning!(self, ctx, "{fault}");
                warning!(self, ctx, "Crashed running the instruction at: 0x55d0c0a0d1e0");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, Mode};
    use crate::effect::{Exit, Input};
    use crate::lab::{CLIENT, Lab};
    use crate::process::Disk;
    use sim_core::args;

    #[test]
    fn crash_report_names_the_cause_b_3() {
        for (words, expected) in [
            ("DEBUG ASSERT", "==> debug.c:496 '1 == 2' is not true"),
            (
                "DEBUG PANIC",
                "Guru Meditation: DEBUG PANIC called at Unix time 1700000000 #debug.c:476",
            ),
            ("DEBUG OOM", "Out Of Memory allocating 18446744073709551615 bytes!"),
            (
                "SRANDMEMBER set -9223372036854775808",
                "==> networking.c:739 'length >= 0' is not true",
            ),
        ] {
            let config = Config { mode: Mode::Standalone, ..Config::default() };
            let mut lab = Lab::start(1, |_| Disk::default(), config);
            lab.ask(0, "SADD set a");
            lab.replies.clear();
            lab.input(0, Input::Command(CLIENT, args(words.split(' ')).into()));
            assert!(lab.logged(0, expected), "{words}: {:?}", lab.lines);
            assert_eq!(lab.exits, [(0, Exit::Crash)], "{words}");
            assert!(lab.replies.is_empty(), "{words}");
        }
    }
}

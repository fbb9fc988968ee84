//! SHUTDOWN (Appendix B.1).

use crate::clients::command::{CommandCall, CommandError, CommandOutcome, ControlResult};
use crate::effect::{Effect, Exit};
use crate::persistence::storage::ShutdownSave;
use sim_store::rules::Since;

/// Since Redis 7.0, SHUTDOWN takes several options, including NOW, FORCE and ABORT.
const WAITS_FOR_REPLICAS: Since = Since::redis(7, 0);
const HAS_SAFE_AND_FAILOVER: Since = Since::valkey(9, 0);

/// The options of SHUTDOWN.
#[derive(Default)]
struct ShutdownOptions {
    save: bool,
    nosave: bool,
    abort: bool,
    /// Refuse to shut down a master that owns slots.
    safe: bool,
    /// Fail over to a replica before exiting.
    failover: bool,
    /// True if NOW or FORCE was given. Neither has any effect, because waiting for replicas is not
    /// modelled.
    others: bool,
}

/// Implements SHUTDOWN. Redis 7.0 added NOW, FORCE and ABORT; Valkey 9.0 added SAFE and FAILOVER.
pub(super) fn shutdown(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let options = read(call).ok_or(CommandError::SYNTAX)?;
    if options.abort {
        return Err(CommandError::fixed("ERR No shutdown in progress."));
    }
    let bus = &call.node.bus;
    if options.safe && bus.is_master() && bus.owns_slots(bus.myself) {
        return Err(CommandError::fixed("ERR Errors trying to SHUTDOWN. Check logs."));
    }
    let what = match options {
        ShutdownOptions { nosave: true, .. } => ShutdownSave::Nothing,
        ShutdownOptions { save: true, .. } => ShutdownSave::Everything,
        _ => ShutdownSave::Configured,
    };
    if options.failover && call.node.in_cluster_mode() {
        call.node.hand_over_and_exit(call.ctx, what);
    } else {
        call.node.prepare_for_shutdown(call.ctx, what);
        call.ctx.out.effects.push(Effect::Exit(Exit::Shutdown));
    }
    Ok(CommandOutcome::Replies(Vec::new()))
}

/// Parses the options. Returns `None` if there are unknown or conflicting options.
fn read(call: &CommandCall<'_, '_>) -> Option<ShutdownOptions> {
    let has = |since: Since| since.is_in(call.release());
    let mut options = ShutdownOptions::default();
    for at in 1..call.args.len() {
        let word = match () {
            () if call.is(at, "nosave") => &mut options.nosave,
            () if call.is(at, "save") => &mut options.save,
            () if call.is(at, "abort") && has(WAITS_FOR_REPLICAS) => &mut options.abort,
            () if (call.is(at, "now") || call.is(at, "force")) && has(WAITS_FOR_REPLICAS) => {
                &mut options.others
            }
            () if call.is(at, "safe") && has(HAS_SAFE_AND_FAILOVER) => &mut options.safe,
            () if call.is(at, "failover") && has(HAS_SAFE_AND_FAILOVER) => &mut options.failover,
            () => return None,
        };
        *word = true;
    }
    let aborts_more = options.abort && call.args.len() > 2;
    let is_old_and_long = call.args.len() > 2 && !has(WAITS_FOR_REPLICAS);
    let is_wrong = aborts_more || is_old_and_long || (options.save && options.nosave);
    (!is_wrong).then_some(options)
}

#[cfg(test)]
mod tests {
    use crate::lab::Lab;
    use sim_store::rules::Version;

    #[test]
    fn options_depend_on_the_release() {
        const SYNTAX: &str = "ERR syntax error";
        for (version, words, expected) in [
            ("6.2.3", "NOSAVE SAVE", SYNTAX),
            ("6.2.3", "ABORT", SYNTAX),
            ("redis-8.2", "ABORT", "ERR No shutdown in progress."),
            ("redis-8.2", "ABORT NOW", SYNTAX),
            ("redis-8.2", "FAILOVER", SYNTAX),
            ("valkey-8.1", "SAFE", SYNTAX),
            ("valkey-9.1", "SAFE", "ERR Errors trying to SHUTDOWN. Check logs."),
        ] {
            let mut lab = Lab::formed(1, 0, 3_000);
            lab.set_version(Version::named(version).unwrap());
            let reply = lab.ask(0, &format!("SHUTDOWN {words}"));
            assert_eq!(reply.error(), Some(expected), "{version} {words}");
        }
    }
}

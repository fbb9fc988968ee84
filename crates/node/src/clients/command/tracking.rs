//! CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR.

use crate::Node;
use crate::clients::command::{CommandCall, CommandError, Spec, client_state, script};
use crate::clients::tracking::{ClientTracking, TrackedReads};
use crate::effect::LinkId;
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;
use sim_store::commands::error::{keyword, parse_integer, text};

/// Since Redis 7.2, a script is tracked by the keys that it reads, not by those that it declares.
pub(super) const TRACKS_SCRIPT_CALLS: Since = Since::redis(7, 2);

/// Remembers the keys of a read-only command.
pub(super) fn note_reads(node: &mut Node, client: LinkId, spec: &Spec, args: &[Vec<u8>]) {
    let release = node.config.version.release();
    let is_skipped = if TRACKS_SCRIPT_CALLS.is_in(release) {
        script::is_script_command(spec)
    } else {
        node.clients.scripts.is_running
    };
    if !is_skipped {
        node.clients.note_reads(client, spec.key_positions_in(args, release).map(|at| &args[at]));
    }
}

/// Implements CLIENT TRACKING.
pub(super) fn tracking(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let options = TrackingOptions::parse(call)?;
    if call.arg_equals(2, "off") {
        let previous = client_state(call.node, call.client, call.ctx).tracking.take();
        if previous.is_some() {
            call.node.clients.tracked_keys.clients -= 1;
        }
        return Ok(Reply::ok());
    }
    if !call.arg_equals(2, "on") {
        return Err(CommandError::SYNTAX);
    }

    let mut tracking = options.into_tracking()?;
    let client = client_state(call.node, call.client, call.ctx);
    if let Some(current) = &client.tracking {
        check_same_mode(&tracking, current)?;
        merge_prefixes(&mut tracking, current)?;
    } else if let Some(prefixes) = &mut tracking.prefixes
        && prefixes.is_empty()
    {
        // BCAST without a prefix covers all keys.
        prefixes.insert(Vec::new());
    }

    let previous = client.tracking.replace(tracking);
    if previous.is_none() {
        call.node.clients.tracked_keys.clients += 1;
    }
    Ok(Reply::ok())
}

/// The options of CLIENT TRACKING, which may still contradict each other.
#[derive(Default)]
struct TrackingOptions {
    redirect: Option<u64>,
    prefixes: Vec<Vec<u8>>,
    broadcast: bool,
    opt_in: bool,
    opt_out: bool,
    no_loop: bool,
}

impl TrackingOptions {
    /// Parses the arguments after `CLIENT TRACKING ON|OFF`.
    fn parse(call: &CommandCall<'_, '_>) -> Result<TrackingOptions, CommandError> {
        let mut options = TrackingOptions::default();
        let mut words = call.args[3..].iter();
        while let Some(option) = words.next() {
            match keyword(option).as_str() {
                "redirect" => {
                    let id = words.next().ok_or(CommandError::SYNTAX)?;
                    options.redirect = Some(parse_redirect_target(call.node, id)?);
                }
                "prefix" => {
                    let prefix = words.next().ok_or(CommandError::SYNTAX)?;
                    options.prefixes.push(prefix.clone());
                }
                "bcast" => options.broadcast = true,
                "optin" => options.opt_in = true,
                "optout" => options.opt_out = true,
                "noloop" => options.no_loop = true,
                _ => return Err(CommandError::SYNTAX),
            }
        }
        Ok(options)
    }

    /// Checks that the options are consistent, and converts them to a client's tracking state.
    fn into_tracking(self) -> Result<ClientTracking, CommandError> {
        if !self.broadcast && !self.prefixes.is_empty() {
            return Err(CommandError::err("PREFIX option requires BCAST mode to be enabled"));
        }
        if self.broadcast && (self.opt_in || self.opt_out) {
            return Err(CommandError::err("OPTIN and OPTOUT are not compatible with BCAST"));
        }
        if self.opt_in && self.opt_out {
            return Err(CommandError::err("You can't specify both OPTIN mode and OPTOUT mode"));
        }
        check_prefixes(&self.prefixes)?;

        let mut tracking = ClientTracking {
            redirect: self.redirect,
            no_loop: self.no_loop,
            ..ClientTracking::default()
        };
        if self.broadcast {
            tracking.prefixes = Some(self.prefixes.into_iter().collect());
        } else if self.opt_in {
            tracking.reads = TrackedReads::OptIn;
        } else if self.opt_out {
            tracking.reads = TrackedReads::OptOut;
        }
        Ok(tracking)
    }
}

fn parse_redirect_target(node: &Node, argument: &[u8]) -> Result<u64, CommandError> {
    let id = parse_integer(argument)? as u64;
    if !node.clients.iter().any(|(_, client)| client.registration.id == id) {
        return Err(CommandError::err("The client ID you want redirect to does not exist"));
    }
    Ok(id)
}

fn prefixes_overlap(one: &[u8], other: &[u8]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

fn check_prefixes(prefixes: &[Vec<u8>]) -> Result<(), CommandError> {
    for (at, prefix) in prefixes.iter().enumerate() {
        if let Some(other) = prefixes[at + 1..].iter().find(|other| prefixes_overlap(prefix, other))
        {
            return Err(CommandError::err(format_args!(
                "Prefix '{}' overlaps with another provided prefix '{}'. Prefixes for a single client must not \
                 overlap.",
                text(prefix),
                text(other)
            )));
        }
    }
    Ok(())
}

/// Checks that new tracking options do not switch the mode of a client that is already tracking.
fn check_same_mode(new: &ClientTracking, current: &ClientTracking) -> Result<(), CommandError> {
    if new.prefixes.is_some() != current.prefixes.is_some() {
        return Err(CommandError::err(
            "You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it \
             with a different mode.",
        ));
    }

    let switches_opt_mode = matches!(
        (current.reads, new.reads),
        (TrackedReads::OptIn, TrackedReads::OptOut) | (TrackedReads::OptOut, TrackedReads::OptIn)
    );
    if switches_opt_mode {
        return Err(CommandError::err(
            "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it \
             with a different mode.",
        ));
    }
    Ok(())
}

/// Adds a client's current BCAST prefixes to its new ones, unless they overlap.
fn merge_prefixes(new: &mut ClientTracking, current: &ClientTracking) -> Result<(), CommandError> {
    let Some(prefixes) = &mut new.prefixes else { return Ok(()) };
    let Some(existing) = &current.prefixes else { return Ok(()) };

    for prefix in prefixes.iter() {
        let conflict =
            existing.iter().find(|other| *other != prefix && prefixes_overlap(prefix, other));
        if let Some(other) = conflict {
            return Err(CommandError::err(format_args!(
                "Prefix '{}' overlaps with an existing prefix '{}'. Prefixes for a single client \
                 must not overlap.",
                text(prefix),
                text(other)
            )));
        }
    }
    prefixes.extend(existing.iter().cloned());
    Ok(())
}

/// Implements `CLIENT CACHING YES|NO`, which applies to the next command only.
pub(super) fn caching(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let choice = keyword(call.arg(2));
    let tracking = client_state(call.node, call.client, call.ctx).tracking.as_mut();
    let Some(tracking) = tracking.filter(|tracking| tracking.reads != TrackedReads::All) else {
        return Err(CommandError::err(
            "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        ));
    };

    match (choice.as_str(), tracking.reads) {
        ("yes", TrackedReads::OptOut) => Err(CommandError::err(
            "CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
        )),
        ("no", TrackedReads::OptIn) => Err(CommandError::err(
            "CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
        )),
        ("yes" | "no", _) => {
            tracking.caching = true;
            Ok(Reply::ok())
        }
        _ => Err(CommandError::SYNTAX),
    }
}

pub(super) fn getredir(call: &mut CommandCall<'_, '_>) -> Reply {
    let tracking = client_state(call.node, call.client, call.ctx).tracking.as_ref();
    Reply::Int(tracking.map_or(-1, |tracking| tracking.redirect.unwrap_or(0) as i64))
}

pub(super) fn info(call: &mut CommandCall<'_, '_>) -> Reply {
    let redirect = getredir(call);
    let tracking = client_state(call.node, call.client, call.ctx).tracking.as_ref();
    let flags = tracking.map_or_else(|| vec!["off"], flag_names);
    let prefixes = tracking.and_then(|tracking| tracking.prefixes.as_ref());
    Reply::map([
        ("flags", Reply::Set(flags.iter().map(Reply::bulk).collect())),
        ("redirect", redirect),
        ("prefixes", Reply::Array(prefixes.into_iter().flatten().map(Reply::bulk).collect())),
    ])
}

/// Returns the flags that CLIENT TRACKINGINFO lists for a tracking client.
fn flag_names(tracking: &ClientTracking) -> Vec<&'static str> {
    let mut flags = vec!["on"];
    if tracking.prefixes.is_some() {
        flags.push("bcast");
    }
    match tracking.reads {
        TrackedReads::All => {}
        TrackedReads::OptIn if tracking.caching => flags.extend(["optin", "caching-yes"]),
        TrackedReads::OptIn => flags.push("optin"),
        TrackedReads::OptOut if tracking.caching => flags.extend(["optout", "caching-no"]),
        TrackedReads::OptOut => flags.push("optout"),
    }
    if tracking.no_loop {
        flags.push("noloop");
    }
    if tracking.has_broken_redirect {
        flags.push("broken_redirect");
    }
    flags
}

//! CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR.

use std::collections::BTreeSet;

use crate::Node;
use crate::clients::command::error::{CommandResult, keyword, text};
use crate::clients::command::{CommandCall, CommandError, Spec, script, state};
use crate::clients::tracking::{ClientTracking, TrackedReads};
use crate::effect::LinkId;
use sim_store::resp3::Reply;
use sim_store::rules::Since;

/// Since Redis 7.2, a script is tracked by the keys that it reads, not by those that it declares.
pub(super) const TRACKS_SCRIPT_CALLS: Since = Since::redis(7, 2);

/// Remembers the keys of a read-only command.
pub(super) fn note_reads(node: &mut Node, client: LinkId, spec: &Spec, args: &[Vec<u8>]) {
    let release = node.config.version.release();
    let is_skipped = match TRACKS_SCRIPT_CALLS.is_in(release) {
        true => script::is_script_command(spec),
        false => node.clients.scripts.is_running,
    };
    if !is_skipped {
        node.clients.note_reads(client, spec.key_positions_in(args, release).map(|at| &args[at]));
    }
}

/// Implements CLIENT TRACKING.
pub(super) fn tracking(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let mut options = read(call)?;
    if call.is(2, "off") {
        if state(call.node, call.client, call.ctx).tracking.take().is_some() {
            call.node.clients.tracked.clients -= 1;
        }
        return Ok(Reply::ok());
    }
    let before = state(call.node, call.client, call.ctx).tracking.take();
    let is_new = before.is_none();
    let checked = check(&mut options, before.as_ref());
    state(call.node, call.client, call.ctx).tracking = match checked {
        Ok(()) => Some(options),
        Err(_) => before,
    };
    checked?;
    call.node.clients.tracked.clients += usize::from(is_new);
    Ok(Reply::ok())
}

fn read(call: &CommandCall<'_, '_>) -> Result<ClientTracking, CommandError> {
    let mut options = ClientTracking::default();
    let (mut prefixes, mut is_broadcast) = (Vec::new(), false);
    let (mut is_in, mut is_out) = (false, false);
    let mut at = 3;
    while at < call.args.len() {
        let has_more = at + 1 < call.args.len();
        match keyword(call.arg(at)).as_str() {
            "redirect" if has_more => {
                let id = call.integer(at + 1)?;
                let exists =
                    call.node.clients.iter().any(|(_, client)| client.registration.id as i64 == id);
                if !exists {
                    return Err(CommandError::err(
                        "The client ID you want redirect to does not exist",
                    ));
                }
                options.redirect = Some(id as u64);
                at += 1;
            }
            "prefix" if has_more => {
                prefixes.push(call.arg(at + 1).to_vec());
                at += 1;
            }
            "bcast" => is_broadcast = true,
            "optin" => is_in = true,
            "optout" => is_out = true,
            "noloop" => options.no_loop = true,
            _ => return Err(CommandError::SYNTAX),
        }
        at += 1;
    }
    if !call.is(2, "on") && !call.is(2, "off") {
        return Err(CommandError::SYNTAX);
    }
    let wrong = match () {
        () if call.is(2, "off") => return Ok(options),
        () if !is_broadcast && !prefixes.is_empty() => {
            "PREFIX option requires BCAST mode to be enabled"
        }
        () if is_broadcast && (is_in || is_out) => "OPTIN and OPTOUT are not compatible with BCAST",
        () if is_in && is_out => "You can't specify both OPTIN mode and OPTOUT mode",
        () => {
            options.reads = match (is_in, is_out) {
                (true, _) => TrackedReads::OptIn,
                (_, true) => TrackedReads::OptOut,
                _ => TrackedReads::All,
            };
            check_prefixes(&prefixes)?;
            options.prefixes = is_broadcast.then(|| prefixes.into_iter().collect());
            return Ok(options);
        }
    };
    Err(CommandError::err(wrong))
}

fn overlap(one: &[u8], other: &[u8]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

fn check_prefixes(prefixes: &[Vec<u8>]) -> Result<(), CommandError> {
    for (at, prefix) in prefixes.iter().enumerate() {
        if let Some(other) = prefixes[at + 1..].iter().find(|other| overlap(prefix, other)) {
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

/// Checks that the new tracking options are compatible with the client's current options, and
/// merges the two sets of prefixes.
fn check(
    options: &mut ClientTracking,
    before: Option<&ClientTracking>,
) -> Result<(), CommandError> {
    let Some(before) = before else {
        if let Some(prefixes) = options.prefixes.as_mut().filter(|prefixes| prefixes.is_empty()) {
            prefixes.insert(Vec::new());
        }
        return Ok(());
    };
    if options.prefixes.is_some() != before.prefixes.is_some() {
        return Err(CommandError::err(
            "You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it \
             with a different mode.",
        ));
    }
    if options.reads != before.reads && ![options.reads, before.reads].contains(&TrackedReads::All)
    {
        return Err(CommandError::err(
            "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it \
             with a different mode.",
        ));
    }
    if let (Some(own), Some(known)) = (&mut options.prefixes, &before.prefixes) {
        for prefix in own.iter() {
            if let Some(other) =
                known.iter().find(|other| *other != prefix && overlap(prefix, other))
            {
                return Err(CommandError::err(format_args!(
                    "Prefix '{}' overlaps with an existing prefix '{}'. Prefixes for a single client must not overlap.",
                    text(prefix),
                    text(other)
                )));
            }
        }
        own.extend(known.iter().cloned());
    }
    Ok(())
}

/// Implements `CLIENT CACHING YES|NO`, which applies to the next command only.
pub(super) fn caching(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let is_yes = call.is(2, "yes");
    let is_known = is_yes || call.is(2, "no");
    let tracking = state(call.node, call.client, call.ctx).tracking.as_mut();
    let Some(tracking) = tracking.filter(|tracking| tracking.reads != TrackedReads::All) else {
        return Err(CommandError::err(
            "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        ));
    };
    match (is_yes, tracking.reads) {
        _ if !is_known => Err(CommandError::SYNTAX),
        (true, TrackedReads::OptOut) => Err(CommandError::err(
            "CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
        )),
        (false, TrackedReads::OptIn) => Err(CommandError::err(
            "CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
        )),
        _ => {
            tracking.caching = true;
            Ok(Reply::ok())
        }
    }
}

pub(super) fn redirection(call: &mut CommandCall<'_, '_>) -> Reply {
    let tracking = state(call.node, call.client, call.ctx).tracking.as_ref();
    Reply::Int(tracking.map_or(-1, |tracking| tracking.redirect.unwrap_or(0) as i64))
}

pub(super) fn info(call: &mut CommandCall<'_, '_>) -> Reply {
    let redirect = redirection(call);
    let tracking = state(call.node, call.client, call.ctx).tracking.as_ref();
    let mut flags = vec![if tracking.is_some() { "on" } else { "off" }];
    let mut prefixes = BTreeSet::new();
    if let Some(tracking) = tracking {
        let (optin, optout) = (TrackedReads::OptIn, TrackedReads::OptOut);
        let named = [
            (tracking.prefixes.is_some(), "bcast"),
            (tracking.reads == optin, "optin"),
            (tracking.reads == optin && tracking.caching, "caching-yes"),
            (tracking.reads == optout, "optout"),
            (tracking.reads == optout && tracking.caching, "caching-no"),
            (tracking.no_loop, "noloop"),
            (tracking.is_broken, "broken_redirect"),
        ];
        flags.extend(named.iter().filter(|(is_set, _)| *is_set).map(|(_, name)| *name));
        prefixes = tracking.prefixes.clone().unwrap_or_default();
    }
    let fields = [
        ("flags", Reply::Set(flags.iter().map(Reply::bulk).collect())),
        ("redirect", redirect),
        ("prefixes", Reply::Array(prefixes.iter().map(Reply::bulk).collect())),
    ];
    Reply::map(fields)
}

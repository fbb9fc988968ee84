//! Names the fix for an error whose cause is known.

use std::net::IpAddr;

use crate::interpreter::Backend;
use crate::interpreter::error_match::name_of_error;
use crate::interpreter::outcomes::{last_slot, pending_meets, unknown_ids};
use crate::interpreter::terminals::{PASSWORD_HINT, needless_password_hint};
use sim_core::Span;
use sim_scenario::DEFAULT_IP;
use sim_scenario::step::{RedisCli, trib_option_hint};

/// The error of CLUSTER MEET for a name, which `redis-cli --cluster` passes on before Redis 7.0.
const UNRESOLVED_NAME: &str = "Invalid node address specified: ";

/// The start of redis-cli's error for an unknown option.
pub(super) const UNKNOWN_OPTION: &str = "Unrecognized option or bad number of args for: ";

/// The time for which CLUSTER FORGET keeps a node from being learned again.
pub(crate) const FORGET_BLACKLIST_TTL: Span = Span::secs(60);

/// Returns the step that accepts an error.
pub(in crate::interpreter) fn suggested_check(error: &str) -> String {
    format!("`expect output contains {}`", name_of_error(error))
}

impl dyn Backend<'_> + '_ {
    /// Returns a hint for the last command's error, if its cause is known.
    pub(super) fn known_fix(&self, error: &str) -> Option<String> {
        if let Some((_, address)) = error.split_once(UNRESOLVED_NAME)
            && let Some((name, _)) = address.split_once(':')
            && let Some(ip) = self.ip_of(name)
        {
            return Some(format!(
                "CLUSTER MEET needs an IP address; write `{ip}` instead of `{name}`"
            ));
        }
        if error.strip_prefix(UNKNOWN_OPTION).is_some_and(|option| option.trim() == "'--tls'") {
            return Some(
                "remove `--tls` and the options for certificates; the simulated nodes need none"
                    .to_owned(),
            );
        }
        if let Some(option) = error.strip_prefix(UNKNOWN_OPTION)
            && self.script().checked_output().cli().is_some_and(RedisCli::is_cluster_manager)
        {
            return trib_option_hint(option.trim().trim_matches('\''));
        }
        if error.starts_with("[ERR] Node") && error.contains("NOAUTH") {
            return Some(PASSWORD_HINT.to_owned());
        }
        if let Some(hint) = needless_password_hint(error) {
            return Some(hint.to_owned());
        }
        if let Some(reason) = self.pending_meet_hint(error) {
            return Some(format!("{reason}; add `wait until cluster settles` before this step"));
        }
        if let Some(hint) = unknown_ids::hint(self.plan(), &*self.view(), error) {
            return Some(hint);
        }
        last_slot::hint(self.plan(), &*self.view(), &self.script().output)
    }

    /// Returns the IP address of `localhost`, or of the node with this name.
    fn ip_of(&self, name: &str) -> Option<IpAddr> {
        if name == "localhost" {
            return Some(DEFAULT_IP);
        }
        let node = self.plan().roster.find(name).ok()?;
        let is_name = name.starts_with(char::is_alphabetic);
        is_name.then(|| self.view().address(node).ip())
    }

    /// Returns the reason for the last command's error, if gossip will remove it.
    fn pending_meet_hint(&self, error: &str) -> Option<String> {
        let script = self.script();
        // The node may be unknown because the script has removed it.
        if script.outcomes.last_removal.is_some_and(|at| self.now() < at + FORGET_BLACKLIST_TTL) {
            return None;
        }
        pending_meets::describe(self.plan(), &*self.view(), script.checked_output().cli()?, error)
    }
}

//! Describes the client that sent the current command, for use in Valkey's log messages.

use crate::Node;
use crate::clients::command::client_list::{client_address, own_address};

/// The file descriptor number reported for every client. CLIENT LIST uses the same value.
const CLIENT_FD: u32 = 8;

impl Node {
    /// Describes the current client, with its name and user redacted.
    pub(crate) fn describe_current_client(&self) -> String {
        let Some(link) = self.clients.current else { return String::new() };
        let id = self.clients.get(link).map_or(0, |client| client.registration.id);
        let address = client_address(self, link);
        let local = own_address(self);
        format!(
            "id={id} addr={address} laddr={local} fd={CLIENT_FD} name=*redacted* user=*redacted* lib-name= \
             lib-ver="
        )
    }
}

//! Which client has asked for what is being done, as the log of Valkey tells it.

use crate::Node;
use crate::clients::command::client_list::{client_address, own_address};

/// The file descriptor that CLIENT LIST shows, too.
const DESCRIPTOR: u32 = 8;

impl Node {
    /// The client whose command is carried out. What it calls itself is not for the log.
    pub(crate) fn requester(&self) -> String {
        let Some(link) = self.clients.speaks else { return String::new() };
        let id = self.clients.get(link).map_or(0, |client| client.registration.id);
        let (address, own) = (client_address(self, link), own_address(self));
        format!(
            "id={id} addr={address} laddr={own} fd={DESCRIPTOR} name=*redacted* user=*redacted* lib-name= \
             lib-ver="
        )
    }
}

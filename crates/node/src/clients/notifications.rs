//! Publishes keyspace notifications.
//!
//! Each node reports the changes to its own keys, including those that a replica applies from its
//! master. Unlike PUBLISH messages, notifications are never forwarded on the cluster bus.

use crate::Node;
use crate::effect::Ctx;
use sim_store::commands::EventClass;

impl Node {
    /// Publishes a keyspace notification if its class is enabled.
    #[inline]
    pub(crate) fn notify(&mut self, ctx: &mut Ctx<'_>, class: EventClass, event: &str, key: &[u8]) {
        if self.config.keyspace_events.any(class) {
            self.notify_fields(ctx, class, event, key, &[]);
        }
    }

    /// Like [`Node::notify`], for an event that affected the given hash fields.
    #[cold]
    pub(crate) fn notify_fields(
        &mut self,
        ctx: &mut Ctx<'_>,
        class: EventClass,
        event: &str,
        key: &[u8],
        fields: &[&[u8]],
    ) {
        let (enabled, event) = (self.config.keyspace_events, event.as_bytes());
        let subscriptions = &self.clients.subscriptions;
        let has_subscribers =
            !subscriptions.channels.is_empty() || !subscriptions.patterns.is_empty();
        if !enabled.any(class) || !has_subscribers {
            return;
        }
        let mut publish = |flag, prefix: &str, name: &[&[u8]], message: &[&[u8]]| {
            if enabled.any(flag) {
                let channel =
                    [format!("__{prefix}@{}__:", self.keys.selected()).into_bytes(), name.concat()]
                        .concat();
                self.deliver(ctx, &channel, &message.concat());
            }
        };
        publish(EventClass::KEYSPACE, "keyspace", &[key], &[event]);
        publish(EventClass::KEYEVENT, "keyevent", &[event], &[key]);
        if fields.is_empty() {
            return;
        }
        let list = fields.iter().map(|field| with_length(field)).collect::<Vec<_>>().join(&b',');
        publish(EventClass::SUBKEYSPACE, "subkeyspace", &[key], &[event, b"|", &list]);
        publish(
            EventClass::SUBKEYEVENT,
            "subkeyevent",
            &[event],
            &[&with_length(key), b"|", &list],
        );
        // A newline in the key would make the channel name ambiguous.
        for field in fields.iter().filter(|_| !key.contains(&b'\n')) {
            publish(
                EventClass::SUBKEYSPACE_ITEM,
                "subkeyspaceitem",
                &[key, b"\n", field],
                &[event],
            );
        }
        publish(EventClass::SUBKEYSPACE_EVENT, "subkeyspaceevent", &[event, b"|", key], &[&list]);
    }
}

/// Formats a name as `length:name`.
fn with_length(name: &[u8]) -> Vec<u8> {
    [format!("{}:", name.len()).as_bytes(), name].concat()
}

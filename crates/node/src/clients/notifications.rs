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
        if self.config.keyspace_events.intersects(class) {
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
        let enabled = self.config.keyspace_events;
        let subscriptions = &self.clients.subscriptions;
        let has_subscribers =
            !subscriptions.channels.is_empty() || !subscriptions.patterns.is_empty();
        if !enabled.intersects(class) || !has_subscribers {
            return;
        }

        let event = event.as_bytes();
        if enabled.intersects(EventClass::KEYSPACE) {
            self.publish_notification(ctx, "keyspace", key, event);
        }
        if enabled.intersects(EventClass::KEYEVENT) {
            self.publish_notification(ctx, "keyevent", event, key);
        }
        if !fields.is_empty() {
            self.notify_subkeys(ctx, event, key, fields);
        }
    }

    /// Publishes the enabled kinds of notifications that name the affected hash fields.
    fn notify_subkeys(&mut self, ctx: &mut Ctx<'_>, event: &[u8], key: &[u8], fields: &[&[u8]]) {
        let enabled = self.config.keyspace_events;
        let encoded_fields: Vec<_> = fields.iter().map(|field| length_prefixed(field)).collect();
        let field_list = encoded_fields.join(&b',');

        if enabled.intersects(EventClass::SUBKEYSPACE) {
            let message = [event, b"|", &field_list].concat();
            self.publish_notification(ctx, "subkeyspace", key, &message);
        }
        if enabled.intersects(EventClass::SUBKEYEVENT) {
            let message = [length_prefixed(key).as_slice(), b"|", &field_list].concat();
            self.publish_notification(ctx, "subkeyevent", event, &message);
        }
        // A newline in the key would make the channel name ambiguous.
        if enabled.intersects(EventClass::SUBKEYSPACE_ITEM) && !key.contains(&b'\n') {
            for field in fields {
                let subject = [key, b"\n", field].concat();
                self.publish_notification(ctx, "subkeyspaceitem", &subject, event);
            }
        }
        if enabled.intersects(EventClass::SUBKEYSPACE_EVENT) {
            let subject = [event, b"|", key].concat();
            self.publish_notification(ctx, "subkeyspaceevent", &subject, &field_list);
        }
    }

    /// Delivers a message on the channel `__kind@database__:subject`.
    fn publish_notification(
        &mut self,
        ctx: &mut Ctx<'_>,
        kind: &str,
        subject: &[u8],
        message: &[u8],
    ) {
        let mut channel = format!("__{kind}@{}__:", self.keys.selected()).into_bytes();
        channel.extend_from_slice(subject);
        self.deliver(ctx, &channel, message);
    }
}

/// Formats a name as `length:name`.
fn length_prefixed(name: &[u8]) -> Vec<u8> {
    [format!("{}:", name.len()).as_bytes(), name].concat()
}

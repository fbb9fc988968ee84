//! Converts frames for hosts that only support [`Effect::Reply`], such as those written against
//! earlier releases.
//!
//! A RESP2 frame converts directly. RESP3 types that `resp::Reply` lacks are encoded as tagged
//! arrays. The tag is the first element, and is a status made up of the type's wire character and a
//! newline. A real status never contains a newline, so data cannot be mistaken for a tag. `Typist`
//! in the root package reverses the conversion.

use crate::effect::Effect;
use sim_store::resp;
use sim_store::resp3::Reply;

/// Replaces each [`Effect::Frame`] with an [`Effect::Reply`].
pub(crate) fn unframe(effects: &mut [Effect]) {
    for effect in effects {
        *effect = match std::mem::replace(effect, Effect::PassEnds) {
            Effect::Frame(link, frame) if frame.is_resp3 => Effect::Reply(link, tag(frame.reply)),
            Effect::Frame(link, frame) => Effect::Reply(link, frame.reply.into_resp2()),
            other => other,
        };
    }
}

fn tag(reply: Reply) -> resp::Reply {
    let (kind, items) = match reply {
        Reply::Array(items) | Reply::Pairs(items) => (None, items),
        Reply::Map(items) | Reply::PairedMap(items) => (Some("%\n"), items),
        Reply::Set(items) => (Some("~\n"), items),
        Reply::Push(items) => (Some(">\n"), items),
        Reply::Double(text) => (Some(",\n"), vec![Reply::bulk(text)]),
        Reply::BigNumber(text) => (Some("(\n"), vec![Reply::bulk(text)]),
        Reply::Verbatim(_, text) => (Some("=\n"), vec![Reply::Bulk(text)]),
        Reply::Boolean(value) => (Some("#\n"), vec![Reply::Int(value.into())]),
        plain => return plain.into_resp2(),
    };
    let kind = kind.map(|kind| resp::Reply::Status(kind.to_owned()));
    resp::Reply::Array(kind.into_iter().chain(items.into_iter().map(tag)).collect())
}

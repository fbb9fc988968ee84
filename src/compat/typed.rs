//! The old RESP3 interface, kept for backward compatibility. New code should use [`resp3`].
//!
//! RESP3 types are never inferred from the command or the data. If the host does not accept frames,
//! `Node::handle` tags each RESP3 reply with its type, and [`Typist`] reads those tags. In an
//! untagged reply, only arrays and nulls are converted to RESP3 types.

use sim_engine::codec::{write_reply, write_resp3};
use sim_store::resp::Reply;
use sim_store::resp3;

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum TypedReply {
    Plain(Reply),
    Null,
    Array(Vec<TypedReply>),
    Map(Vec<(TypedReply, TypedReply)>),
    Set(Vec<TypedReply>),
    Push(Vec<TypedReply>),
    Double(String),
    BigNumber(String),
    Boolean(bool),
    Verbatim(Vec<u8>),
}

#[derive(Debug, Clone, Default)]
pub struct Typist {
    is_resp3: bool,
}

impl Typist {
    #[must_use]
    pub fn is_resp3(&self) -> bool {
        self.is_resp3
    }

    /// Returns true for a RESP3 push. Use [`resp3::Frame::ends_command`] for other out-of-band messages.
    #[must_use]
    pub fn is_unasked(&self, reply: &Reply) -> bool {
        tag(reply) == Some(">")
    }

    pub fn type_reply(&mut self, command: &[Vec<u8>], reply: Reply) -> TypedReply {
        match command {
            // Refused or queued commands do not change the protocol.
            _ if reply.error().is_some() || reply.text() == Some("QUEUED") => {}
            [name, version, ..] if name.eq_ignore_ascii_case(b"hello") => {
                self.is_resp3 = version == b"3";
            }
            [name] if name.eq_ignore_ascii_case(b"reset") => self.is_resp3 = false,
            _ => {}
        }
        if self.is_resp3 { untag(&reply) } else { TypedReply::Plain(reply) }
    }
}

#[must_use]
#[allow(clippy::needless_pass_by_value, reason = "the released signature")]
pub fn of_command(_command: &[Vec<u8>], reply: Reply) -> TypedReply {
    untag(&reply)
}

fn tag(reply: &Reply) -> Option<&str> {
    let Reply::Array(items) = reply else { return None };
    let Reply::Status(first) = items.first()? else { return None };
    first.strip_suffix('\n')
}

/// Restores a reply's RESP3 type. A tagged reply is an array whose first item is the type byte.
fn untag(reply: &Reply) -> TypedReply {
    let items = match reply {
        Reply::Array(items) => items,
        Reply::Nil | Reply::NilArray => return TypedReply::Null,
        plain => return TypedReply::Plain(plain.clone()),
    };
    let untag_all = |items: &[Reply]| items.iter().map(untag).collect();
    let text_of = |item: &Reply| item.text().unwrap_or_default().to_owned();
    match (tag(reply), items.as_slice()) {
        (Some("%"), [_, items @ ..]) => {
            let fields = items.as_chunks().0.iter();
            TypedReply::Map(fields.map(|[name, value]| (untag(name), untag(value))).collect())
        }
        (Some("~"), [_, items @ ..]) => TypedReply::Set(untag_all(items)),
        (Some(">"), [_, items @ ..]) => TypedReply::Push(untag_all(items)),
        (Some(","), [_, number]) => TypedReply::Double(text_of(number)),
        (Some("("), [_, number]) => TypedReply::BigNumber(text_of(number)),
        (Some("="), [_, Reply::Bulk(text)]) => TypedReply::Verbatim(text.clone()),
        (Some("#"), [_, value]) => TypedReply::Boolean(*value == Reply::Int(1)),
        _ => TypedReply::Array(untag_all(items)),
    }
}

pub fn write_typed_reply(reply: &TypedReply, out: &mut Vec<u8>) {
    match reply {
        TypedReply::Plain(reply) => write_reply(reply, out),
        typed => write_resp3(&to_resp3(typed), out),
    }
}

fn to_resp3(reply: &TypedReply) -> resp3::Reply {
    let all = |items: &[TypedReply]| items.iter().map(to_resp3).collect();
    match reply {
        TypedReply::Plain(reply) => reply.clone().into(),
        TypedReply::Null => resp3::Reply::Nil,
        TypedReply::Array(items) => resp3::Reply::Array(all(items)),
        TypedReply::Map(fields) => {
            let items = fields.iter().flat_map(|(name, value)| [name, value]);
            resp3::Reply::Map(items.map(to_resp3).collect())
        }
        TypedReply::Set(items) => resp3::Reply::Set(all(items)),
        TypedReply::Push(items) => resp3::Reply::Push(all(items)),
        TypedReply::Double(text) => resp3::Reply::Double(text.clone()),
        TypedReply::BigNumber(text) => resp3::Reply::BigNumber(text.clone()),
        TypedReply::Boolean(value) => resp3::Reply::Boolean(*value),
        TypedReply::Verbatim(text) => resp3::Reply::verbatim(text.clone()),
    }
}

//! Replies with the types of RESP3. A connection that was told `HELLO 3` gets maps, sets and other types where one of RESP2
//! gets arrays and text.
//!
//! Virtual nodes answer with a [`Reply`] on every connection. Which type of RESP3 belongs to it depends on the command
//! alone, so [`Typist`] gives replies their types as they come:
//!
//! ```
//! use sim_store::resp::typed::{TypedReply, Typist};
//! use sim_store::resp::{Reply, args};
//!
//! let mut typist = Typist::default();
//! typist.type_reply(&args(["HELLO", "3"]), Reply::Array(Vec::new()));
//! let reply = Reply::Array(vec![Reply::bulk("field"), Reply::bulk("value")]);
//! let hash = typist.type_reply(&args(["HGETALL", "key"]), reply);
//! assert!(matches!(hash, TypedReply::Map(fields) if fields.len() == 1));
//! ```

mod shape;

use super::{Args, Reply};
use shape::Shape;
use smallvec::SmallVec;

/// A reply on a connection that was told `HELLO 3`; or on another one, which gets no maps, sets and the like.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TypedReply {
    /// What RESP2 has, too: a status, an error, a number or a string. `Nil` and `NilArray` are of RESP2.
    Plain(Reply),
    /// Nothing.
    Null,
    /// An array.
    Array(Vec<TypedReply>),
    /// Keys with their values.
    Map(Vec<(TypedReply, TypedReply)>),
    /// Each of them once.
    Set(Vec<TypedReply>),
    /// A message that no command has asked for, or that tells of a subscription.
    Push(Vec<TypedReply>),
    /// A number, as text.
    Double(String),
    /// A number of any length, as text.
    BigNumber(String),
    /// True or false.
    Boolean(bool),
    /// Text that is printed as it is.
    Verbatim(Vec<u8>),
}

/// What an end of a connection has to remember to know the types of its replies.
#[derive(Debug, Clone, Default)]
pub struct Typist {
    is_resp3: bool,
    /// The server has said that it is Valkey 9 or later.
    is_valkey_9: bool,
    /// It listens to channels.
    listens: bool,
    /// It is shown what others say.
    monitors: bool,
    /// The commands that wait for EXEC.
    queued: Option<Vec<Args>>,
}

impl Typist {
    /// Whether `HELLO 3` was said.
    #[must_use]
    pub fn is_resp3(&self) -> bool {
        self.is_resp3
    }

    /// Whether a reply is a message that no command has asked for.
    #[must_use]
    pub fn is_unasked(&self, reply: &Reply) -> bool {
        self.listens && is_message(reply)
            || self.is_resp3 && is_about_keys(reply)
            || self.monitors && is_shown_command(reply)
    }

    /// Gives its type to the reply to a command, or to a message that came before that reply.
    pub fn type_reply(&mut self, command: &[Vec<u8>], reply: Reply) -> TypedReply {
        let name = lowercase(command, 0);
        let name = name.as_str();
        if self.is_unasked(&reply) {
            // What MONITOR shows is a status.
            return self.give(Shape::Push, reply);
        }
        if reply.error().is_none() {
            match name {
                "hello" => {
                    self.is_resp3 = command.get(1).map_or(self.is_resp3, |version| version == b"3");
                    self.is_valkey_9 = is_valkey_9(&reply);
                }
                "monitor" => self.monitors = true,
                "reset" => *self = Typist::default(),
                "multi" => self.queued = Some(Vec::new()),
                "discard" => self.queued = None,
                _ => {}
            }
        }
        if name == "exec" {
            let queued = self.queued.take().unwrap_or_default();
            return self.type_all(&queued, reply);
        }
        if let Some(queued) = &mut self.queued
            && reply == Reply::Status("QUEUED".to_owned())
        {
            queued.push(command.to_vec());
        }
        if let Reply::Array(parts) = &reply
            && name.ends_with("subscribe")
        {
            self.listens |= !matches!(parts.last(), Some(Reply::Int(0)));
        }
        match self.is_resp3 {
            true => Shape::of(command, self.is_valkey_9).give(reply),
            false => TypedReply::Plain(reply),
        }
    }

    /// The replies to the commands of a transaction.
    fn type_all(&self, commands: &[Args], reply: Reply) -> TypedReply {
        match reply {
            Reply::Array(replies) if self.is_resp3 => {
                let shapes = commands.iter().map(|command| Shape::of(command, self.is_valkey_9));
                let shapes = shapes.chain(std::iter::repeat(Shape::Plain));
                let replies = replies.into_iter().zip(shapes);
                TypedReply::Array(replies.map(|(reply, shape)| shape.give(reply)).collect())
            }
            reply => self.give(Shape::Plain, reply),
        }
    }

    fn give(&self, shape: Shape, reply: Reply) -> TypedReply {
        if self.is_resp3 { shape.give(reply) } else { TypedReply::Plain(reply) }
    }
}

/// The reply to a command with its types, for a script that has asked for them.
#[must_use]
pub fn of_command(command: &[Vec<u8>], reply: Reply) -> TypedReply {
    Shape::of(command, false).give(reply)
}

/// Whether the reply to HELLO names Valkey 9 or later.
fn is_valkey_9(hello: &Reply) -> bool {
    let Reply::Array(fields) = hello else { return false };
    let field = |name| {
        let at = fields.iter().position(|field| field.text() == Some(name))?;
        fields.get(at + 1)?.text()
    };
    let major = field("version").and_then(|version| version.split('.').next()?.parse::<u32>().ok());
    field("server") == Some("valkey") && major >= Some(9)
}

/// Whether it is what listeners get.
fn is_message(reply: &Reply) -> bool {
    let Reply::Array(parts) = reply else { return false };
    let kind = parts.first().and_then(Reply::text);
    matches!((kind, parts.len()), (Some("message" | "smessage"), 3) | (Some("pmessage"), 4))
}

/// Whether it tells a client that keys have changed which it has read.
fn is_about_keys(reply: &Reply) -> bool {
    let Reply::Array(parts) = reply else { return false };
    let kind = parts.first().and_then(Reply::text);
    let is_list = matches!(parts[..], [_, Reply::Array(_) | Reply::Nil]);
    kind == Some("invalidate") && is_list
        || kind == Some("tracking-redir-broken") && parts.len() == 2
}

/// Whether it is a command of another client, as MONITOR shows it.
fn is_shown_command(reply: &Reply) -> bool {
    let Reply::Status(text) = reply else { return false };
    let time = text.split_once(" [").map(|(time, _)| time);
    time.is_some_and(|time| time.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.'))
}

/// A word of a command in small letters. Each reply needs some, so they are put together where no memory has to be
/// asked for.
#[derive(Default)]
struct SmallLetters(SmallVec<[u8; 24]>);

impl SmallLetters {
    /// What is no text is no word of a command either.
    fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

fn lowercase(command: &[Vec<u8>], at: usize) -> SmallLetters {
    let word = command.get(at).map(Vec::as_slice).unwrap_or_default();
    SmallLetters(word.iter().map(u8::to_ascii_lowercase).collect())
}

//! Which types the replies of commands have.

use super::{TypedReply, lowercase};
use crate::resp::Reply;

/// What is made of a reply. Errors are always errors, and nothing is always `Null`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// Arrays are arrays, and text is text.
    Plain,
    /// Names with their values, one behind the other.
    Map,
    /// The same, of which each value has this shape.
    MapOf(&'static Shape),
    /// The same, of which some values have a shape of their own.
    Fields(&'static [(&'static str, Shape)]),
    /// An array of pairs, as XREAD has it.
    Pairs,
    /// Things one behind the other, of which every two become an array, the second with this shape.
    InPairs(&'static Shape),
    Set,
    /// A set of things of this shape.
    SetOf(&'static Shape),
    /// An array of things of this shape.
    ArrayOf(&'static Shape),
    /// An array of which each element has its own shape. Further ones are plain.
    Elements(&'static [Shape]),
    Push,
    Verbatim,
    Double,
    BigNumber,
    /// The number is not zero.
    Boolean,
    /// Numbers with truth values.
    Truths,
}

use Shape::{ArrayOf, Double, Elements, Fields, InPairs, Map, MapOf, Plain, Set, SetOf};

/// A node in CLUSTER SLOTS: address, port, id, and further names since Redis 7.0.
const SLOTS_NODE: Shape = Elements(&[Plain, Plain, Plain, Map]);
/// A range of slots: nodes stand behind the first and the last one.
const SLOTS_RANGE: Shape = Elements(&[
    Plain, Plain, SLOTS_NODE, SLOTS_NODE, SLOTS_NODE, SLOTS_NODE, SLOTS_NODE, SLOTS_NODE,
    SLOTS_NODE, SLOTS_NODE, SLOTS_NODE, SLOTS_NODE,
]);

/// A stream with all that is known of it.
const STREAM: Shape = Fields(&[("groups", ArrayOf(&Fields(&[("consumers", ArrayOf(&Map))])))]);
/// A place: its name, and distance, hash and coordinates if they are wanted.
const PLACE: Shape = Elements(&[Plain, COORDINATES, COORDINATES, COORDINATES]);
/// Only these are an array.
const COORDINATES: Shape = ArrayOf(&Double);

const KEY_SPEC: Shape = Fields(&[
    ("flags", Set),
    ("begin_search", Fields(&[("spec", Map)])),
    ("find_keys", Fields(&[("spec", Map)])),
]);
/// Name, arity, flags, first, last and step of keys, categories; since Redis 7.0 tips, and where keys are.
macro_rules! command {
    ($subcommands:expr) => {
        Elements(&[
            Plain,
            Plain,
            Set,
            Plain,
            Plain,
            Plain,
            Set,
            Set,
            SetOf(&KEY_SPEC),
            $subcommands,
        ])
    };
}
const COMMAND: Shape = command!(SetOf(&command!(Set)));
const COMMAND_OF_VALKEY_9: Shape = command!(ArrayOf(&command!(Plain)));

const ARGUMENT: Shape = Fields(&[("arguments", ArrayOf(&Fields(&[("arguments", ArrayOf(&Map))])))]);
const DOCS: Shape = Fields(&[
    ("arguments", ArrayOf(&ARGUMENT)),
    ("history", SetOf(&Plain)),
    ("doc_flags", Set),
    (
        "subcommands",
        MapOf(&Fields(&[("arguments", ArrayOf(&ARGUMENT)), ("history", SetOf(&Plain))])),
    ),
]);

const MEMORY_STATS: Shape = Fields(&[
    ("db.0", Map),
    ("dataset.percentage", Shape::Double),
    ("peak.percentage", Shape::Double),
    ("allocator-fragmentation.ratio", Shape::Double),
    ("allocator-rss.ratio", Shape::Double),
    ("rss-overhead.ratio", Shape::Double),
    ("fragmentation", Shape::Double),
]);

impl Shape {
    /// The shape of the reply to a command. Valkey 9 answers with arrays in some places where others have sets.
    pub(super) fn of(command: &[Vec<u8>], is_valkey_9: bool) -> Shape {
        let (name, second) = (lowercase(command, 0), lowercase(command, 1));
        let name = name.as_str();
        match (name, second.as_str()) {
            ("hgetall", _) | ("config", "get") => Map,
            ("acl", "getuser") => Fields(&[("flags", Set)]),
            ("acl", "log") => ArrayOf(&Fields(&[("age-seconds", Shape::Double)])),
            ("client", "trackinginfo") => Fields(&[("flags", Set)]),
            ("memory", "stats") => MEMORY_STATS,
            ("memory" | "latency", "doctor") | ("lolwut", _) => Shape::Verbatim,
            ("hello", _) => Fields(&[("modules", ArrayOf(&Map))]),
            ("xread" | "xreadgroup", _) => Shape::Pairs,
            ("lcs" | "stralgo", _) => Map,
            ("xinfo", "stream") => STREAM,
            ("xinfo", "groups" | "consumers") => ArrayOf(&Map),
            ("smembers" | "sinter" | "sunion" | "sdiff", _) => Set,
            ("spop", _) if command.len() > 2 => Set,
            ("geopos", _) => ArrayOf(&ArrayOf(&Double)),
            ("geosearch" | "georadius" | "georadius_ro", _)
            | ("georadiusbymember" | "georadiusbymember_ro", _) => ArrayOf(&PLACE),
            ("zscore" | "zincrby" | "zadd", _) => Double,
            ("zmscore", _) => ArrayOf(&Double),
            ("zpopmin" | "zpopmax", _) if command.len() == 2 => Elements(&[Plain, Double]),
            ("zpopmin" | "zpopmax", _) => InPairs(&Double),
            ("zmpop" | "bzmpop", _) => Elements(&[Plain, ArrayOf(&Elements(&[Plain, Double]))]),
            ("bzpopmin" | "bzpopmax", _) => Elements(&[Plain, Plain, Double]),
            ("zrank" | "zrevrank", _) => Elements(&[Plain, Double]),
            ("hrandfield", _) if command.len() > 3 => InPairs(&Plain),
            _ if name.starts_with('z') && has_keyword(command, b"withscores") => InPairs(&Double),
            ("info", _) | ("cluster", "info" | "nodes") | ("client", "info" | "list") => {
                Shape::Verbatim
            }
            ("cluster", "slots") => ArrayOf(&SLOTS_RANGE),
            ("cluster", "shards") => ArrayOf(&Fields(&[("nodes", ArrayOf(&Map))])),
            ("cluster", "slot-stats") => ArrayOf(&Elements(&[Plain, Map])),
            ("cluster", "links" | "getslotmigrations") => ArrayOf(&Map),
            ("cluster", "migration") if lowercase(command, 2).as_str() == "status" => ArrayOf(&Map),
            ("command", "" | "info") if is_valkey_9 => ArrayOf(&COMMAND_OF_VALKEY_9),
            ("command", "" | "info") => ArrayOf(&COMMAND),
            ("command", "docs") => MapOf(&DOCS),
            ("command", "getkeysandflags") => ArrayOf(&Elements(&[Plain, Set])),
            ("debug", "protocol") => match lowercase(command, 2).as_str() {
                "double" => Shape::Double,
                "bignum" => Shape::BigNumber,
                "set" => Set,
                "map" => Shape::Truths,
                "true" | "false" => Shape::Boolean,
                "verbatim" => Shape::Verbatim,
                "push" => Shape::Push,
                _ => Plain,
            },
            _ if name.ends_with("subscribe") => Shape::Push,
            _ => Plain,
        }
    }

    pub(super) fn give(self, reply: Reply) -> TypedReply {
        let elements = match reply {
            Reply::Nil | Reply::NilArray => return TypedReply::Null,
            Reply::Array(elements) => elements,
            reply => return self.give_single(reply),
        };
        let plain = |elements: Vec<Reply>| elements.into_iter().map(|element| Plain.give(element));
        let each = |elements: Vec<Reply>, shape: Shape| -> Vec<TypedReply> {
            elements.into_iter().map(|element| shape.give(element)).collect()
        };
        match self {
            Map => map(elements, |_| Plain),
            MapOf(shape) => map(elements, |_| *shape),
            Fields(shapes) => map(elements, |name| {
                let own = shapes.iter().find(|(own, _)| name.text() == Some(own));
                own.map_or(Plain, |(_, shape)| *shape)
            }),
            Shape::Truths => map(elements, |_| Shape::Boolean),
            InPairs(shape) => TypedReply::Array(in_pairs(elements, *shape)),
            Shape::Pairs => map(elements.into_iter().flat_map(pair).collect(), |_| Plain),
            Set => TypedReply::Set(plain(elements).collect()),
            SetOf(shape) => TypedReply::Set(each(elements, *shape)),
            ArrayOf(shape) => TypedReply::Array(each(elements, *shape)),
            Elements(shapes) => {
                let shapes = shapes.iter().copied().chain(std::iter::repeat(Plain));
                let shaped = elements.into_iter().zip(shapes);
                TypedReply::Array(shaped.map(|(element, shape)| shape.give(element)).collect())
            }
            Shape::Push => TypedReply::Push(plain(elements).collect()),
            _ => TypedReply::Array(plain(elements).collect()),
        }
    }

    fn give_single(self, reply: Reply) -> TypedReply {
        match (self, reply) {
            (Shape::Verbatim, Reply::Bulk(text)) => TypedReply::Verbatim(text),
            (Shape::Double, Reply::Bulk(text)) => {
                TypedReply::Double(String::from_utf8_lossy(&text).into_owned())
            }
            (Shape::BigNumber, Reply::Bulk(text)) => {
                TypedReply::BigNumber(String::from_utf8_lossy(&text).into_owned())
            }
            (Shape::Boolean, Reply::Int(number)) => TypedReply::Boolean(number != 0),
            (_, reply) => TypedReply::Plain(reply),
        }
    }
}

/// A map of names and values that stand one behind the other. A value may have a shape that depends on its name.
fn map(elements: Vec<Reply>, shape: impl Fn(&Reply) -> Shape) -> TypedReply {
    let mut fields = Vec::with_capacity(elements.len() / 2);
    let mut elements = elements.into_iter();
    while let (Some(name), Some(value)) = (elements.next(), elements.next()) {
        let value = shape(&name).give(value);
        fields.push((Plain.give(name), value));
    }
    TypedReply::Map(fields)
}

/// Names with their values, each in an array of its own.
fn in_pairs(elements: Vec<Reply>, shape: Shape) -> Vec<TypedReply> {
    let TypedReply::Map(fields) = map(elements, |_| shape) else { return Vec::new() };
    fields.into_iter().map(|(name, value)| TypedReply::Array(vec![name, value])).collect()
}

/// Whether one of the options of a command is this keyword.
fn has_keyword(command: &[Vec<u8>], keyword: &[u8]) -> bool {
    command.iter().skip(2).any(|word| word.eq_ignore_ascii_case(keyword))
}

fn pair(reply: Reply) -> Vec<Reply> {
    match reply {
        Reply::Array(pair) => pair,
        reply => vec![reply],
    }
}

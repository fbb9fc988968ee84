//! Geospatial commands. A location is a sorted set member whose score is its geohash.

mod query;
mod search;

pub use query::GeoForm;
pub use search::search;

use crate::commands::float_syntax::FloatSyntax;
use crate::commands::sorted_set::{read, zadd};
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::geohash::GeoPoint;
use crate::keys::keyspace::{Key, Value};
use crate::keys::sorted_set::SortedSet;
use crate::resp::args;
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::text::float;

const PRINTS_SHORTEST_COORDINATES: Since = Since::redis_only(7, 2);
const UNITS_IGNORE_CASE: Since = Since::redis(7, 0);

/// Parses and validates a longitude and a latitude.
fn point(longitude: &[u8], latitude: &[u8], release: Release) -> Result<GeoPoint, CommandError> {
    let number = |text| FloatSyntax::number(release).parse(text).ok_or(CommandError::NOT_A_FLOAT);
    let point = GeoPoint { longitude: number(longitude)?, latitude: number(latitude)? };
    if !point.is_valid() {
        return Err(CommandError::err(format_args!(
            "invalid longitude,latitude pair {:.6},{:.6}",
            point.longitude, point.latitude
        )));
    }
    Ok(point)
}

/// Parses a distance unit and returns its length in metres.
fn unit(word: &[u8], release: Release) -> Result<f64, CommandError> {
    let is_old = !UNITS_IGNORE_CASE.is_in(release);
    let word = if is_old { word.to_vec() } else { word.to_ascii_lowercase() };
    match word.as_slice() {
        b"m" => Ok(1.0),
        b"km" => Ok(1_000.0),
        b"ft" => Ok(0.3048),
        b"mi" => Ok(1_609.34),
        _ if is_old => {
            Err(CommandError::fixed("ERR unsupported unit provided. please use m, km, ft, mi"))
        }
        _ => Err(CommandError::fixed("ERR unsupported unit provided. please use M, KM, FT, MI")),
    }
}

/// Returns the sorted set at a key that the command has already looked up.
fn searched<'d>(db: &'d Db<'_>, key: Key<'_>) -> Option<&'d SortedSet> {
    let entry = db.keys().get(key)?;
    match &entry.value {
        // A replica keeps an expired key, but does not show it to its clients.
        _ if entry.expires.is_some_and(|at| at < db.now) && !db.server.is_from_master() => None,
        Value::SortedSet(set) => Some(set),
        _ => None,
    }
}

fn position_of(set: Option<&SortedSet>, member: &[u8]) -> Option<GeoPoint> {
    set?.score(member).map(GeoPoint::of_score)
}

/// Formats a longitude and latitude as the given release would.
fn coordinates(point: GeoPoint, release: Release) -> Reply {
    let has_short = PRINTS_SHORTEST_COORDINATES.is_in(release);
    let shown = |number: f64| match has_short {
        true => float::shortest(number),
        false => float::without_zeros(&format!("{number:.17}")).to_owned(),
    };
    Reply::Array([point.longitude, point.latitude].map(|it| Reply::Double(shown(it))).to_vec())
}

/// Implements `GEOADD key [NX|XX] [CH] longitude latitude member [longitude latitude member …]`.
pub fn geoadd(db: &mut Db<'_>) -> CommandResult {
    let is_option = |word: &&Vec<u8>| {
        [&b"nx"[..], b"xx", b"ch"].contains(&word.to_ascii_lowercase().as_slice())
    };
    let options = db.args[2..].iter().take_while(is_option).count();
    let (options, places) = db.args[2..].split_at(options);
    let has = |name: &[u8]| options.iter().any(|word| word.eq_ignore_ascii_case(name));
    if !places.len().is_multiple_of(3) || (has(b"nx") && has(b"xx")) {
        return Err(CommandError::SYNTAX);
    }
    // Like Redis, execute and replicate this as a ZADD.
    let mut words = args([b"ZADD", db.arg(1)]);
    words.extend_from_slice(options);
    for triple in places.chunks_exact(3) {
        let score = point(&triple[0], &triple[1], db.release)?.score();
        words.extend([score.to_string().into_bytes(), triple[2].clone()]);
    }
    db.execute_as(words, zadd)
}

/// Implements `GEODIST key member member [M|KM|FT|MI]`.
pub fn geodist(db: &mut Db<'_>) -> CommandResult {
    let metres = match db.args {
        [_, _, _, _] => 1.0,
        [_, _, _, _, word] => unit(word, db.release)?,
        _ => return Err(CommandError::SYNTAX),
    };
    let (key, from, to) = (db.key(1), db.arg(2), db.arg(3));
    let set = read(db, key)?;
    Ok(match (position_of(set, from), position_of(set, to)) {
        (Some(from), Some(to)) => Reply::bulk(format!("{:.4}", from.distance(to) / metres)),
        _ => Reply::Nil,
    })
}

/// Implements `GEOHASH key [member …]`.
pub fn geohash(db: &mut Db<'_>) -> CommandResult {
    let (key, members) = (db.key(1), &db.args[2..]);
    let set = read(db, key)?;
    let name = |member: &Vec<u8>| {
        position_of(set, member).map_or(Reply::Nil, |it| Reply::bulk(it.to_geohash_string()))
    };
    Ok(Reply::Array(members.iter().map(name).collect()))
}

/// Implements `GEOPOS key [member …]`.
pub fn geopos(db: &mut Db<'_>) -> CommandResult {
    let (key, members, release) = (db.key(1), &db.args[2..], db.release);
    let set = read(db, key)?;
    let shown = |member: &Vec<u8>| {
        position_of(set, member).map_or(Reply::NilArray, |point| coordinates(point, release))
    };
    Ok(Reply::Array(members.iter().map(shown).collect()))
}

//! Geospatial commands. A location is a sorted set member whose score is its geohash.

mod query;
mod search;

pub use query::GeoCommand;
pub use search::search;

use crate::commands::float_syntax::FloatSyntax;
use crate::commands::sorted_set::{read, zadd};
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::geohash::GeoPoint;
use crate::keys::keyspace::{Key, Value};
use crate::keys::sorted_set::SortedSet;
use sim_core::resp3::Reply;
use sim_core::text::float;
use sim_core::{Release, Since, args};

const PRINTS_SHORTEST_COORDINATES: Since = Since::redis_only(7, 2);
const UNITS_IGNORE_CASE: Since = Since::redis(7, 0);

/// Parses and validates a longitude and a latitude.
fn parse_point(
    longitude: &[u8],
    latitude: &[u8],
    release: Release,
) -> Result<GeoPoint, CommandError> {
    let syntax = FloatSyntax::number(release);
    let longitude = syntax.parse(longitude).ok_or(CommandError::NOT_A_FLOAT)?;
    let latitude = syntax.parse(latitude).ok_or(CommandError::NOT_A_FLOAT)?;

    let point = GeoPoint { longitude, latitude };
    if !point.is_valid() {
        return Err(CommandError::err(format_args!(
            "invalid longitude,latitude pair {:.6},{:.6}",
            point.longitude, point.latitude
        )));
    }
    Ok(point)
}

/// Parses a distance unit and returns its length in metres.
fn parse_unit(word: &[u8], release: Release) -> Result<f64, CommandError> {
    let is_old = !UNITS_IGNORE_CASE.is_in(release);
    let word = if is_old { word.to_vec() } else { word.to_ascii_lowercase() };
    match word.as_slice() {
        b"m" => Ok(1.0),
        b"km" => Ok(1_000.0),
        b"ft" => Ok(0.3048),
        b"mi" => Ok(1_609.34),
        _ if is_old => Err(CommandError::from_static(
            "ERR unsupported unit provided. please use m, km, ft, mi",
        )),
        _ => Err(CommandError::from_static(
            "ERR unsupported unit provided. please use M, KM, FT, MI",
        )),
    }
}

/// Returns the sorted set at a key that the command has already looked up.
fn visible_set<'d>(db: &'d Db<'_>, key: Key<'_>) -> Option<&'d SortedSet> {
    let entry = db.keys().get(key)?;

    // A replica keeps an expired key, but does not show it to its clients.
    let has_expired = entry.expires_at.is_some_and(|deadline| deadline < db.now);
    if has_expired && !db.server.is_from_master() {
        return None;
    }

    match &entry.value {
        Value::SortedSet(set) => Some(set),
        _ => None,
    }
}

fn position_of(set: Option<&SortedSet>, member: &[u8]) -> Option<GeoPoint> {
    set?.score(member).map(GeoPoint::from_score)
}

/// Formats a longitude and latitude as the given release would.
fn coordinates_reply(point: GeoPoint, release: Release) -> Reply {
    Reply::Array(vec![coordinate(point.longitude, release), coordinate(point.latitude, release)])
}

fn coordinate(degrees: f64, release: Release) -> Reply {
    if PRINTS_SHORTEST_COORDINATES.is_in(release) {
        Reply::Double(float::format_shortest(degrees))
    } else {
        Reply::Double(float::trim_trailing_zeros(&format!("{degrees:.17}")).to_owned())
    }
}

/// Implements `GEOADD key [NX|XX] [CH] longitude latitude member [longitude latitude member …]`.
pub fn geoadd(db: &mut Db<'_>) -> CommandResult {
    let mut has_nx = false;
    let mut has_xx = false;
    let mut option_count = 0;
    for word in &db.args[2..] {
        match word.to_ascii_lowercase().as_slice() {
            b"nx" => has_nx = true,
            b"xx" => has_xx = true,
            b"ch" => {}
            _ => break,
        }
        option_count += 1;
    }

    let (options, locations) = db.args[2..].split_at(option_count);
    let (locations, leftover) = locations.as_chunks::<3>();
    if !leftover.is_empty() || (has_nx && has_xx) {
        return Err(CommandError::SYNTAX);
    }

    // Like Redis, execute and replicate this as a ZADD.
    let mut command = args([b"ZADD", db.arg(1)]);
    command.extend_from_slice(options);
    for [longitude, latitude, member] in locations {
        let score = parse_point(longitude, latitude, db.release)?.score();
        command.extend([score.to_string().into_bytes(), member.clone()]);
    }
    db.execute_as(command, zadd)
}

/// Implements `GEODIST key member member [M|KM|FT|MI]`.
pub fn geodist(db: &mut Db<'_>) -> CommandResult {
    let metres = match db.args {
        [_, _, _, _] => 1.0,
        [_, _, _, _, word] => parse_unit(word, db.release)?,
        _ => return Err(CommandError::SYNTAX),
    };
    let key = db.key(1);
    let from = db.arg(2);
    let to = db.arg(3);
    let set = read(db, key)?;
    Ok(match (position_of(set, from), position_of(set, to)) {
        (Some(from), Some(to)) => Reply::bulk(format!("{:.4}", from.distance(to) / metres)),
        _ => Reply::Nil,
    })
}

/// Implements `GEOHASH key [member …]`.
pub fn geohash(db: &mut Db<'_>) -> CommandResult {
    let members = &db.args[2..];
    let set = read(db, db.key(1))?;

    let hashes = members.iter().map(|member| match position_of(set, member) {
        Some(point) => Reply::bulk(point.to_geohash_string()),
        None => Reply::Nil,
    });
    Ok(Reply::Array(hashes.collect()))
}

/// Implements `GEOPOS key [member …]`.
pub fn geopos(db: &mut Db<'_>) -> CommandResult {
    let members = &db.args[2..];
    let release = db.release;
    let set = read(db, db.key(1))?;

    let positions = members.iter().map(|member| match position_of(set, member) {
        Some(point) => coordinates_reply(point, release),
        None => Reply::NilArray,
    });
    Ok(Reply::Array(positions.collect()))
}

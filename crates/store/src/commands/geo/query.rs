//! Argument parsing for GEOSEARCH and GEORADIUS.

use crate::commands::float_syntax::FloatSyntax;
use crate::commands::geo::{point, position_of, searched, unit};
use crate::commands::sorted_set::read;
use crate::commands::{CommandError, Db};
use crate::keys::geo_polygon::GeoPolygon;
use crate::keys::geohash::{GeoPoint, GeoShape};
use crate::rules::version::Release;
use crate::rules::{ByRelease, Since};
use crate::text::number;

/// Since Redis 7.0, the error for combining STORE with a WITH* option mentions GEOSEARCHSTORE.
const NAMES_STORE_COMMAND: Since = Since::redis(7, 0);
const SHAPES: ByRelease<&str> =
    ByRelease("BYRADIUS and BYBOX", &[(Since::valkey(9, 0), "BYRADIUS, BYBOX and BYPOLYGON")]);
const HAS_POLYGONS: Since = Since::valkey(9, 0);
const NAMES_MISSING_MEMBER: Since = Since::valkey(9, 0);

/// The variant of the search command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GeoForm {
    /// GEORADIUS and GEORADIUS_RO.
    Radius,
    /// GEORADIUSBYMEMBER and GEORADIUSBYMEMBER_RO.
    RadiusByMember,
    Search,
    SearchStore,
}

/// A parsed geospatial search.
#[derive(Debug, Default)]
pub(super) struct GeoQuery<'a> {
    /// The centre of the search. This is `None` if the centre was specified as a member and the key
    /// does not exist.
    pub(super) from: Option<GeoPoint>,
    /// The names of the options that gave the centre and the shape.
    centre_option: Option<Vec<u8>>,
    shape_option: Option<Vec<u8>>,
    /// The search area in metres, and the conversion factor from the requested unit to metres.
    pub(super) shape: Option<(GeoShape, f64)>,
    /// The BYPOLYGON option, which replaces both the centre and the shape.
    pub(super) polygon: Option<GeoPolygon>,
    pub(super) with_distance: bool,
    pub(super) with_hash: bool,
    pub(super) with_coordinates: bool,
    /// `Some(true)` for ASC, `Some(false)` for DESC.
    pub(super) nearest_first: Option<bool>,
    pub(super) count: Option<usize>,
    /// The ANY option: stop as soon as `count` matches are found.
    pub(super) any: bool,
    /// The destination key, if the result is stored.
    pub(super) target: Option<&'a [u8]>,
    /// The STOREDIST option: store distances as the scores.
    pub(super) stores_distances: bool,
}

fn size(word: &[u8], wrong: &'static str, release: Release) -> Result<f64, CommandError> {
    FloatSyntax::number(release).parse(word).ok_or(CommandError::fixed(wrong))
}

fn circle(radius: &[u8], word: &[u8], release: Release) -> Result<(GeoShape, f64), CommandError> {
    let radius = size(radius, "ERR need numeric radius", release)?;
    if radius < 0.0 {
        return Err(CommandError::fixed("ERR radius cannot be negative"));
    }
    let metres = unit(word, release)?;
    Ok((GeoShape::Circle(radius * metres), metres))
}

fn rectangle(words: &[Vec<u8>], release: Release) -> Result<(GeoShape, f64), CommandError> {
    let width = size(&words[0], "ERR need numeric width", release)?;
    let height = size(&words[1], "ERR need numeric height", release)?;
    if width < 0.0 || height < 0.0 {
        return Err(CommandError::fixed("ERR height or width cannot be negative"));
    }
    let metres = unit(&words[2], release)?;
    Ok((GeoShape::Box(width * metres, height * metres), metres))
}

/// Parses `count longitude latitude …`, and ignores any later arguments.
fn polygon(count: &[u8], words: &[Vec<u8>], release: Release) -> Result<GeoPolygon, CommandError> {
    let count = number::parse(count).and_then(|count| i32::try_from(count).ok());
    let count = count.ok_or(CommandError::fixed("ERR invalid number of vertices"))?;
    let count = usize::try_from(count).ok().filter(|count| (3..=words.len() / 2).contains(count));
    let count = count
        .ok_or(CommandError::fixed("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"))?;
    let vertices = words.chunks_exact(2).take(count).map(|pair| point(&pair[0], &pair[1], release));
    vertices.collect::<Result<_, _>>().map(GeoPolygon)
}

/// Returns a member's position, or `None` if the key does not exist.
fn member(db: &mut Db<'_>, source: usize, member: usize) -> Result<Option<GeoPoint>, CommandError> {
    let (key, member, release) = (db.key(source), db.arg(member), db.release);
    let Some(set) = searched(db, key) else { return Ok(None) };
    position_of(Some(set), member).map(Some).ok_or_else(|| {
        match NAMES_MISSING_MEMBER.is_in(release) {
            true => CommandError::err(format_args!(
                "member {} does not exist",
                String::from_utf8_lossy(member)
            )),
            false => CommandError::fixed("ERR could not decode requested zset member"),
        }
    })
}

impl<'a> GeoQuery<'a> {
    /// Parses the whole command. `source` is the index of the source key.
    pub(super) fn parse(
        db: &mut Db<'a>,
        form: GeoForm,
        source: usize,
    ) -> Result<GeoQuery<'a>, CommandError> {
        let (mut query, release) = (GeoQuery::default(), db.release);
        read(db, db.key(source))?;
        let mut at = source + 1;
        match form {
            GeoForm::Radius => {
                query.from = Some(point(db.arg(2), db.arg(3), release)?);
                query.shape = Some(circle(db.arg(4), db.arg(5), release)?);
                at = 6;
            }
            GeoForm::RadiusByMember => {
                query.from = member(db, 1, 2)?;
                // The radius is not even parsed if the key does not exist.
                let shape = query.from.map(|_| circle(db.arg(3), db.arg(4), release));
                query.shape = shape.transpose()?;
                at = 5;
            }
            GeoForm::Search => {}
            GeoForm::SearchStore => query.target = Some(db.arg(1)),
        }
        while at < db.args.len() {
            at += 1 + query.option(db, form, source, at)?;
        }
        query.check(db, form)?;
        Ok(query)
    }

    /// Parses the option at index `at` and returns the number of values it consumed.
    fn option(
        &mut self,
        db: &mut Db<'a>,
        form: GeoForm,
        source: usize,
        at: usize,
    ) -> Result<usize, CommandError> {
        let left = db.args.len() - at - 1;
        let searches = matches!(form, GeoForm::Search | GeoForm::SearchStore);
        // The `_RO` variants do not accept STORE.
        let stores = !searches && !db.name.ends_with("_ro");
        let name = db.arg(at).to_ascii_lowercase();
        // An option may be repeated, but not combined with its alternatives.
        let fits =
            |chosen: &Option<Vec<u8>>| searches && chosen.as_ref().is_none_or(|it| *it == name);
        let (is_centre, is_shape) = (fits(&self.centre_option), fits(&self.shape_option));
        match name.as_slice() {
            b"withdist" => self.with_distance = true,
            b"withhash" => self.with_hash = true,
            b"withcoord" => self.with_coordinates = true,
            b"any" => self.any = true,
            b"asc" => self.nearest_first = Some(true),
            b"desc" => self.nearest_first = Some(false),
            b"storedist" if form == GeoForm::SearchStore => self.stores_distances = true,
            b"count" if left >= 1 => {
                let count = usize::try_from(db.integer(at + 1)?).ok().filter(|count| *count > 0);
                self.count = Some(count.ok_or(CommandError::fixed("ERR COUNT must be > 0"))?);
                return Ok(1);
            }
            b"store" | b"storedist" if stores && left >= 1 => {
                self.target = Some(db.arg(at + 1));
                self.stores_distances = name == b"storedist";
                return Ok(1);
            }
            b"frommember" if is_centre && left >= 1 => {
                (self.from, self.centre_option) = (member(db, source, at + 1)?, Some(name));
                return Ok(1);
            }
            b"fromlonlat" if is_centre && left >= 2 => {
                self.from = Some(point(db.arg(at + 1), db.arg(at + 2), db.release)?);
                self.centre_option = Some(name);
                return Ok(2);
            }
            b"byradius" if is_shape && left >= 2 => {
                self.shape_option = Some(name);
                self.shape = Some(circle(db.arg(at + 1), db.arg(at + 2), db.release)?);
                return Ok(2);
            }
            b"bybox" if is_shape && left >= 3 => {
                self.shape_option = Some(name);
                self.shape = Some(rectangle(&db.args[at + 1..at + 4], db.release)?);
                return Ok(3);
            }
            b"bypolygon"
                if is_centre && is_shape && left >= 2 && HAS_POLYGONS.is_in(db.release) =>
            {
                (self.centre_option, self.shape_option) = (Some(name.clone()), Some(name));
                let polygon =
                    self.polygon.insert(polygon(db.arg(at + 1), &db.args[at + 2..], db.release)?);
                return Ok(1 + 2 * polygon.0.len());
            }
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(0)
    }

    fn check(&self, db: &Db<'_>, form: GeoForm) -> Result<(), CommandError> {
        let (release, name) = (db.release, String::from_utf8_lossy(db.arg(0)));
        if self.target.is_some() && (self.with_distance || self.with_hash || self.with_coordinates)
        {
            let (what, option) = match form {
                _ if !NAMES_STORE_COMMAND.is_in(release) => {
                    ("STORE option in GEORADIUS", "WITHCOORDS options")
                }
                GeoForm::SearchStore => ("GEOSEARCHSTORE", "WITHCOORD options"),
                _ => ("STORE option in GEORADIUS", "WITHCOORD options"),
            };
            return Err(CommandError::err(format_args!(
                "{what} is not compatible with WITHDIST, WITHHASH and {option}"
            )));
        }
        let searches = matches!(form, GeoForm::Search | GeoForm::SearchStore);
        if searches && self.centre_option.is_none() {
            return Err(CommandError::err(format_args!(
                "exactly one of FROMMEMBER or FROMLONLAT can be specified for {name}"
            )));
        }
        if searches && self.shape_option.is_none() {
            let shapes = SHAPES.get(release);
            return Err(CommandError::err(format_args!(
                "exactly one of {shapes} can be specified for {name}"
            )));
        }
        if self.any && self.count.is_none() {
            return Err(CommandError::fixed("ERR the ANY argument requires COUNT argument"));
        }
        Ok(())
    }
}

//! Argument parsing for GEOSEARCH and GEORADIUS.

use crate::commands::float_syntax::FloatSyntax;
use crate::commands::geo::{parse_point, parse_unit, position_of, visible_set};
use crate::commands::sorted_set::read;
use crate::commands::{CommandError, Db};
use crate::keys::geo_polygon::GeoPolygon;
use crate::keys::geohash::{GeoPoint, GeoShape};
use sim_core::text::number;
use sim_core::{ByRelease, Release, Since};

/// Since Redis 7.0, the error for combining STORE with a WITH* option mentions GEOSEARCHSTORE.
const ERROR_NAMES_STORE_COMMAND: Since = Since::redis(7, 0);
const SHAPE_OPTION_NAMES: ByRelease<&str> =
    ByRelease("BYRADIUS and BYBOX", &[(Since::valkey(9, 0), "BYRADIUS, BYBOX and BYPOLYGON")]);
const HAS_POLYGONS: Since = Since::valkey(9, 0);
const ERROR_NAMES_MISSING_MEMBER: Since = Since::valkey(9, 0);

/// The variant of the search command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GeoCommand {
    /// GEORADIUS and GEORADIUS_RO.
    Radius,
    /// GEORADIUSBYMEMBER and GEORADIUSBYMEMBER_RO.
    RadiusByMember,
    Search,
    SearchStore,
}

impl GeoCommand {
    /// Returns true for GEOSEARCH and GEOSEARCHSTORE, which take the area as options.
    fn is_geosearch(self) -> bool {
        matches!(self, GeoCommand::Search | GeoCommand::SearchStore)
    }
}

/// A parsed geospatial search.
#[derive(Debug, Default)]
pub(super) struct GeoQuery<'a> {
    /// The centre of the search. This is `None` if the centre was specified as a member and the key
    /// does not exist.
    pub(super) centre: Option<GeoPoint>,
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

fn parse_size(
    word: &[u8],
    error_message: &'static str,
    release: Release,
) -> Result<f64, CommandError> {
    FloatSyntax::number(release).parse(word).ok_or(CommandError::from_static(error_message))
}

fn parse_circle(
    radius: &[u8],
    word: &[u8],
    release: Release,
) -> Result<(GeoShape, f64), CommandError> {
    let radius = parse_size(radius, "ERR need numeric radius", release)?;
    if radius < 0.0 {
        return Err(CommandError::from_static("ERR radius cannot be negative"));
    }
    let metres = parse_unit(word, release)?;
    Ok((GeoShape::Circle(radius * metres), metres))
}

fn parse_box(words: &[Vec<u8>], release: Release) -> Result<(GeoShape, f64), CommandError> {
    let width = parse_size(&words[0], "ERR need numeric width", release)?;
    let height = parse_size(&words[1], "ERR need numeric height", release)?;
    if width < 0.0 || height < 0.0 {
        return Err(CommandError::from_static("ERR height or width cannot be negative"));
    }
    let metres = parse_unit(&words[2], release)?;
    Ok((GeoShape::Box(width * metres, height * metres), metres))
}

/// Parses `count longitude latitude …`, and ignores any later arguments.
fn parse_polygon(
    count: &[u8],
    words: &[Vec<u8>],
    release: Release,
) -> Result<GeoPolygon, CommandError> {
    let count = number::parse(count)
        .and_then(|count| i32::try_from(count).ok())
        .ok_or(CommandError::from_static("ERR invalid number of vertices"))?;
    let (pairs, _) = words.as_chunks::<2>();
    if count < 3 || count as usize > pairs.len() {
        return Err(CommandError::from_static(
            "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices",
        ));
    }

    let mut vertices = Vec::new();
    for [longitude, latitude] in &pairs[..count as usize] {
        vertices.push(parse_point(longitude, latitude, release)?);
    }
    Ok(GeoPolygon(vertices))
}

/// Returns a member's position, or `None` if the key does not exist.
fn member_position(
    db: &Db<'_>,
    source_index: usize,
    member: &[u8],
) -> Result<Option<GeoPoint>, CommandError> {
    let Some(set) = visible_set(db, db.key(source_index)) else { return Ok(None) };
    if let Some(position) = position_of(Some(set), member) {
        return Ok(Some(position));
    }

    if ERROR_NAMES_MISSING_MEMBER.is_in(db.release) {
        let member = String::from_utf8_lossy(member);
        Err(CommandError::err(format_args!("member {member} does not exist")))
    } else {
        Err(CommandError::from_static("ERR could not decode requested zset member"))
    }
}

/// Returns the error for storing the result of a search that has a WITH* option.
fn store_conflict(command: GeoCommand, release: Release) -> CommandError {
    let is_reworded = ERROR_NAMES_STORE_COMMAND.is_in(release);
    let subject = if is_reworded && command == GeoCommand::SearchStore {
        "GEOSEARCHSTORE"
    } else {
        "STORE option in GEORADIUS"
    };
    let option = if is_reworded { "WITHCOORD" } else { "WITHCOORDS" };
    CommandError::err(format_args!(
        "{subject} is not compatible with WITHDIST, WITHHASH and {option} options"
    ))
}

impl<'a> GeoQuery<'a> {
    /// Parses the whole command. `source_index` is the position of the key to search.
    pub(super) fn parse(
        db: &mut Db<'a>,
        command: GeoCommand,
        source_index: usize,
    ) -> Result<GeoQuery<'a>, CommandError> {
        // A key of the wrong type is reported before any invalid argument.
        read(db, db.key(source_index))?;

        // The positional arguments depend on the command.
        let mut query = GeoQuery::default();
        let mut next_arg = source_index + 1;
        match command {
            GeoCommand::Radius => {
                // key longitude latitude radius unit
                query.centre = Some(parse_point(db.arg(2), db.arg(3), db.release)?);
                query.shape = Some(parse_circle(db.arg(4), db.arg(5), db.release)?);
                next_arg = 6;
            }
            GeoCommand::RadiusByMember => {
                // key member radius unit
                query.centre = member_position(db, source_index, db.arg(2))?;
                // The radius is not even parsed if the key does not exist.
                if query.centre.is_some() {
                    query.shape = Some(parse_circle(db.arg(3), db.arg(4), db.release)?);
                }
                next_arg = 5;
            }
            GeoCommand::Search => {}
            GeoCommand::SearchStore => query.target = Some(db.arg(1)),
        }

        while next_arg < db.args.len() {
            let value_count = query.parse_option(db, command, source_index, next_arg)?;
            next_arg += 1 + value_count;
        }

        query.check(db, command)?;
        Ok(query)
    }

    /// Parses the option at `index` and returns the number of values it consumed.
    fn parse_option(
        &mut self,
        db: &Db<'a>,
        command: GeoCommand,
        source_index: usize,
        index: usize,
    ) -> Result<usize, CommandError> {
        let name = db.arg(index).to_ascii_lowercase();
        let values = &db.args[index + 1..];
        let accepts_store = !command.is_geosearch() && !db.name.ends_with("_ro");

        match name.as_slice() {
            b"withdist" => self.with_distance = true,
            b"withhash" => self.with_hash = true,
            b"withcoord" => self.with_coordinates = true,
            b"any" => self.any = true,
            b"asc" => self.nearest_first = Some(true),
            b"desc" => self.nearest_first = Some(false),
            b"storedist" if command == GeoCommand::SearchStore => self.stores_distances = true,
            b"count" if !values.is_empty() => {
                let Ok(count @ 1..) = usize::try_from(db.integer_arg(index + 1)?) else {
                    return Err(CommandError::from_static("ERR COUNT must be > 0"));
                };
                self.count = Some(count);
                return Ok(1);
            }
            b"store" | b"storedist" if accepts_store && !values.is_empty() => {
                self.target = Some(db.arg(index + 1));
                self.stores_distances = name == b"storedist";
                return Ok(1);
            }
            _ if command.is_geosearch() => {
                return self.parse_area_option(db, source_index, name, values);
            }
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(0)
    }

    /// Parses an option of GEOSEARCH that sets the centre or the shape of the area. Returns the
    /// number of values it consumed.
    fn parse_area_option(
        &mut self,
        db: &Db<'_>,
        source_index: usize,
        name: Vec<u8>,
        values: &[Vec<u8>],
    ) -> Result<usize, CommandError> {
        // An option may be repeated, but not combined with its alternatives.
        let may_set_centre = self.centre_option.as_ref().is_none_or(|earlier| *earlier == name);
        let may_set_shape = self.shape_option.as_ref().is_none_or(|earlier| *earlier == name);
        let may_set_polygon = may_set_centre && may_set_shape && HAS_POLYGONS.is_in(db.release);

        match (name.as_slice(), values) {
            (b"frommember", [member, ..]) if may_set_centre => {
                self.centre = member_position(db, source_index, member)?;
                self.centre_option = Some(name);
                Ok(1)
            }
            (b"fromlonlat", [longitude, latitude, ..]) if may_set_centre => {
                self.centre = Some(parse_point(longitude, latitude, db.release)?);
                self.centre_option = Some(name);
                Ok(2)
            }
            (b"byradius", [radius, unit, ..]) if may_set_shape => {
                self.shape = Some(parse_circle(radius, unit, db.release)?);
                self.shape_option = Some(name);
                Ok(2)
            }
            (b"bybox", _) if may_set_shape && values.len() >= 3 => {
                self.shape = Some(parse_box(&values[..3], db.release)?);
                self.shape_option = Some(name);
                Ok(3)
            }
            (b"bypolygon", [count, coordinates @ ..])
                if may_set_polygon && !coordinates.is_empty() =>
            {
                let polygon = parse_polygon(count, coordinates, db.release)?;
                let vertex_count = polygon.0.len();
                self.polygon = Some(polygon);
                self.centre_option = Some(name.clone());
                self.shape_option = Some(name);
                Ok(1 + 2 * vertex_count)
            }
            _ => Err(CommandError::SYNTAX),
        }
    }

    /// Rejects missing and conflicting options.
    fn check(&self, db: &Db<'_>, form: GeoCommand) -> Result<(), CommandError> {
        let wants_details = self.with_distance || self.with_hash || self.with_coordinates;
        if self.target.is_some() && wants_details {
            return Err(store_conflict(form, db.release));
        }

        let command = String::from_utf8_lossy(db.arg(0));
        if form.is_geosearch() && self.centre_option.is_none() {
            return Err(CommandError::err(format_args!(
                "exactly one of FROMMEMBER or FROMLONLAT can be specified for {command}"
            )));
        }
        if form.is_geosearch() && self.shape_option.is_none() {
            let shapes = SHAPE_OPTION_NAMES.get(db.release);
            return Err(CommandError::err(format_args!(
                "exactly one of {shapes} can be specified for {command}"
            )));
        }

        if self.any && self.count.is_none() {
            return Err(CommandError::from_static("ERR the ANY argument requires COUNT argument"));
        }
        Ok(())
    }
}

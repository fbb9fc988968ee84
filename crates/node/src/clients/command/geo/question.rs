//! What GEOSEARCH and GEORADIUS are asked.

use crate::clients::command::geo::{place_of, point, unit};
use crate::clients::command::sorted_set::read;
use crate::clients::command::{CommandCall, CommandError};
use sim_store::keys::geohash::{GeoPoint, GeoShape};
use sim_store::rules::version::Release;
use sim_store::text::float;

/// The forms of the question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GeoForm {
    /// GEORADIUS, which may store.
    Radius,
    /// GEORADIUSBYMEMBER, which may store.
    RadiusByMember,
    /// GEOSEARCH
    Search,
    /// GEOSEARCHSTORE
    SearchStore,
}

/// What is wanted in which area.
#[derive(Debug, Default)]
pub(super) struct GeoQuestion<'a> {
    /// The middle. There is none if there is no sorted set in which its member could be.
    pub(super) from: Option<GeoPoint>,
    has_from: bool,
    /// The area, in metres, and how many of them the unit has.
    pub(super) shape: Option<(GeoShape, f64)>,
    pub(super) with_distance: bool,
    pub(super) with_hash: bool,
    pub(super) with_coordinates: bool,
    /// Whether the nearest come first, or the farthest.
    pub(super) nearest_first: Option<bool>,
    pub(super) count: Option<usize>,
    /// Any will do.
    pub(super) any: bool,
    /// Where the result goes.
    pub(super) target: Option<&'a [u8]>,
    /// Whether scores are distances there.
    pub(super) stores_distances: bool,
}

fn size(word: &[u8], wrong: &'static str) -> Result<f64, CommandError> {
    float::parse(word).ok_or(CommandError::fixed(wrong))
}

fn circle(radius: &[u8], word: &[u8], release: Release) -> Result<(GeoShape, f64), CommandError> {
    let radius = size(radius, "ERR need numeric radius")?;
    if radius < 0.0 {
        return Err(CommandError::fixed("ERR radius cannot be negative"));
    }
    let metres = unit(word, release)?;
    Ok((GeoShape::Circle(radius * metres), metres))
}

fn rectangle(words: &[Vec<u8>], release: Release) -> Result<(GeoShape, f64), CommandError> {
    let width = size(&words[0], "ERR need numeric width")?;
    let height = size(&words[1], "ERR need numeric height")?;
    if width < 0.0 || height < 0.0 {
        return Err(CommandError::fixed("ERR height or width cannot be negative"));
    }
    let metres = unit(&words[2], release)?;
    Ok((GeoShape::Box(width * metres, height * metres), metres))
}

/// The place of a member; none without a sorted set.
fn member(
    call: &mut CommandCall<'_, '_>,
    source: usize,
    member: usize,
) -> Result<Option<GeoPoint>, CommandError> {
    let (key, member, release) = (call.key(source), call.word(member), call.release());
    let Some(set) = read(call, key)? else { return Ok(None) };
    place_of(Some(set), member).map(Some).ok_or_else(|| match release {
        Release::Valkey(9.., ..) => CommandError::err(format_args!(
            "member {} does not exist",
            String::from_utf8_lossy(member)
        )),
        _ => CommandError::fixed("ERR could not decode requested zset member"),
    })
}

impl<'a> GeoQuestion<'a> {
    /// Reads all words of a command whose sorted set is at `source`.
    pub(super) fn parse(
        call: &mut CommandCall<'a, '_>,
        form: GeoForm,
        source: usize,
    ) -> Result<GeoQuestion<'a>, CommandError> {
        let (mut question, release) = (GeoQuestion::default(), call.release());
        read(call, call.key(source))?;
        let mut at = source + 1;
        match form {
            GeoForm::Radius => {
                question.from = Some(point(call.word(2), call.word(3))?);
                question.shape = Some(circle(call.word(4), call.word(5), release)?);
                at = 6;
            }
            GeoForm::RadiusByMember => {
                question.from = member(call, 1, 2)?;
                question.shape = Some(circle(call.word(3), call.word(4), release)?);
                at = 5;
            }
            GeoForm::Search => {}
            GeoForm::SearchStore => question.target = Some(call.word(1)),
        }
        while at < call.args.len() {
            at += 1 + question.option(call, form, source, at)?;
        }
        question.check(call, form)?;
        Ok(question)
    }

    /// Reads the option at a place; returns how many words belong to it.
    fn option(
        &mut self,
        call: &mut CommandCall<'a, '_>,
        form: GeoForm,
        source: usize,
        at: usize,
    ) -> Result<usize, CommandError> {
        let left = call.args.len() - at - 1;
        let searches = matches!(form, GeoForm::Search | GeoForm::SearchStore);
        // The names that end in `_ro` do not store.
        let stores = !searches && !call.spec.name.ends_with("_ro");
        let name = call.word(at).to_ascii_lowercase();
        match name.as_slice() {
            b"withdist" => self.with_distance = true,
            b"withhash" => self.with_hash = true,
            b"withcoord" => self.with_coordinates = true,
            b"any" => self.any = true,
            b"asc" => self.nearest_first = Some(true),
            b"desc" => self.nearest_first = Some(false),
            b"storedist" if form == GeoForm::SearchStore => self.stores_distances = true,
            b"count" if left >= 1 => {
                let count = usize::try_from(call.integer(at + 1)?).ok().filter(|count| *count > 0);
                self.count = Some(count.ok_or(CommandError::fixed("ERR COUNT must be > 0"))?);
                return Ok(1);
            }
            b"store" | b"storedist" if stores && left >= 1 => {
                self.target = Some(call.word(at + 1));
                self.stores_distances = name == b"storedist";
                return Ok(1);
            }
            b"frommember" if searches && left >= 1 && !self.has_from => {
                (self.from, self.has_from) = (member(call, source, at + 1)?, true);
                return Ok(1);
            }
            b"fromlonlat" if searches && left >= 2 && !self.has_from => {
                self.from = Some(point(call.word(at + 1), call.word(at + 2))?);
                self.has_from = true;
                return Ok(2);
            }
            b"byradius" if searches && left >= 2 && self.shape.is_none() => {
                self.shape = Some(circle(call.word(at + 1), call.word(at + 2), call.release())?);
                return Ok(2);
            }
            b"bybox" if searches && left >= 3 && self.shape.is_none() => {
                self.shape = Some(rectangle(&call.args[at + 1..at + 4], call.release())?);
                return Ok(3);
            }
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(0)
    }

    fn check(&self, call: &CommandCall<'_, '_>, form: GeoForm) -> Result<(), CommandError> {
        let (release, name) = (call.release(), String::from_utf8_lossy(call.word(0)));
        if self.target.is_some() && (self.with_distance || self.with_hash || self.with_coordinates)
        {
            let (what, option) = match form {
                _ if release.is_before_7() => ("STORE option in GEORADIUS", "WITHCOORDS options"),
                GeoForm::SearchStore => ("GEOSEARCHSTORE", "WITHCOORD options"),
                _ => ("STORE option in GEORADIUS", "WITHCOORD options"),
            };
            return Err(CommandError::err(format_args!(
                "{what} is not compatible with WITHDIST, WITHHASH and {option}"
            )));
        }
        let searches = matches!(form, GeoForm::Search | GeoForm::SearchStore);
        if searches && !self.has_from {
            return Err(CommandError::err(format_args!(
                "exactly one of FROMMEMBER or FROMLONLAT can be specified for {name}"
            )));
        }
        if self.shape.is_none() {
            let shapes = match release {
                Release::Valkey(9.., ..) => "BYRADIUS, BYBOX and BYPOLYGON",
                _ => "BYRADIUS and BYBOX",
            };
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

//! Execution of GEOSEARCH and GEORADIUS.

use std::ops::Range;
use std::sync::Arc;

use crate::commands::Db;
use crate::commands::error::CommandResult;
use crate::commands::geo::query::{GeoForm, GeoQuery};
use crate::commands::geo::{coordinates, searched};
use crate::commands::sorted_set::store;
use crate::keys::geohash::GeoPoint;
use crate::keys::keyspace::Key;
use crate::keys::sorted_set::{RangeBound, ScoredMember, SortedSet};
use crate::resp3::Reply;
use crate::rules::version::Release;

/// A member within the search area.
struct GeoMatch {
    distance: f64,
    score: f64,
    member: Arc<[u8]>,
}

/// Returns up to `limit` members within the area, in geohash cell order. `areas` are the score
/// ranges to search, and `distance` returns `None` for a point outside the area.
fn find(
    set: &SortedSet,
    areas: Vec<Range<f64>>,
    distance: &dyn Fn(GeoPoint) -> Option<f64>,
    limit: usize,
) -> Vec<GeoMatch> {
    let members = areas.into_iter().flat_map(|scores| {
        let ends = [RangeBound::With(scores.start), RangeBound::Without(scores.end)];
        set.range(set.with_scores(ends))
    });
    let near = members.filter_map(|it| {
        let distance = distance(GeoPoint::of_score(it.score))?;
        Some(GeoMatch { distance, score: it.score, member: Arc::clone(&it.member) })
    });
    near.take(limit).collect()
}

/// Returns the maximum number of matches to collect. The search only stops early with ANY.
fn limit(query: &GeoQuery<'_>) -> usize {
    query.count.filter(|_| query.any).unwrap_or(usize::MAX)
}

fn format_match(hit: GeoMatch, query: &GeoQuery<'_>, metres: f64, release: Release) -> Reply {
    let member = Reply::bulk(&hit.member);
    let mut all = vec![member];
    if query.with_distance {
        all.push(Reply::bulk(format!("{:.4}", hit.distance / metres)));
    }
    if query.with_hash {
        all.push(Reply::Int(hit.score as i64));
    }
    if query.with_coordinates {
        all.push(coordinates(GeoPoint::of_score(hit.score), release));
    }
    match all.len() {
        1 => all.remove(0),
        _ => Reply::Array(all),
    }
}

/// Implements GEORADIUS, GEORADIUSBYMEMBER, their `_RO` variants, GEOSEARCH and GEOSEARCHSTORE.
pub fn search(db: &mut Db<'_>, form: GeoForm) -> CommandResult {
    let source = if form == GeoForm::SearchStore { 2 } else { 1 };
    let query = GeoQuery::parse(db, form, source)?;
    let (key, release) = (db.key(source), db.release);
    let set = searched(db, key);
    let (mut found, mut metres) = (Vec::new(), 1.0);
    if let (Some(set), Some(from), Some((shape, unit))) = (set, query.from, query.shape) {
        let distance = |point| from.distance_within(shape, point);
        found = find(set, from.scores_around(shape), &distance, limit(&query));
        metres = unit;
    } else if let (Some(set), Some(polygon)) = (set, &query.polygon) {
        let centre = polygon.centre();
        let distance = |point| polygon.contains(point).then(|| centre.distance(point));
        found = find(set, polygon.scores(), &distance, limit(&query));
    }
    // COUNT without ANY implies ASC, so that the nearest members are returned.
    let order = query.nearest_first.or((query.count.is_some() && !query.any).then_some(true));
    if let Some(nearest_first) = order {
        found.sort_by(|one, other| {
            let order = one.distance.total_cmp(&other.distance);
            if nearest_first { order } else { order.reverse() }
        });
    }
    found.truncate(query.count.unwrap_or(usize::MAX));
    let Some(target) = query.target else {
        let shown = found.into_iter().map(|hit| format_match(hit, &query, metres, release));
        return Ok(Reply::Array(shown.collect()));
    };
    let members = found.into_iter().map(|place| ScoredMember {
        score: if query.stores_distances { place.distance / metres } else { place.score },
        member: place.member,
    });
    let set = members.collect();
    store(db, Key::from(target), set)
}

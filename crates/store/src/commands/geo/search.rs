//! Execution of GEOSEARCH and GEORADIUS.

use std::ops::Range;
use std::sync::Arc;

use crate::commands::Db;
use crate::commands::error::CommandResult;
use crate::commands::geo::query::{GeoCommand, GeoQuery};
use crate::commands::geo::{coordinates_reply, visible_set};
use crate::commands::sorted_set::store;
use crate::keys::geohash::GeoPoint;
use crate::keys::keyspace::Key;
use crate::keys::sorted_set::{RangeBound, ScoredMember, SortedSet};
use sim_core::Release;
use sim_core::resp3::Reply;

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
        let ends = [RangeBound::Inclusive(scores.start), RangeBound::Exclusive(scores.end)];
        set.range(set.ranks_in_score_range(ends))
    });
    let near = members.filter_map(|entry| {
        let distance = distance(GeoPoint::from_score(entry.score))?;
        Some(GeoMatch { distance, score: entry.score, member: Arc::clone(&entry.member) })
    });
    near.take(limit).collect()
}

/// Returns the members within the query's area, in geohash cell order.
fn find_matches(set: &SortedSet, query: &GeoQuery<'_>) -> Vec<GeoMatch> {
    // The search only stops early with ANY.
    let limit = match query.count {
        Some(count) if query.any => count,
        _ => usize::MAX,
    };

    if let Some(centre) = query.centre
        && let Some((shape, _)) = query.shape
    {
        let distance_if_inside = |point| centre.distance_within(shape, point);
        find(set, centre.score_ranges_for_shape(shape), &distance_if_inside, limit)
    } else if let Some(polygon) = &query.polygon {
        let centre = polygon.centre();
        let distance_if_inside = |point| polygon.contains(point).then(|| centre.distance(point));
        find(set, polygon.score_ranges(), &distance_if_inside, limit)
    } else {
        Vec::new()
    }
}

fn format_match(hit: GeoMatch, query: &GeoQuery<'_>, unit_metres: f64, release: Release) -> Reply {
    let mut parts = vec![Reply::bulk(&hit.member)];
    if query.with_distance {
        parts.push(Reply::bulk(format!("{:.4}", hit.distance / unit_metres)));
    }
    if query.with_hash {
        parts.push(Reply::Int(hit.score as i64));
    }
    if query.with_coordinates {
        parts.push(coordinates_reply(GeoPoint::from_score(hit.score), release));
    }

    // A member without details is not wrapped in an array.
    if parts.len() == 1 { parts.remove(0) } else { Reply::Array(parts) }
}

/// Implements GEORADIUS, GEORADIUSBYMEMBER, their `_RO` variants, GEOSEARCH and GEOSEARCHSTORE.
pub fn search(db: &mut Db<'_>, command: GeoCommand) -> CommandResult {
    let source_index = if command == GeoCommand::SearchStore { 2 } else { 1 };
    let query = GeoQuery::parse(db, command, source_index)?;
    let mut matches = match visible_set(db, db.key(source_index)) {
        Some(set) => find_matches(set, &query),
        None => Vec::new(),
    };

    // COUNT without ANY implies ASC, so that the nearest members are returned.
    let implies_ascending = query.count.is_some() && !query.any;
    if query.nearest_first == Some(false) {
        matches.sort_by(|a, b| b.distance.total_cmp(&a.distance));
    } else if query.nearest_first == Some(true) || implies_ascending {
        matches.sort_by(|a, b| a.distance.total_cmp(&b.distance));
    }
    if let Some(count) = query.count {
        matches.truncate(count);
    }

    // Distances use the unit of the shape. A polygon has none, so it uses metres.
    let unit_metres = query.shape.map_or(1.0, |(_, unit_metres)| unit_metres);
    if let Some(target) = query.target {
        let members = matches.into_iter().map(|hit| ScoredMember {
            score: if query.stores_distances { hit.distance / unit_metres } else { hit.score },
            member: hit.member,
        });
        return store(db, Key::from(target), members.collect());
    }

    let replies = matches.into_iter().map(|hit| format_match(hit, &query, unit_metres, db.release));
    Ok(Reply::Array(replies.collect()))
}

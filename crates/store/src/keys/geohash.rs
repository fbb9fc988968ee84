//! Geohash encoding, which interleaves longitude and latitude bits into a sorted set score.

use std::ops::Range;

/// The number of bits per coordinate in a score.
const BITS_PER_COORDINATE: u32 = 26;
/// The maximum latitude, as in the Web Mercator projection.
const LATITUDE_MAX: f64 = 85.051_128_78;
const LONGITUDE_MAX: f64 = 180.0;
/// The Earth's radius in metres.
const EARTH_RADIUS: f64 = 6_372_797.560_856;
/// Half the Earth's circumference in the Mercator projection, in metres.
const MERCATOR_MAX: f64 = 20_037_726.37;

/// A position in degrees.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct GeoPoint {
    pub(crate) longitude: f64,
    pub(crate) latitude: f64,
}

/// A search area centred on a point.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum GeoShape {
    /// A circle with the given radius in metres.
    Circle(f64),
    /// A box with the given width and height in metres.
    Box(f64, f64),
}

impl GeoPoint {
    /// Returns true if the coordinates are within the supported range.
    #[must_use]
    pub(crate) fn is_valid(self) -> bool {
        self.longitude.abs() <= LONGITUDE_MAX && self.latitude.abs() <= LATITUDE_MAX
    }

    /// Encodes the point as a 52-bit geohash score.
    #[must_use]
    pub(crate) fn score(self) -> u64 {
        GeoCell::containing(self, LATITUDE_MAX, BITS_PER_COORDINATE).bits()
    }

    /// Decodes a score to the centre of its geohash cell.
    #[must_use]
    pub(crate) fn from_score(score: f64) -> GeoPoint {
        GeoCell::from_bits(score as u64).centre()
    }

    /// Returns the standard 11-character geohash string.
    #[must_use]
    pub(crate) fn to_geohash_string(self) -> String {
        const BASE32_ALPHABET: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let bits = GeoCell::containing(self, 90.0, BITS_PER_COORDINATE).bits();
        let letters = (1..=10).map(|number| bits >> (2 * BITS_PER_COORDINATE - 5 * number) & 0x1f);
        // The 52-bit hash only covers ten full characters, so the eleventh is always zero.
        letters.chain([0]).map(|letter| char::from(BASE32_ALPHABET[letter as usize])).collect()
    }

    /// Returns the haversine distance to `other` in metres.
    #[must_use]
    pub(crate) fn distance(self, other: GeoPoint) -> f64 {
        let latitude = self.latitude.to_radians();
        let other_latitude = other.latitude.to_radians();
        let u = ((other_latitude - latitude) / 2.0).sin();
        let v = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        let a = u * u + latitude.cos() * other_latitude.cos() * v * v;
        2.0 * EARTH_RADIUS * a.sqrt().asin()
    }

    /// Returns the distance to `other`, or `None` if it is outside `shape`. The shape is centred on
    /// this point.
    #[must_use]
    pub(crate) fn distance_within(self, shape: GeoShape, other: GeoPoint) -> Option<f64> {
        let distance = self.distance(other);
        let is_within = match shape {
            GeoShape::Circle(radius) => distance <= radius,
            GeoShape::Box(width, height) => {
                let same_latitude = GeoPoint { latitude: other.latitude, ..self };
                let same_longitude = GeoPoint { longitude: other.longitude, ..self };
                same_longitude.distance(other) <= height / 2.0
                    && same_latitude.distance(other) <= width / 2.0
            }
        };
        is_within.then_some(distance)
    }

    /// Returns the score ranges that cover `shape` around this point, in the order Redis searches
    /// them.
    #[must_use]
    pub(crate) fn score_ranges_for_shape(self, shape: GeoShape) -> Vec<Range<f64>> {
        let (half_width, half_height, radius) = match shape {
            GeoShape::Circle(radius) => (radius, radius, radius),
            GeoShape::Box(width, height) => {
                (width / 2.0, height / 2.0, (width / 2.0).hypot(height / 2.0))
            }
        };
        self.score_ranges_for_box(self.bounding_box(half_width, half_height), radius)
    }

    /// Returns the score ranges that cover a bounding box, whose corners are at most `radius`
    /// metres from this point.
    pub(super) fn score_ranges_for_box(
        self,
        bounds: (GeoPoint, GeoPoint),
        radius: f64,
    ) -> Vec<Range<f64>> {
        // The precision is an estimate. Use larger cells if nine of them do not cover the box.
        let mut cell =
            GeoCell::containing(self, LATITUDE_MAX, estimate_steps(radius, self.latitude));
        if cell.steps > 1 && !cell.neighbours_cover(bounds) {
            cell = GeoCell::containing(self, LATITUDE_MAX, cell.steps - 1);
        }

        // A neighbour is needed on each side where the box reaches the edge of the cell.
        let (cell_min, cell_max) = cell.corners();
        let (box_min, box_max) = bounds;
        let is_coarse = cell.steps < 2;
        let needs_west = is_coarse || cell_min.longitude >= box_min.longitude;
        let needs_east = is_coarse || cell_max.longitude <= box_max.longitude;
        let needs_south = is_coarse || cell_min.latitude >= box_min.latitude;
        let needs_north = is_coarse || cell_max.latitude <= box_max.latitude;

        let mut cells = Vec::new();
        for (is_needed, column_offset, row_offset) in [
            (true, 0, 0),
            (needs_north, 0, 1),
            (needs_south, 0, -1),
            (needs_east, 1, 0),
            (needs_west, -1, 0),
            (needs_north && needs_east, 1, 1),
            (needs_north && needs_west, -1, 1),
            (needs_south && needs_east, 1, -1),
            (needs_south && needs_west, -1, -1),
        ] {
            if is_needed {
                cells.push(cell.neighbour(column_offset, row_offset));
            }
        }

        // At low precision, opposite neighbours wrap around to the same cell.
        cells.dedup();
        cells.into_iter().map(GeoCell::score_range).collect()
    }

    /// Returns the south-west and north-east corners of the bounding box.
    fn bounding_box(self, half_width: f64, half_height: f64) -> (GeoPoint, GeoPoint) {
        let latitude_delta = (half_height / EARTH_RADIUS).to_degrees();
        let south = self.latitude - latitude_delta;
        let north = self.latitude + latitude_delta;

        // Use the edge that is closer to the pole, because the same width spans more degrees of
        // longitude there.
        let edge = if self.latitude < 0.0 { south } else { north };
        let longitude_delta = (half_width / EARTH_RADIUS / edge.to_radians().cos()).to_degrees();

        let south_west = GeoPoint { longitude: self.longitude - longitude_delta, latitude: south };
        let north_east = GeoPoint { longitude: self.longitude + longitude_delta, latitude: north };
        (south_west, north_east)
    }
}

/// Estimates the precision, in bits per coordinate, at which a cell and its neighbours cover
/// `radius` metres (`geohashEstimateStepsByRadius`).
fn estimate_steps(mut radius: f64, latitude: f64) -> u32 {
    if radius == 0.0 {
        return BITS_PER_COORDINATE;
    }

    let mut steps = 1;
    while radius < MERCATOR_MAX {
        radius *= 2.0;
        steps += 1;
    }
    // Leave a margin, so that the cells cover the radius in most cases.
    steps -= 2;

    // Cells get narrower towards the poles.
    if latitude.abs() > 66.0 {
        steps -= 1;
    }
    if latitude.abs() > 80.0 {
        steps -= 1;
    }
    steps.clamp(1, BITS_PER_COORDINATE as i32) as u32
}

/// A cell in a grid of `2^steps` columns and rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct GeoCell {
    column: u32,
    row: u32,
    steps: u32,
}

impl GeoCell {
    fn containing(point: GeoPoint, latitude: f64, steps: u32) -> GeoCell {
        let cells = f64::from(1 << steps);
        GeoCell {
            column: ((point.longitude + LONGITUDE_MAX) / (2.0 * LONGITUDE_MAX) * cells) as u32,
            row: ((point.latitude + latitude) / (2.0 * latitude) * cells) as u32,
            steps,
        }
    }

    /// Interleaves the bits of the column and the row.
    fn bits(self) -> u64 {
        let mut bits = 0;
        for step in 0..=BITS_PER_COORDINATE {
            bits |= u64::from((self.row >> step) & 1) << (2 * step);
            bits |= u64::from((self.column >> step) & 1) << (2 * step + 1);
        }
        bits
    }

    fn from_bits(bits: u64) -> GeoCell {
        let mut cell = GeoCell { column: 0, row: 0, steps: BITS_PER_COORDINATE };
        for step in 0..=BITS_PER_COORDINATE {
            let pair = (bits >> (2 * step)) as u32;
            cell.row |= (pair & 1) << step;
            cell.column |= ((pair >> 1) & 1) << step;
        }
        cell
    }

    /// Returns the south-west and north-east corners.
    fn corners(self) -> (GeoPoint, GeoPoint) {
        let diagonal = GeoCell { column: self.column + 1, row: self.row + 1, ..self };
        (self.south_west(), diagonal.south_west())
    }

    fn south_west(self) -> GeoPoint {
        let cells = f64::from(1 << self.steps);
        GeoPoint {
            longitude: -LONGITUDE_MAX + f64::from(self.column) / cells * (2.0 * LONGITUDE_MAX),
            latitude: -LATITUDE_MAX + f64::from(self.row) / cells * (2.0 * LATITUDE_MAX),
        }
    }

    fn centre(self) -> GeoPoint {
        let (low, high) = self.corners();
        GeoPoint {
            longitude: ((low.longitude + high.longitude) / 2.0)
                .clamp(-LONGITUDE_MAX, LONGITUDE_MAX),
            latitude: ((low.latitude + high.latitude) / 2.0).clamp(-LATITUDE_MAX, LATITUDE_MAX),
        }
    }

    /// Returns the cell `columns` to the east and `rows` to the north, wrapping around at the
    /// edges.
    fn neighbour(self, columns: i32, rows: i32) -> GeoCell {
        let last = (1 << self.steps) - 1;
        GeoCell {
            column: self.column.wrapping_add_signed(columns) & last,
            row: self.row.wrapping_add_signed(rows) & last,
            ..self
        }
    }

    /// Returns true if the neighbouring cells cover the bounding box.
    fn neighbours_cover(self, (south_west, north_east): (GeoPoint, GeoPoint)) -> bool {
        let (west, _) = self.neighbour(-1, 0).corners();
        let (south, _) = self.neighbour(0, -1).corners();
        let (_, east) = self.neighbour(1, 0).corners();
        let (_, north) = self.neighbour(0, 1).corners();
        west.longitude <= south_west.longitude
            && south.latitude <= south_west.latitude
            && east.longitude >= north_east.longitude
            && north.latitude >= north_east.latitude
    }

    /// Returns the range of scores within this cell.
    fn score_range(self) -> Range<f64> {
        let unit = 2 * (BITS_PER_COORDINATE - self.steps);
        (self.bits() << unit) as f64..((self.bits() + 1) << unit) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn score_ranges_cover_the_shape(
            longitude in -170.0..170.0_f64, latitude in -60.0..60.0_f64,
            east in -2.0..2.0_f64, north in -2.0..2.0_f64, size in 0.1..300_000.0_f64,
        ) {
            let here = GeoPoint { longitude, latitude };
            let target = GeoPoint { longitude: longitude + east, latitude: latitude + north };
            let target = GeoPoint::from_score(target.score() as f64);
            for shape in [GeoShape::Circle(size), GeoShape::Box(size, size / 2.0)] {
                if here.distance_within(shape, target).is_some() {
                    let score = target.score() as f64;
                    prop_assert!(here.score_ranges_for_shape(shape).iter().any(|range| range.contains(&score)));
                }
            }
        }
    }

    #[test]
    fn score_round_trips() {
        let palermo = GeoPoint { longitude: 13.361_389, latitude: 38.115_556 };
        assert_eq!(palermo.score(), 3_479_099_956_230_698);
        assert_eq!(palermo.to_geohash_string(), "sqc8b49rny0");
        assert!(GeoPoint::from_score(3_479_099_956_230_698.0).distance(palermo) < 1.0);
    }
}

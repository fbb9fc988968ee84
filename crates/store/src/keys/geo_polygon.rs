//! The search area of Valkey's BYPOLYGON. Edges are straight lines in longitude and latitude.

use std::ops::Range;

use crate::keys::geohash::GeoPoint;

/// The vertices of a polygon.
#[derive(Debug)]
pub(crate) struct GeoPolygon(pub(crate) Vec<GeoPoint>);

impl GeoPolygon {
    /// Returns the mean direction of the vertices, from which distances are measured.
    pub(crate) fn centre(&self) -> GeoPoint {
        // Sum the vertices as unit vectors in Cartesian coordinates.
        let mut x = 0.0_f64;
        let mut y = 0.0_f64;
        let mut z = 0.0_f64;
        for vertex in &self.0 {
            let longitude = vertex.longitude.to_radians();
            let latitude = vertex.latitude.to_radians();
            x += latitude.cos() * longitude.cos();
            y += latitude.cos() * longitude.sin();
            z += latitude.sin();
        }

        let radians_per_degree = 1.0_f64.to_radians();
        let distance_from_axis = (x * x + y * y).sqrt();
        GeoPoint {
            longitude: y.atan2(x) / radians_per_degree,
            latitude: z.atan2(distance_from_axis) / radians_per_degree,
        }
    }

    /// Returns true if a ray from `point` to the east crosses an odd number of edges.
    pub(crate) fn contains(&self, point: GeoPoint) -> bool {
        let previous_vertices = self.0.last().into_iter().chain(&self.0);
        let mut is_inside = false;
        for (from, to) in self.0.iter().zip(previous_vertices) {
            let spans_latitude = (from.latitude > point.latitude) != (to.latitude > point.latitude);
            if !spans_latitude {
                continue;
            }

            let width = to.longitude - from.longitude;
            let height = to.latitude - from.latitude;
            let crossing = width * (point.latitude - from.latitude) / height + from.longitude;
            if point.longitude < crossing {
                is_inside = !is_inside;
            }
        }
        is_inside
    }

    /// Returns the score ranges that cover the polygon, in the order in which they are searched.
    pub(crate) fn score_ranges(&self) -> Vec<Range<f64>> {
        let south_west = self.bounding_corner(f64::min);
        let north_east = self.bounding_corner(f64::max);
        let north_west = GeoPoint { latitude: north_east.latitude, ..south_west };
        let south_east = GeoPoint { latitude: south_west.latitude, ..north_east };

        let centre = self.centre();
        let mut radius = 0.0_f64;
        for corner in [south_west, north_east, north_west, south_east] {
            radius = radius.max(centre.distance(corner));
        }
        centre.score_ranges_for_box((south_west, north_east), radius)
    }

    /// Returns the corner of the bounding box that has the `extreme` of both coordinates.
    fn bounding_corner(&self, extreme: fn(f64, f64) -> f64) -> GeoPoint {
        let longitudes = self.0.iter().map(|vertex| vertex.longitude);
        let latitudes = self.0.iter().map(|vertex| vertex.latitude);
        GeoPoint {
            longitude: longitudes.reduce(extreme).unwrap_or_default(),
            latitude: latitudes.reduce(extreme).unwrap_or_default(),
        }
    }
}

//! The search area of Valkey's BYPOLYGON. Edges are straight lines in longitude and latitude.

use std::ops::Range;

use crate::keys::geohash::GeoPoint;

/// The vertices of a polygon.
#[derive(Debug)]
pub(crate) struct GeoPolygon(pub(crate) Vec<GeoPoint>);

impl GeoPolygon {
    /// Returns the mean direction of the vertices, from which distances are measured.
    pub(crate) fn centre(&self) -> GeoPoint {
        let (mut x, mut y, mut z) = (0.0, 0.0, 0.0_f64);
        for vertex in &self.0 {
            let (longitude, latitude) =
                (vertex.longitude.to_radians(), vertex.latitude.to_radians());
            x += latitude.cos() * longitude.cos();
            y += latitude.cos() * longitude.sin();
            z += latitude.sin();
        }
        let degrees = |radians: f64| radians / 1.0_f64.to_radians();
        GeoPoint {
            longitude: degrees(y.atan2(x)),
            latitude: degrees(z.atan2((x * x + y * y).sqrt())),
        }
    }

    /// Returns true if a ray from `point` to the east crosses an odd number of edges.
    pub(crate) fn contains(&self, point: GeoPoint) -> bool {
        let previous = self.0.last().into_iter().chain(&self.0);
        let crossed = self.0.iter().zip(previous).filter(|(from, to)| {
            let (width, height) = (to.longitude - from.longitude, to.latitude - from.latitude);
            (from.latitude > point.latitude) != (to.latitude > point.latitude)
                && point.longitude
                    < width * (point.latitude - from.latitude) / height + from.longitude
        });
        crossed.count() % 2 == 1
    }

    /// Returns the score ranges that cover the polygon, in the order in which they are searched.
    pub(crate) fn scores(&self) -> Vec<Range<f64>> {
        let corner = |pick: fn(f64, f64) -> f64| GeoPoint {
            longitude: self.0.iter().map(|it| it.longitude).reduce(pick).unwrap_or_default(),
            latitude: self.0.iter().map(|it| it.latitude).reduce(pick).unwrap_or_default(),
        };
        let (centre, low, high) = (self.centre(), corner(f64::min), corner(f64::max));
        let others = [
            GeoPoint { latitude: high.latitude, ..low },
            GeoPoint { latitude: low.latitude, ..high },
        ];
        let distances = [low, high].into_iter().chain(others).map(|it| centre.distance(it));
        centre.scores_within((low, high), distances.fold(0.0, f64::max))
    }
}

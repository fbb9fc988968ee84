//! Examines input without a complete listing, such as CLUSTER INFO alone or a truncated paste.

use crate::diagnosis::concerns::count_distinct;
use crate::diagnosis::symptoms::{self, Symptom, SymptomEvidence};
use crate::diagnosis::{Diagnosis, changes, cluster_info, shared_addresses};
use sim_scenario::capture::Capture;
use sim_scenario::listing::{Evidence, EvidenceKind, ListingError, ListingErrorKind, NodeListing};

/// The symptoms in input from which no cluster can be modelled. It never justifies an all-clear.
#[derive(Debug)]
pub struct Excerpt {
    pub(crate) symptoms: SymptomEvidence,
    /// The lines that are neither routine nor evidence of a symptom, with their counts.
    pub(crate) other_lines: Vec<(String, usize)>,
    /// The first error in a listing and its line number, if the input has a listing at all.
    pub(crate) parse_error: Option<(ListingErrorKind, usize)>,
}

impl Excerpt {
    /// Looks for symptoms in a capture whose listings were rejected with `error`. Returns `None` if
    /// there are none.
    #[must_use]
    pub fn read(capture: &Capture, error: &ListingError) -> Option<Excerpt> {
        let (listings, evidences) = capture.fragments();
        let has_only_proposed_layouts = listings.iter().all(|listing| listing.is_planned);
        let has_address_conflict = error.problem == ListingErrorKind::SameAddress;
        let mut excerpt = Excerpt::of(listings, &evidences, has_address_conflict)?;

        // The parse error is only worth reporting if there is a listing to correct, and if no
        // symptom already accounts for it.
        let has_no_listing = has_only_proposed_layouts
            && matches!(
                error.problem,
                ListingErrorKind::OtherCommand(_)
                    | ListingErrorKind::NoNodes
                    | ListingErrorKind::ErrorReply(..)
            );
        if has_no_listing
            || excerpt.symptoms.contains_key(&Symptom::SharedId)
            || excerpt.symptoms.contains_key(&Symptom::SharedAddress)
        {
            return Some(excerpt);
        }

        excerpt.parse_error = Some((error.problem.clone(), capture.line_of(error)));
        Some(excerpt)
    }

    /// Examines the capture of `diagnosis` if the merge describes a cluster that never existed: one
    /// node's listings differ, or masters that share an address were treated as replaced.
    #[must_use]
    pub fn from_inconsistent_merge(capture: &Capture, diagnosis: &Diagnosis) -> Option<Excerpt> {
        let has_address_conflict = shared_addresses::explains_lost_addresses(
            &diagnosis.views,
            &diagnosis.merged.without_address,
        );
        if !has_address_conflict && changes::describe_changes(&diagnosis.views).is_empty() {
            return None;
        }
        let (listings, evidences) = capture.fragments();
        Excerpt::of(listings, &evidences, has_address_conflict)
    }

    /// Collects the symptoms in partial listings and in the `evidences` around them, and keeps the
    /// unexplained lines for quoting. Returns `None` if there is no symptom.
    ///
    /// Shared addresses only count with `has_address_conflict`, because the merge resolves harmless
    /// ones, such as a node's outdated entry for itself.
    fn of(
        listings: Vec<NodeListing>,
        evidences: &[Evidence],
        has_address_conflict: bool,
    ) -> Option<Excerpt> {
        let changes = changes::describe_changes(&listings);

        // Only the last listing from each node shows its current state.
        let mut latest = Vec::new();
        for listing in listings {
            latest.retain(|earlier| !changes::is_repeat(earlier, &listing));
            latest.push(listing);
        }

        let mut symptoms = symptoms::find(&latest, evidences);
        if !changes.is_empty() {
            symptoms.insert(Symptom::ViewChanged, changes);
        }
        if has_address_conflict {
            let shared = shared_addresses::describe_shared_addresses(&latest);
            if !shared.is_empty() {
                symptoms.insert(Symptom::SharedAddress, shared);
            }
        }
        if symptoms.is_empty() {
            return None;
        }

        let mut other_lines = Vec::new();
        for (evidence, count) in count_distinct(evidences) {
            let is_cluster_info_field = cluster_info::field_position(&evidence.kind).is_some();
            let is_interpreted = is_cluster_info_field
                || matches!(evidence.kind, EvidenceKind::Redirected(..))
                || symptoms::evidence_symptom(evidence, evidences).is_some();
            if is_interpreted {
                continue;
            }
            // On its own, a failed connection is only the reason why there is no listing.
            if matches!(evidence.kind, EvidenceKind::ConnectionFailed(..)) {
                let quotes = std::iter::repeat_n(evidence.quote.clone(), count);
                symptoms.entry(Symptom::ConnectionFailed).or_default().extend(quotes);
            } else {
                other_lines.push((evidence.quote.clone(), count));
            }
        }
        Some(Excerpt { symptoms, other_lines, parse_error: None })
    }
}

/// A whole cluster or, failing that, the symptoms in a capture.
#[derive(Debug)]
pub enum Diagnosed {
    Complete(Box<Diagnosis>),
    Partial(Excerpt),
}

impl Diagnosed {
    /// Examines a capture as far as its listings allow.
    ///
    /// # Errors
    /// Fails if there is neither a cluster nor a symptom.
    pub fn read(capture: &Capture) -> Result<Diagnosed, Vec<ListingError>> {
        match Diagnosis::read(capture) {
            Ok(diagnosis) => match Excerpt::from_inconsistent_merge(capture, &diagnosis) {
                Some(excerpt) => Ok(Diagnosed::Partial(excerpt)),
                None => Ok(Diagnosed::Complete(Box::new(diagnosis))),
            },
            Err(errors) => {
                let excerpt = errors.first().and_then(|error| Excerpt::read(capture, error));
                excerpt.map(Diagnosed::Partial).ok_or(errors)
            }
        }
    }
}

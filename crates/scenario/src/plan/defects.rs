//! Parses the lists of injected defects in `[cluster]`, `[[node]]` and fuzzing profiles.

use crate::diagnostic::Diagnostic;
use crate::located::Located;
use crate::plan::ValueReader;
use crate::source::Source;
use crate::suggest;
use sim_core::{Defect, Defects};

pub(super) fn read(
    given: Option<&Located<Vec<Located<String>>>>,
    reader: &mut ValueReader<'_>,
) -> Defects {
    let names = given.map_or(&[][..], |names| names.value.as_slice());
    look_up_all(names, reader.source, &mut reader.errors).into_iter().collect()
}

/// Looks up defects by name, preserving their order. Reports unknown and duplicate names.
pub fn look_up_all(
    names: &[Located<String>],
    source: &Source,
    errors: &mut Vec<Diagnostic>,
) -> Vec<Defect> {
    let mut defects = Vec::new();
    for (index, name) in names.iter().enumerate() {
        if let Some(first) = names[..index].iter().find(|other| other.value == name.value) {
            let message = format!("duplicate defect `{}`", name.value);
            let error = Diagnostic::new(message, name.span.clone(), "listed again here");
            errors.push(error.with_secondary(first.span.clone(), "first listed here"));
            continue;
        }

        match Defect::named(&name.value) {
            Some(defect) => defects.push(defect),
            None => errors.push(unknown_defect(name, source)),
        }
    }
    defects
}

fn unknown_defect(name: &Located<String>, source: &Source) -> Diagnostic {
    let message = format!("unknown defect `{}`", name.value);
    let known = Defect::ALL.iter().map(|defect| defect.name());
    Diagnostic::new(message, source.inside_quotes(&name.span), "expected the name of a defect")
        .maybe_hint(suggest::hint(&name.value, known))
}

//! Reads the keys of `[cluster]` that describe Kubernetes pods.

use crate::diagnostic::Diagnostic;
use crate::file::{ClusterTable, PodsValue};
use crate::located::Located;
use crate::plan::nodes::Builder;
use crate::source::ByteSpan;
use crate::step::{PodOptions, parse_default_options};
use crate::words::{Cursor, Line};

impl Builder<'_, '_> {
    pub(super) fn read_pods(&mut self, cluster: &ClusterTable) {
        if let Some(names) = &cluster.unready_pods {
            self.roster.unready_pods.clone_from(&names.value);
        }

        match &cluster.pods {
            None => {}
            Some(Located { value: PodsValue::Exist(exist), .. }) => self.roster.has_pods = *exist,
            Some(Located { value: PodsValue::Options(text), span }) => {
                self.roster.has_pods = true;
                match self.parse_pod_options(text, span) {
                    Ok(options) => self.roster.chart = Some(options),
                    Err(error) => self.reader.report(error),
                }
            }
        }
    }

    fn parse_pod_options(&self, text: &str, span: &ByteSpan) -> Result<PodOptions, Diagnostic> {
        let line = Line::new(text.to_owned(), span.clone(), self.reader.source);
        let words = line.words()?;
        parse_default_options(&mut Cursor::new(&line, &words, &self.roster))
    }
}

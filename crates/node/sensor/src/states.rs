//! What the tasks of the sensor tell each other.

use std::sync::Arc;

use tokio::sync::watch;
use trawl_analyzer::managed::{AlertState, AnalyzerReport};
use trawl_coverage::{Problem, accept, of_analyzer};
use trawl_search_engine::outbox::Outbox;
use trawl_tap::Archiver;

use crate::interface::InterfaceState;
use crate::pods::PodNames;

/// What the tasks have published last.
#[derive(Clone, Debug)]
pub(crate) struct States {
    pub interface: watch::Receiver<InterfaceState>,
    pub analyzers: Vec<watch::Receiver<AnalyzerReport>>,
    pub alerts: watch::Receiver<AlertState>,
    pub archiver: Archiver,
    pub pods: PodNames,
    /// The kinds of problems that the tap accepts.
    pub accepted: Vec<String>,
    /// Absent in a simulated sensor, which has no observations.
    pub outbox: Option<Arc<Outbox>>,
}

impl States {
    /// The present problems of the link and the analyzers.
    pub fn problems(&self) -> Vec<Problem> {
        let mut problems = self.interface.borrow().problems.clone();
        problems.extend(
            self.analyzers
                .iter()
                .filter_map(|report| of_analyzer(&report.borrow().status)),
        );
        accept(&mut problems, &self.accepted);
        problems
    }
}

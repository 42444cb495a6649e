//! Connects the hunter to the records, the mutes and the notifications of this machine.

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::watch;
use trawl_analyzer::managed::hunt::SecondSuricata;
use trawl_analyzer::managed::{AnalyzerReport, Context};
use trawl_analyzer::mutes::is_muted;
use trawl_config::pods::AnalyzerSpec;
use trawl_events::event::Event;
use trawl_events::{Observation, Origin};
use trawl_tap::Archiver;
use trawl_tap::hunt::{Delivered, Hunter, Waiting};

use crate::directory::STATE;
use crate::managed::site_files::TEST_RULES;
use crate::mutes::Mutes;
use crate::notifications::ReportFile;
use crate::records::RowQueue;

/// Where hunts come from, and where their hits go.
pub struct Hunting {
    pub waiting: Waiting,
    pub output: PathBuf,
    pub archiver: Archiver,
    pub mutes: Mutes,
    pub rows: RowQueue,
    pub report_file: ReportFile,
}

impl Hunting {
    /// The future runs until it is dropped.
    pub fn run(
        self,
        context: &Context,
        suricata: &AnalyzerSpec,
        analyzer: watch::Sender<AnalyzerReport>,
    ) -> impl Future<Output = ()> + use<> {
        let state_directory = self.output.join(STATE);
        let deliver = move |hits: &[Observation]| {
            for hit in hits {
                self.rows.add_hit(hit);
                if let Some(event) = Event::from_alert(hit) {
                    self.report_file.add_alert(&event, &self.output);
                }
            }
        };
        let hunter = Hunter {
            daemon: context.captured.clone(),
            tap: context.tap.clone(),
            origin: Origin::local(&context.spec.interface, &context.node),
            suricata: SecondSuricata::new(suricata, &context.volumes),
            archiver: self.archiver,
            analyzer,
            state_directory,
            test_rules: Some(TEST_RULES),
            is_muted: Arc::new(move |hit| is_muted(&self.mutes.in_force(Timestamp::now()), hit)),
            deliver: Box::new(deliver),
            delivered: Delivered::default(),
        };
        hunter.run(self.waiting)
    }
}

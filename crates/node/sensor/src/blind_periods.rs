//! Gives [`trawl_tap::blind_periods`] the state of this sensor, and its outbox.

#[cfg(test)]
mod tests;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use trawl_api::TargetStatus;
use trawl_config::pods::ObjectIdentity;
use trawl_search::answer::BlindPeriod;
use trawl_search_engine::outbox::Outbox;
pub use trawl_tap::blind_periods::FILE;
use trawl_tap::blind_periods::{self, Sample, Store};

use crate::states::States;

/// The checkpoint lies beside the state directory, under the tap's name. A tap that is restored or created again has another
/// UID, and so still finds when its sensor last ran. Takes over the checkpoint that 0.3.0 kept within that directory.
pub fn checkpoint_file(state: &Path, tap: &ObjectIdentity) -> PathBuf {
    let file = state.with_file_name(format!("{}.{}.{FILE}", tap.namespace, tap.name));
    let _ = fs::rename(state.join(FILE), &file);
    file
}

pub fn sampler(states: States) -> impl Fn() -> Sample {
    move || Sample {
        problems: states.problems(),
        analyzers: states
            .analyzers
            .iter()
            .map(|report| report.borrow().status.clone())
            .collect(),
    }
}

struct ToEngine(Arc<Outbox>);

impl Store for ToEngine {
    fn is_delivering(&self) -> bool {
        self.0.state().problem.is_none()
    }

    fn add_blind_periods(&self, periods: &[BlindPeriod], now: Timestamp) -> bool {
        !self.0.may_have_engine() || self.0.add_blind_periods(periods, now).is_ok()
    }
}

/// [`blind_periods::run`] with the outbox.
pub async fn run(
    file: PathBuf,
    outbox: Arc<Outbox>,
    sample: impl Fn() -> Sample,
    previous: oneshot::Receiver<Option<TargetStatus>>,
    stop: CancellationToken,
) {
    blind_periods::run(&file, &ToEngine(outbox), sample, previous, stop).await;
}

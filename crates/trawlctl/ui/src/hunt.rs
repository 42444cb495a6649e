//! The hunts that the pages have begun. Each goes on in the background, while its page reloads.

use std::collections::VecDeque;
use std::sync::atomic::AtomicU8;
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use trawl_client::Failure;
use trawl_client::hunt::{Summary, TypedScope};
use trawl_search::hunt::{IndicatorAnswer, RuleAnswer};

use crate::cut;

const MAX_RUNS: usize = 8;

/// Runs the text of some rules over the captures that the pages show.
pub type HuntInFile =
    Arc<dyn Fn(TypedScope, String) -> BoxFuture<'static, Result<RuleAnswer, Failure>> + Send + Sync>;

/// What the user has entered.
#[derive(Clone, Default)]
pub struct HuntForm {
    pub has_rules: bool,
    pub pasted: String,
    pub scope: TypedScope,
}

pub enum Answer {
    Indicators(Box<IndicatorAnswer>),
    Rules(RuleAnswer),
}

pub type Outcome = Result<(Answer, Summary), Failure>;

#[derive(Default)]
pub struct Runs(Mutex<VecDeque<Arc<Run>>>);

pub struct Run {
    pub id: u32,
    pub form: HuntForm,
    pub percent: Arc<AtomicU8>,
    pub outcome: OnceLock<Outcome>,
    task: AbortHandle,
}

impl Run {
    pub fn cancel(&self) {
        let cancelled = Failure::new("the hunt was cancelled")
            .hint("the hits that rules had found on a sensor stay among the alerts");
        self.outcome.get_or_init(|| Err(cancelled));
        self.task.abort();
    }
}

impl Runs {
    pub fn get(&self, id: u32) -> Option<Arc<Run>> {
        self.0.lock().iter().find(|run| run.id == id).cloned()
    }

    /// The IDs of those that have not ended.
    pub fn running(&self) -> Vec<u32> {
        self.0
            .lock()
            .iter()
            .filter(|run| run.outcome.get().is_none())
            .map(|run| run.id)
            .collect()
    }

    /// Returns the ID of the run. `work` sets `percent`.
    pub fn start(
        &self,
        form: HuntForm,
        percent: Arc<AtomicU8>,
        work: BoxFuture<'static, Outcome>,
    ) -> Result<u32, Failure> {
        let mut all = self.0.lock();
        if all.len() == MAX_RUNS {
            let ended = all.iter().position(|run| run.outcome.get().is_some());
            let busy = || {
                Failure::new(format!("{MAX_RUNS} hunts are still running"))
                    .hint("cancel one, or try again later")
            };
            all.remove(ended.ok_or_else(busy)?);
        }
        let work = tokio::spawn(work);
        let run = Arc::new(Run {
            id: cut::new_nonce(),
            form,
            percent,
            outcome: OnceLock::new(),
            task: work.abort_handle(),
        });
        all.push_back(run.clone());
        let id = run.id;
        tokio::spawn(async move {
            let outcome = work
                .await
                .unwrap_or_else(|_| Err(Failure::new("the hunt has stopped unexpectedly")));
            run.outcome.get_or_init(|| outcome);
        });
        Ok(id)
    }
}

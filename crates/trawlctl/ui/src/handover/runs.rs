//! The handovers that the pages have begun. Each goes on in the background, while its page reloads.

use std::collections::VecDeque;
use std::fs::File;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use trawl_client::progress::Progress;
use trawl_client::{Failure, handover};
use trawl_view::Caveats;

use super::gather::Handover;
use super::request::{HandoverForm, Request};
use crate::cluster::LiveCluster;
use crate::cut;

/// Each one keeps its archive in a temporary file.
const MAX_RUNS: usize = 4;

#[derive(Default)]
pub struct Runs(Mutex<VecDeque<Arc<Run>>>);

pub struct Run {
    pub id: u32,
    pub form: HandoverForm,
    pub steps: Mutex<Vec<String>>,
    pub download: Progress,
    pub outcome: OnceLock<Result<Archive, Failure>>,
}

pub struct Archive {
    pub name: String,
    pub file: Arc<File>,
    pub caveats: Caveats,
}

impl Runs {
    pub fn get(&self, id: u32) -> Option<Arc<Run>> {
        self.0.lock().iter().find(|run| run.id == id).cloned()
    }

    /// Returns the ID of the run. The same form leads to the same run, unless that has failed.
    pub fn start(&self, cluster: Arc<LiveCluster>, form: &HandoverForm) -> Result<u32, Failure> {
        let (request, mut all) = (form.request()?, self.0.lock());
        let is_same = |run: &&Arc<Run>| run.form == *form && !matches!(run.outcome.get(), Some(Err(_)));
        if let Some(run) = all.iter().find(is_same) {
            return Ok(run.id);
        }
        if all.len() == MAX_RUNS {
            let ended = all.iter().position(|run| run.outcome.get().is_some());
            let busy =
                || Failure::new(format!("{MAX_RUNS} handovers are still running")).hint("try again later");
            all.remove(ended.ok_or_else(busy)?);
        }
        let run = Arc::new(Run {
            id: cut::new_nonce(),
            form: form.clone(),
            steps: Mutex::default(),
            download: Progress::hidden(),
            outcome: OnceLock::new(),
        });
        all.push_back(run.clone());
        let (id, work) = (run.id, tokio::spawn(prepare(cluster, request, run.clone())));
        tokio::spawn(async move {
            let stopped = |_| Err(Failure::new("the handover has stopped unexpectedly"));
            let outcome = work.await.unwrap_or_else(stopped);
            run.outcome.get_or_init(|| outcome);
        });
        Ok(id)
    }
}

async fn prepare(cluster: Arc<LiveCluster>, request: Request, run: Arc<Run>) -> Result<Archive, Failure> {
    let handover = Handover {
        cluster: &cluster.connection.reload()?,
        downloader: &cluster.downloader,
        ledger: &cluster.ledger,
        request: &request,
        show: &|step| {
            run.steps.lock().push(step.into());
            Ok(())
        },
        progress: Some(&run.download),
    };
    let contents = handover.gather().await?;
    Ok(Archive {
        name: format!("{}.tar", handover::name(contents.id)),
        caveats: contents.caveats.clone(),
        file: contents.into_temporary_file()?.into(),
    })
}

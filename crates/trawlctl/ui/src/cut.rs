//! Cuts the flow of a record from the archive or the history of its tap.

use std::collections::VecDeque;

use jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use trawl_api::CaptureJob;
use trawl_search::answer::Context;
use trawl_search::filter::Id;

use super::cluster::LiveCluster;
use super::connection::{Connection, NoData};
use trawl_client::Failure;
use trawl_client::admission::retrying;
use trawl_client::capture::CaptureSummary;
use trawl_client::capture::for_record::{self, Overrides, Plan, Reach};
use trawl_client::cli::PacketSource;
use trawl_client::connect::api_failure;

/// Captures whose warnings are kept.
const MAX_REMEMBERED: usize = 1000;

/// What the newest captures of the buttons were known to lack at the click, which their jobs do not say.
#[derive(Default)]
pub struct CutWarnings(Mutex<VecDeque<Created>>);

struct Created {
    name: String,
    warnings: Vec<String>,
    original: Option<Original>,
}

/// The temporary capture whose packets a new capture is to keep.
pub struct Original {
    pub summary: CaptureSummary,
    /// How the user can still save the packets of the temporary capture.
    pub advice: String,
}

impl Created {
    fn warnings(&self, job: &CaptureJob) -> Vec<String> {
        let loss = self.original.as_ref().and_then(|Original { summary, advice }| {
            if CaptureSummary::of(job, Timestamp::now()).has_less_than(summary) {
                return Some(format!(
                    "the sensor no longer had all that the transcript showed; {advice}"
                ));
            }
            // A context grows, so its count of packets does not show that one flow has left the flow history.
            (summary.has_context)
                .then(|| format!("the context was read again; in case this file lacks a flow, {advice}"))
        });
        loss.into_iter().chain(self.warnings.clone()).collect()
    }
}

impl CutWarnings {
    pub fn of(&self, job: &CaptureJob) -> Vec<String> {
        let (all, name) = (self.0.lock(), job.name_any());
        let created = all.iter().find(|created| created.name == name);
        created.map(|created| created.warnings(job)).unwrap_or_default()
    }

    fn remember(&self, created: Created) {
        let mut all = self.0.lock();
        if all.len() == MAX_REMEMBERED {
            all.pop_front();
        }
        all.push_back(created);
    }
}

pub async fn plan(
    cluster: &LiveCluster,
    context: &Context,
    source: Option<PacketSource>,
) -> Result<Plan, Failure> {
    let taps = cluster.tap_objects().map_err(|why| match why {
        NoData::Loading => Failure::new("the taps are still loading").hint("try again"),
        NoData::Denied(message) => Failure::new("you may not see the taps")
            .hint(trawl_client::roles::advice(&message).unwrap_or(message)),
        NoData::Failed(failure) => failure,
    })?;
    let overrides = Overrides {
        source,
        ..Overrides::default()
    };
    let tap = for_record::tap_of(context, &taps, None)?;
    let plan = |context: &Context| for_record::plan_with(context, tap, overrides, Timestamp::now());
    for_record::best_plan(context, source, plan, |id| find(cluster, id)).await
}

pub fn parse_id(text: &str) -> Result<Id, Failure> {
    text.parse().map_err(|error| Failure::new(format!("id: {error}")))
}

pub async fn record(cluster: &LiveCluster, id: Id) -> Result<Context, Failure> {
    find(cluster, id)
        .await?
        .ok_or_else(|| trawl_client::search::unknown_id(id))
}

async fn find(cluster: &LiveCluster, id: Id) -> Result<Option<Context>, Failure> {
    cluster.search(async |client| client.context(id).await).await
}

pub async fn may_create(connection: &Connection) -> bool {
    connection.may("create", "capturejobs", None).await
}

/// Creates the job of a plan, and remembers its warnings for its pages.
pub async fn create(
    cluster: &LiveCluster,
    plan: Plan,
    name: String,
    original: Option<Original>,
) -> Result<String, Failure> {
    let connection = &cluster.connection;
    let warnings = submit(connection.client(), &connection.namespace, plan, &name).await?;
    cluster.cut_warnings.remember(Created {
        name: name.clone(),
        warnings,
        original,
    });
    Ok(name)
}

/// The name follows from `id` and `nonce`, so the API server refuses the second job of a double click.
pub fn job_name(prefix: &str, id: Id, nonce: u32) -> String {
    format!("{prefix}-{:.8}-{nonce:08x}", id.to_string())
}

/// A nonce for the buttons of one page.
pub fn new_nonce() -> u32 {
    getrandom::u32().unwrap_or_else(|_| Timestamp::now().subsec_nanosecond().unsigned_abs())
}

/// Creates the job of a plan unless that job exists, and returns what the capture is known to lack.
pub async fn submit(
    client: Client,
    namespace: &str,
    mut plan: Plan,
    name: &str,
) -> Result<Vec<String>, Failure> {
    if matches!(plan.reach, Reach::Gone) {
        return Err(Failure::new(plan.verdict));
    }
    (plan.job.metadata.name, plan.job.metadata.generate_name) = (Some(name.into()), None);
    let jobs = Api::<CaptureJob>::namespaced(client, namespace);
    // The future of a closure that borrows is not `Send`, which a route must be.
    let (api, job) = (jobs.clone(), plan.job.clone());
    let attempt = move || {
        let (api, job) = (api.clone(), job.clone());
        async move { api.create(&PostParams::default(), &job).await }
    };
    let afterwards = match retrying(attempt).await {
        Ok(created) => plan.warnings(&created),
        Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => jobs
            .get(name)
            .await
            .map(|created| plan.warnings(&created))
            .unwrap_or_default(),
        Err(error) => return Err(api_failure("no capture was created", namespace, &error)),
    };
    Ok([plan.warnings_beforehand(), afterwards].concat())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn kept_capture_warns_when_it_has_less_than_the_transcript() {
        let job = |packets: u64| -> CaptureJob {
            let spec = json!({"tapRef": {"name": "t"}, "duration": "1s", "maxSize": "1Mi"});
            let status = json!({"phase": "Completed", "packetCount": packets});
            serde_json::from_value(json!({"metadata": {"name": "kept"}, "spec": spec, "status": status}))
                .unwrap()
        };
        let warnings = CutWarnings::default();
        warnings.remember(Created {
            name: "kept".into(),
            warnings: Vec::new(),
            original: Some(Original {
                summary: CaptureSummary::of(&job(357), Timestamp::now()),
                advice: "download it".into(),
            }),
        });
        assert!(warnings.of(&job(357)).is_empty());
        assert_eq!(
            warnings.of(&job(46)),
            ["the sensor no longer had all that the transcript showed; download it"]
        );
    }
}

//! Cuts the flow of a record from the archive or the history of its tap.

use std::collections::VecDeque;

use jiff::Timestamp;
use kube::Api;
use kube::api::PostParams;
use parking_lot::Mutex;
use trawl_api::CaptureJob;
use trawl_search::answer::Context;
use trawl_search::filter::Id;

use super::cluster::LiveCluster;
use super::connection::{Connection, NoData};
use trawl_client::Failure;
use trawl_client::admission::retrying;
use trawl_client::capture::for_record::{self, Overrides, Plan, Reach};
use trawl_client::cli::PacketSource;
use trawl_client::connect::api_failure;

/// Captures whose warnings are kept.
const MAX_REMEMBERED: usize = 1000;

/// What the newest captures of the button were known to lack at the click. Their jobs do not say that.
#[derive(Default)]
pub struct CutWarnings(Mutex<VecDeque<Created>>);

struct Created {
    name: String,
    warnings: Vec<String>,
}

impl CutWarnings {
    pub fn of(&self, name: &str) -> Vec<String> {
        let all = self.0.lock();
        let created = all.iter().find(|created| created.name == name);
        created
            .map(|created| created.warnings.clone())
            .unwrap_or_default()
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
        NoData::Denied(message) => Failure::new("you may not see the taps").hint(message),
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

async fn find(cluster: &LiveCluster, id: Id) -> Result<Option<Context>, Failure> {
    cluster.search(async |client| client.context(id).await).await
}

pub async fn may_create(connection: &Connection) -> bool {
    connection.may("create", "capturejobs", None).await
}

/// Creates the job, and returns its name. That follows from `id` and `nonce`, so the API server refuses the second of a
/// double click.
pub async fn create(
    cluster: &LiveCluster,
    id: Id,
    nonce: u32,
    source: Option<PacketSource>,
) -> Result<String, Failure> {
    let context = find(cluster, id)
        .await?
        .ok_or_else(|| trawl_client::search::unknown_id(id))?;
    let mut plan = plan(cluster, &context, source).await?;
    if matches!(plan.reach, Reach::Gone) {
        return Err(Failure::new(plan.verdict));
    }
    let name = format!("flow-{:.8}-{nonce:08x}", id.to_string());
    (plan.job.metadata.name, plan.job.metadata.generate_name) = (Some(name.clone()), None);
    let namespace = &cluster.connection.namespace;
    let jobs = Api::<CaptureJob>::namespaced(cluster.connection.client(), namespace);
    // The future of a closure that borrows is not `Send`, which a route must be.
    let (api, job) = (jobs.clone(), plan.job.clone());
    let attempt = move || {
        let (api, job) = (api.clone(), job.clone());
        async move { api.create(&PostParams::default(), &job).await }
    };
    let afterwards = match retrying(attempt).await {
        Ok(created) => plan.warnings(&created),
        Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => jobs
            .get(&name)
            .await
            .map(|created| plan.warnings(&created))
            .unwrap_or_default(),
        Err(error) => return Err(api_failure("no capture was created", namespace, &error)),
    };
    cluster.cut_warnings.remember(Created {
        name: name.clone(),
        warnings: [plan.warnings_beforehand(), afterwards].concat(),
    });
    Ok(name)
}

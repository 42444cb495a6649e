//! Cuts the flow of a record from the archive or the history of its tap.

use std::collections::VecDeque;

use jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client};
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

/// Which capture of a record is to be made.
#[derive(Default)]
pub struct CaptureOptions {
    pub source: Option<PacketSource>,
    pub with_context: bool,
    pub is_temporary: bool,
    /// Whether it takes the place of a capture with a file, and so must not have less.
    pub replaces: bool,
    /// Shown on its pages, beside what it is known to lack.
    pub warning: Option<String>,
}

/// Creates the job, and returns its name.
pub async fn create(
    cluster: &LiveCluster,
    id: Id,
    nonce: u32,
    options: CaptureOptions,
) -> Result<String, Failure> {
    let context = find(cluster, id)
        .await?
        .ok_or_else(|| trawl_client::search::unknown_id(id))?;
    let mut plan = plan(cluster, &context, options.source).await?;
    if options.replaces && plan.reach != Reach::Whole && !plan.is_known_to_be_archived() {
        return Err(Failure::new(plan.verdict));
    }
    if options.with_context {
        plan.add_context();
    }
    if options.is_temporary {
        plan.make_temporary();
    }
    let prefix = if options.is_temporary { "look" } else { "flow" };
    let (name, connection) = (job_name(prefix, id, nonce), &cluster.connection);
    let mut warnings = submit(connection.client(), &connection.namespace, plan, &name).await?;
    warnings.extend(options.warning);
    cluster.cut_warnings.remember(Created {
        name: name.clone(),
        warnings,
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

/// Creates the job of a plan unless it exists, and returns what it is known to lack.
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

//! An installation as the user may see it: four watches, and what was fetched for the captures that are open.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use kube::{Api, ResourceExt};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use trawl_api::validation::is_subdomain;
use trawl_api::{CaptureJob, NetworkTap, PortMirror};

use super::cached::Cached;
use super::capture_row::CaptureRow;
use super::connection::{Connection, NoData};
use super::cut::CutWarnings;
use super::decisions::PolicyHistory;
use super::download::{Downloader, FileState};
use super::ledger::{self, Ledger, RecordFilter, Records};
use super::pages::dry_run::RecentRuns;
use super::rates::TapHistory;
use super::rule_names::RuleNames;
use super::watch::WatchCache;
use trawl_client::cli::{ClusterArgs, GatewayArgs};
use trawl_client::connect::Cluster;
use trawl_client::doctor::Check;
use trawl_client::download::TokenSource;
use trawl_client::progress::Progress;
use trawl_client::roles::Permission;
use trawl_client::search::Client;
use trawl_client::{Failure, Platform};

/// Captures whose file and summary (up to 12 MiB) are kept; and as many others, for their ledger records.
const MAX_OPEN_CAPTURES: usize = 8;
/// Bytes of earlier captures that stay in `TMPDIR`, which may be memory, when another is downloaded.
const MAX_KEPT_BYTES: u64 = 256 << 20;
/// After this time a job is read again although the watch shows no change: the watch or the read may be denied.
const JOB_MAX_AGE: Duration = Duration::from_secs(15);
const CHECKS_MAX_AGE: Duration = Duration::from_secs(15);
/// Longest time that a page waits for what is still loading; live updates bring the rest.
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);
/// Longer than the gateway gives a search.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(60);

pub struct LiveCluster {
    pub connection: Arc<Connection>,
    pub taps: Arc<WatchCache<TapHistory>>,
    pub mirrors: Arc<WatchCache<PortMirror>>,
    pub policies: Arc<WatchCache<PolicyHistory>>,
    pub captures: Arc<WatchCache<CaptureRow>>,
    pub downloader: Arc<Downloader>,
    pub ledger: Ledger,
    pub cut_warnings: CutWarnings,
    pub rule_names: RuleNames,
    pub dry_runs: RecentRuns,
    jobs: Mutex<HashMap<String, FetchedJob>>,
    checks: Cached<CheckResults>,
    /// LRU cache, most recently used last.
    open_captures: Mutex<VecDeque<Arc<OpenCapture>>>,
}

/// One run of the checks of `trawlctl doctor`.
pub struct CheckResults {
    pub checks: Vec<Check>,
    pub ended: Timestamp,
}

struct FetchedJob {
    at: Instant,
    /// What the watch had of it then: its resource version.
    watched: Result<Option<String>, NoData>,
    result: Result<Option<CaptureJob>, NoData>,
}

struct OpenCapture {
    uid: Option<String>,
    file_state: Mutex<FileState>,
    is_read_requested: AtomicBool,
    records: Cached<Records>,
}

impl LiveCluster {
    pub async fn start(args: &ClusterArgs, gateway: GatewayArgs, ledger: Ledger) -> Result<Self, Failure> {
        let cluster = Cluster::load(args)?;
        trawl_client::download::check_flags(&gateway.route)?;
        trawl_client::trust::parse_keys(&gateway.trust.manifest_key)?;
        let downloader = Arc::new(Downloader::new(gateway)?);
        let connection = Connection::open(args, cluster).await?;
        Ok(Self {
            taps: WatchCache::start(&connection),
            mirrors: WatchCache::start(&connection),
            policies: WatchCache::start(&connection),
            captures: WatchCache::start(&connection),
            checks: Cached::new(CHECKS_MAX_AGE),
            cut_warnings: CutWarnings::default(),
            rule_names: RuleNames::default(),
            dry_runs: RecentRuns::default(),
            jobs: Mutex::default(),
            open_captures: Mutex::default(),
            connection,
            downloader,
            ledger,
        })
    }

    pub fn platform(&self) -> Platform {
        self.connection.platform()
    }

    /// Why watches have nothing to show.
    pub fn no_data_reasons(&self) -> Vec<NoData> {
        let all = [
            self.taps.no_data(),
            self.mirrors.no_data(),
            self.policies.no_data(),
            self.captures.no_data(),
        ];
        all.into_iter().flatten().collect()
    }

    /// Waits a little for the first lists.
    pub async fn wait_until_loaded(&self) {
        let poll = async {
            while self.no_data_reasons().contains(&NoData::Loading) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        let _ = timeout(PAGE_TIMEOUT, poll).await;
    }

    pub fn tap_objects(&self) -> Result<Vec<NetworkTap>, NoData> {
        let listing = self.taps.snapshot()?;
        Ok(listing.items.iter().map(|history| history.tap.clone()).collect())
    }

    /// Names each sensor of this machine that does not answer. The caches lack its captures and policies.
    pub fn unlisted_sensors(&self) -> Vec<String> {
        let taps = self
            .taps
            .snapshot()
            .ok()
            .filter(|_| !self.platform().is_cluster());
        let taps = taps
            .iter()
            .flat_map(|listing| &listing.items)
            .map(|history| &history.tap);
        taps.filter(|tap| tap.status.as_ref().is_none_or(|status| status.targets.is_empty()))
            .map(|tap| format!("the sensor of tap {} does not answer", tap.name_any()))
            .collect()
    }

    /// Asks the gateway, with the kubeconfig as it is now.
    pub async fn search<T>(
        &self,
        ask: impl AsyncFnOnce(Client<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let cluster = self.connection.reload()?;
        let search = async { ask(self.client(&cluster).await?).await };
        timeout(SEARCH_TIMEOUT, search).await.map_err(|_| {
            Failure::new(format!("the search timed out after {} s", SEARCH_TIMEOUT.as_secs()))
                .hint(match self.platform() {
Platform::Cluster => "check whether the command that makes the token waits for a login, and what the page Health says of the gateway",
Platform::Machine => "search a shorter period, and see what the page Health says",
})
        })?
    }

    pub async fn client<'a>(&'a self, cluster: &'a Cluster) -> Result<Client<'a>, Failure> {
        let Downloader { args, tokens } = &*self.downloader;
        Client::new(&args.route, tokens, Some(cluster), &cluster.namespace).await
    }

    /// Whether to offer the downloads of a capture. A token may belong to another user than the kubeconfig.
    pub async fn may_download(&self, name: &str) -> bool {
        !matches!(self.downloader.tokens, TokenSource::Kubeconfig)
            || self.connection.may_cached(Permission::DOWNLOAD, name).await
    }

    pub async fn checks(&self) -> Option<Arc<CheckResults>> {
        let connection = self.connection.clone();
        let run = |_| async move {
            CheckResults {
                checks: connection.checks().await,
                ended: Timestamp::now(),
            }
        };
        self.checks.get(run).await
    }

    /// One whole capture, which is read again when the watch shows a change.
    pub async fn job(&self, name: &str) -> Result<Option<CaptureJob>, NoData> {
        // The name becomes part of a URL.
        if !is_subdomain(name) {
            return Ok(None);
        }
        let watched = self.captures.get(name).map(|row| row?.resource_version.clone());
        {
            let mut jobs = self.jobs.lock();
            jobs.retain(|_, job| {
                job.at.elapsed() < JOB_MAX_AGE && !matches!(job.result, Err(NoData::Failed(_)))
            });
            if let Some(job) = jobs.get(name).filter(|job| job.watched == watched) {
                return job.result.clone();
            }
        }
        let api = Api::namespaced(self.connection.client(), &self.connection.namespace);
        let result = api
            .get_opt(name)
            .await
            .map_err(|error| self.connection.handle_error(&error));
        self.jobs.lock().insert(
            name.into(),
            FetchedJob {
                at: Instant::now(),
                watched,
                result: result.clone(),
            },
        );
        result
    }

    pub async fn records(&self, job: &CaptureJob) -> Records {
        self.ledger
            .cached(Some(RecordFilter::of_job(job)), &self.open(job).records)
            .await
    }

    pub fn file_state(&self, job: &CaptureJob) -> FileState {
        self.open(job).file_state.lock().clone()
    }

    /// Notes that the user has asked for one download of a capture, which may not be stored yet.
    pub fn request_read(&self, job: &CaptureJob) {
        self.open(job).is_read_requested.store(true, Ordering::Relaxed);
    }

    pub fn take_read_request(&self, job: &CaptureJob) -> bool {
        self.open(job).is_read_requested.swap(false, Ordering::Relaxed)
    }

    /// Begins to read the file of a capture, unless that is in progress, and waits a little for it.
    pub async fn read_packets(&self, job: CaptureJob) -> Result<(), Failure> {
        let (downloader, cluster) = (self.downloader.clone(), self.connection.reload()?);
        let (open, progress) = (self.open(&job), Arc::new(Progress::hidden()));
        match &mut *open.file_state.lock() {
            FileState::Reading(_) | FileState::Read(..) => return Ok(()),
            file_state => *file_state = FileState::Reading(progress.clone()),
        }
        self.make_room();
        let task = tokio::spawn(async move {
            let view = downloader.view(&cluster, &job, &progress).await;
            *open.file_state.lock() = view.into();
        });
        let _ = timeout(PAGE_TIMEOUT, task).await;
        Ok(())
    }

    /// Closes the least recently used files beyond [`MAX_KEPT_BYTES`].
    fn make_room(&self) {
        let mut room = MAX_KEPT_BYTES;
        for open in self.open_captures.lock().iter().rev() {
            let mut file_state = open.file_state.lock();
            if let FileState::Read(view, _) = &*file_state {
                match room.checked_sub(view.measured().size_bytes) {
                    Some(left) => room = left,
                    None => *file_state = FileState::NotRead,
                }
            }
        }
    }

    fn open(&self, job: &CaptureJob) -> Arc<OpenCapture> {
        let (mut all, uid) = (self.open_captures.lock(), job.uid());
        let known = all
            .iter()
            .position(|open| open.uid == uid)
            .and_then(|index| all.remove(index));
        let open = known.unwrap_or_else(|| {
            Arc::new(OpenCapture {
                uid,
                file_state: Mutex::default(),
                is_read_requested: AtomicBool::new(false),
                records: Cached::new(ledger::MAX_AGE),
            })
        });
        // Reading a capture again costs a download, so those that were only looked at displace none that was read.
        let (mut read, mut others) = (0, 0);
        for index in (0..all.len()).rev() {
            let count = match *all[index].file_state.lock() {
                FileState::Reading(_) => continue,
                FileState::Read(..) => &mut read,
                _ => &mut others,
            };
            *count += 1;
            if *count > MAX_OPEN_CAPTURES {
                all.remove(index);
            }
        }
        all.push_back(open.clone());
        open
    }
}

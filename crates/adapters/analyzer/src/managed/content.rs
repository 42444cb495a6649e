//! Refreshes the content of an analyzer on the schedule of the installation.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ipnet::IpNet;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use trawl_config::pods::{AnalyzerSpec, SensorSpec};
use trawl_config::volumes::Volumes;
use trawl_content::rules::SkippedRule;
use trawl_content::{Analyzer, Applied, CURRENT, Content, Sources};
use trawl_supervisor::ClientError;
use trawl_util::backoff;

use super::program::Program;
use super::site::SiteLayer;
use super::state::{is_state_temporary, state_directory};
use super::suricata::rule_ids::RuleIds;
use super::timing::Timing;

/// How long the first content waits for the site settings. Without the API server it keeps the last good ones.
const SITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Most skipped rules that are logged for one content.
const MAX_LOGGED_RULES: usize = 1000;

#[derive(Clone, Debug, Default)]
pub struct ContentState {
    /// Version of the program that checks the content.
    pub version: Option<String>,
    /// What the configuration directory holds.
    pub current: Option<Applied>,
    /// A fingerprint of the files that the analyzer reads only when it starts.
    pub startup_files: String,
    /// Whether it has a layer of every source.
    pub is_complete: bool,
    /// Whether the newest site settings were refused or cannot be read.
    pub lacks_site: bool,
    /// Whether new site settings are being checked.
    pub is_checking_site: bool,
    /// Why the program or its content cannot use a feed through shared memory.
    pub ring_obstacle: Option<String>,
    /// Suricata's `HOME_NET`, where it is known.
    pub home_networks: Option<Vec<IpNet>>,
    /// The rules of the current content that are not loaded.
    pub skipped: Arc<[SkippedRule]>,
    /// The EVE types of protocol records that its own `outputs` leave out.
    pub missing_logs: Vec<&'static str>,
    /// `None` for Zeek, and without content.
    pub rule_ids: Option<Arc<RuleIds>>,
    /// Whether the last good content is lost with the pod, although `sensor.stateDirectory` is set.
    pub is_state_temporary: bool,
    pub problem: Option<String>,
}

/// The content of an analyzer, which is checked through the supervisor in its container.
pub fn open(sensor: &SensorSpec, spec: &AnalyzerSpec, volumes: &Volumes) -> Content<impl Analyzer + use<>> {
    open_with(sensor, Program::new(spec, volumes), volumes)
}

fn open_with(sensor: &SensorSpec, program: Program, volumes: &Volumes) -> Content<Program> {
    let spec = program.spec.clone();
    let sources = Sources {
        upstream: spec.settings.upstream.clone(),
        overlay: spec.overlay.clone(),
        settings: sensor.content.clone(),
        registry_credentials: volumes.registry().join(".dockerconfigjson"),
    };
    let state = state_directory(sensor, volumes).join(format!("{}-content", spec.name));
    Content::open(program, sources, state, volumes.config(spec.name))
}

/// Never returns.
pub(super) async fn run(
    sensor: &SensorSpec,
    mut program: Program,
    volumes: &Volumes,
    timing: Timing,
    mut site: watch::Receiver<SiteLayer>,
    state: &watch::Sender<ContentState>,
) {
    let Probe { version, can_preload } = wait_for_program(&program, state).await;
    let program_obstacle = (!can_preload)
        .then(|| "its program does not load a shared libpcap, or ignores LD_PRELOAD".to_owned());
    program.known_version.clone_from(&version);
    let (spec, mut content) = (&program.spec, open_with(sensor, program.clone(), volumes));
    let publish = |content: &Content<_>, problem| {
        if *state.borrow().skipped != *content.skipped() {
            log_skipped(content.skipped());
        }
        state.send_replace(ContentState {
            version: version.clone(),
            current: content.current().cloned(),
            startup_files: program.startup_files().unwrap_or_default(),
            is_complete: content.is_complete(),
            lacks_site: !content.has_newest_site(),
            is_checking_site: false,
            ring_obstacle: program_obstacle
                .clone()
                .or_else(|| content.current().and_then(|_| program.content_obstacle())),
            home_networks: program.home_networks(),
            skipped: content.skipped().into(),
            missing_logs: program.unlisted_protocol_types(),
            rule_ids: RuleIds::read(&volumes.config(spec.name).join(CURRENT)).map(Arc::new),
            is_state_temporary: is_state_temporary(sensor, volumes),
            problem,
        })
    };
    content.recheck().await;
    publish(&content, None);
    let interval = Duration::from_secs(sensor.content.refresh_seconds.into());
    let new_backoff = || backoff(timing.content_backoff, timing.max_content_backoff.min(interval));
    let mut delays = new_backoff();
    let _ = timeout(SITE_TIMEOUT, site.wait_for(Option::is_some)).await;
    loop {
        if let Some(files) = site.borrow_and_update().clone() {
            content.set_site(files);
        }
        let refresh = content.refresh(Instant::now()).await;
        let problem =
            (!refresh.problems.is_empty()).then(|| trawl_api::sanitize(&refresh.problems.join("; ")));
        if publish(&content, problem.clone()).problem != problem && problem.is_some() {
            tracing::warn!(analyzer = %spec.name, problem, "cannot use the newest content");
        }
        let pause = if refresh.should_retry {
            delays.next_delay()
        } else {
            delays = new_backoff();
            interval
        };
        tokio::select! {
            () = sleep(pause) => {}
            Ok(()) = site.changed() => state.send_modify(|state| state.is_checking_site = true),
        }
    }
}

fn log_skipped(rules: &[SkippedRule]) {
    for rule in rules.iter().take(MAX_LOGGED_RULES) {
        tracing::warn!(%rule, "skipped a rule; correct it, or list its sid in disabledRules");
    }
    if rules.len() > MAX_LOGGED_RULES {
        tracing::warn!(rules = rules.len() - MAX_LOGGED_RULES, "skipped more rules");
    }
}

/// What a trial run of the analyzer's program showed.
struct Probe {
    version: Option<String>,
    /// Whether it loads the library that reads rings.
    can_preload: bool,
}

/// Waits until the analyzer's program can be run.
async fn wait_for_program(program: &Program, state: &watch::Sender<ContentState>) -> Probe {
    loop {
        let probe = async {
            Ok(Probe {
                version: program.version().await?,
                can_preload: program.can_preload().await?,
            })
        };
        match probe.await {
            Ok(found) => return found,
            Err(ClientError::Unavailable(_)) => sleep(Duration::from_millis(200)).await,
            Err(problem @ ClientError::CannotStart(_)) => {
                let needs_root = problem.is_permission_denied() && !program.spec.has_net_raw;
                let advice = super::wording::repair_program(program.platform, program.spec.name, needs_root);
                let problem = format!("{problem}; {advice}");
                state.send_modify(|state| state.problem = Some(problem));
                sleep(Duration::from_secs(5)).await;
            }
        }
    }
}

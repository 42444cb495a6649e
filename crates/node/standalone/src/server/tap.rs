//! This sensor as a NetworkTap. The flags make its spec, of which only the mutes can change.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, Time};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;
use trawl_api::conditions::{ConditionStatus, ObservedCondition, merge};
use trawl_api::limits::MAX_PROBLEMS;
use trawl_api::names::MUTED_BY_ANNOTATION;
use trawl_api::{
    AnalyzerConfig, AnalyzerName, AnalyzerSelection, ConditionType, GoDuration, InterfaceSource, MuteAuthors,
    NetworkTap, NetworkTapSpec, NetworkTapStatus, Reason, SearchDelivery, TapMode, TapPhase, TapType,
    TargetProblem,
};
use trawl_config::pods::ObjectIdentity;
use trawl_control::Client;
use trawl_coverage::{Area, Kind, Problem};
use trawl_events::Origin;
use trawl_local::{Refusal, TAP_FILE};
use trawl_recorder::request::tap_identity;
use trawl_search::answer::Records;
use trawl_search::archives::ArchiveQuery;
use trawl_tap::ArchiveSearch;
use trawl_util::{Flush, replace_file};

use super::{admission, share_with_group};
use crate::Args;
use crate::captured::find_attachment;
use crate::health::Reports;
use crate::misses::MissRecord;
use crate::mutes::Mutes;

/// A daemon that hangs must not delay a search. The problems of the tap name that daemon.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(2);

pub struct LocalTap {
    /// Without the mutes.
    pub spec: NetworkTapSpec,
    pub identity: ObjectIdentity,
    pub node: String,
    pub started: Timestamp,
    pub daemon: Client,
    pub mutes: Mutes,
    pub reports: Reports,
    /// `None` unless a policy archives flows.
    pub misses: Option<MissRecord>,
    pub search: watch::Receiver<Option<SearchDelivery>>,
    /// Counts the changes of the mutes, and is locked during one.
    pub generation: Mutex<i64>,
}

impl LocalTap {
    pub fn spec_of(args: &Args, node: &str) -> NetworkTapSpec {
        let source = args
            .interfaces
            .split_first()
            .map(|(first, others)| InterfaceSource {
                interface: first.clone(),
                additional_interfaces: unless_empty(others.to_vec()),
                promiscuous: true,
                node_selector: LabelSelector {
                    match_labels: Some([("kubernetes.io/hostname".into(), node.into())].into()),
                    match_expressions: None,
                },
            });
        let (type_, mirror_interface, node_interface) = match args.mirror {
            true => (TapType::MirrorInterface, source, None),
            false => (TapType::NodeInterface, None, source),
        };
        NetworkTapSpec {
            mode: TapMode::Passive,
            type_,
            mirror_interface,
            node_interface,
            analyzers: AnalyzerSelection {
                suricata: AnalyzerConfig {
                    enabled: true,
                    ..AnalyzerConfig::default()
                },
                home_networks: unless_empty(args.managed.home_net.iter().map(ToString::to_string).collect()),
                ..AnalyzerSelection::default()
            },
            max_silence: args
                .max_silence
                .and_then(|time| GoDuration::parse(&format!("{}s", time.as_secs())).ok()),
            accepted_problems: unless_empty(args.accept.clone()),
            never_record: args.never_record.clone(),
        }
    }

    /// The tap without a status.
    fn object(&self, generation: i64) -> NetworkTap {
        let (mut tap, (mutes, authors)) = (
            NetworkTap::new(&self.identity.name, self.spec.clone()),
            self.mutes.get(),
        );
        let metadata = &mut tap.metadata;
        (metadata.namespace, metadata.uid) = (
            Some(self.identity.namespace.clone()),
            // Records and policies know the tap by this UID.
            Some(self.identity.name.clone()),
        );
        (metadata.generation, metadata.creation_timestamp) = (Some(generation), Some(Time(self.started)));
        metadata.annotations =
            (!mutes.is_empty()).then(|| [(MUTED_BY_ANNOTATION.into(), authors.to_annotation())].into());
        tap.spec.analyzers.suricata.mutes = unless_empty(mutes);
        tap
    }

    fn present(&self) -> NetworkTap {
        self.object(*self.generation.lock())
    }

    pub async fn with_status(&self) -> NetworkTap {
        let attachment = timeout(DAEMON_TIMEOUT, find_attachment(&self.daemon, &self.identity));
        let attachment = attachment.await.ok().flatten();
        let (mut tap, now) = (self.present(), Timestamp::now());
        let mut report = trawl_tap::report(&self.node, &self.identity.name, attachment.as_ref(), now);
        let archive = attachment.as_ref().and_then(|own| own.archive.as_ref());
        report.reporter_instance = self.started.as_millisecond().to_string();
        report.archive = self.misses.as_ref().map(|misses| misses.judge(archive, now));
        report.search.clone_from(&self.search.borrow());
        report.analyzers.extend(self.reports.analyzer());
        let starting = || vec![Problem::new(Kind::TapNotReady, "the sensor is starting").since(self.started)];
        let mut problems = self.reports.published().unwrap_or_else(starting);
        problems.retain(|problem| !is_in_status_of_policy(problem));
        report.problems = Some(
            problems
                .iter()
                .take(MAX_PROBLEMS)
                .map(|problem| entry(problem, now))
                .collect(),
        );
        let is_ready = !trawl_coverage::of_report(&report).iter().any(Problem::degrades);
        let generation = tap.metadata.generation;
        let accepted = ObservedCondition::new(
            ConditionType::Accepted,
            ConditionStatus::True,
            Reason::Accepted,
            "",
        );
        tap.status = Some(NetworkTapStatus {
            observed_generation: generation,
            phase: Some(if is_ready {
                TapPhase::Active
            } else {
                TapPhase::Degraded
            }),
            matched_targets: Some(1),
            ready_targets: Some(is_ready.into()),
            last_packet_time: report.last_packet_time.clone(),
            targets: vec![report],
            conditions: vec![merge(
                &[],
                &accepted,
                generation.unwrap_or_default(),
                self.started,
            )],
        });
        tap
    }

    /// `None` unless a policy archives flows.
    pub async fn search_archive(&self, query: &ArchiveQuery) -> Option<Records> {
        self.misses.as_ref()?;
        let Origin { tap, target, .. } = Origin::local(&self.identity.name, &self.node);
        let search = ArchiveSearch::new(&self.daemon, tap, target, query);
        Some(search.attached_as(tap_identity(&self.identity)).run().await)
    }

    /// Stores the mutes of the patched tap. Returns the warnings.
    pub fn patch(&self, name: &str, patch: Value, user: &str, output: &Path) -> Result<Vec<String>, Refusal> {
        if name != self.identity.name {
            return Err(Refusal::new(
                Refusal::NOT_FOUND,
                format!("there is no tap \"{name}\""),
            ));
        }
        let mut generation = self.generation.lock();
        let old = json!(self.object(*generation));
        let new = admission::patched(old.clone(), patch)?;
        let (mut new, warnings) =
            admission::admit::<NetworkTap>(trawl_api::Kind::NetworkTap, new, Some(old), user)?;
        let mutes = new.spec.analyzers.suricata.mutes.take().unwrap_or_default();
        let authors = new
            .metadata
            .annotations
            .as_ref()
            .and_then(|all| all.get(MUTED_BY_ANNOTATION));
        let count = mutes.len();
        self.mutes
            .set(mutes, &MuteAuthors::parse(authors.map(String::as_str)))?;
        *generation += 1;
        drop(generation);
        tracing::info!(user, mutes = count, "the mutes were changed");
        self.save(output);
        Ok(warnings)
    }

    /// Writes the file that `trawlctl` reads while the sensor is stopped. On a full disk, the earlier file stays.
    pub fn save(&self, output: &Path) {
        let (file, text) = (output.join(TAP_FILE), json!(self.present()).to_string());
        let _ = replace_file(&file, text.as_bytes(), 0o600, Flush::FileAndDirectory)
            .and_then(|()| share_with_group(&file, 0o640));
    }

    /// The time of the file says when the sensor last ran.
    pub fn renew(&self, output: &Path) {
        let _ = File::open(output.join(TAP_FILE)).and_then(|file| file.set_modified(SystemTime::now()));
    }
}

fn unless_empty<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}

/// The other problems of policies follow from facts that a cluster does not have, so the tap lists them.
fn is_in_status_of_policy(problem: &Problem) -> bool {
    problem.kind.area() == Area::Policy && !matches!(problem.kind, Kind::PolicySuspect | Kind::PolicyFailing)
}

fn entry(problem: &Problem, now: Timestamp) -> TargetProblem {
    let is_of_suricata = problem.kind.area() == Area::Analyzer;
    let subject = problem.subject.as_ref().filter(|_| !is_of_suricata);
    let subject = subject.map(|subject| format!("{subject}: ")).unwrap_or_default();
    TargetProblem {
        kind: problem.kind.as_str().into(),
        analyzer: is_of_suricata.then_some(AnalyzerName::Suricata),
        message: Some(subject + &problem.message),
        since: Time(problem.since.unwrap_or(now)),
        accepted: problem.accepted,
    }
}

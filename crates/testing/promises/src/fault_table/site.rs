//! One tap with one policy, whose statuses the real decisions write.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, from_value, json};
use trawl_api::{CapturePolicy, NetworkTap, PolicyPhase, TapPhase, TargetStatus};
use trawl_coverage::{
    DEFAULT_MAX_SILENCE, LinkMonitor, Problem, Tracker, list_problems, of_policy, of_report,
};
use trawl_fixtures::cases::sample;
use trawl_lifecycle::claim::Claim;
use trawl_lifecycle::tap::{NodeMatch, PodFact, TapFacts, WorkloadFact, decide};
use trawl_policy::sources::{Source, Sources};
use trawl_policy::status::{PolicyFacts, derive};

use trawl_testbed::reports::{ago, archive, tap};

const NODE: &str = "sensor-01";

/// The facts of one moment.
pub struct Facts {
    pub now: Timestamp,
    pub attachment: Value,
    pub report: Value,
    pub policy: Value,
    pub has_node: bool,
    pub is_pod_outdated: bool,
    pub reports: bool,
    pub reaches_worker: bool,
    pub lost_alerts: u64,
    pub raises_alerts: bool,
    pub accepted: Vec<String>,
    /// The type and the reason of a condition that earlier jobs make False.
    pub of_past_jobs: Option<(&'static str, &'static str)>,
    pub of_one_machine: Option<Problem>,
}

impl Facts {
    fn healthy(now: Timestamp) -> Self {
        let now_ns = now.as_nanosecond() as u64;
        let mut report = json!(tap(archive(json!({}))).status.unwrap().targets[0]);
        (report["heartbeatTime"], report["duplication"]) = (json!(now), json!("NotDetected"));
        report["analyzers"] = json!([{"name": "Suricata", "healthy": true, "state": "Running"}]);
        let mut policy = sample("capturepolicy-suricata");
        policy["metadata"] = json!({"name": "p", "namespace": "n", "uid": "p", "generation": 1});
        Self {
            now,
            attachment: json!({"tap": {"namespace": "n", "name": "t", "uid": "t"}, "ifindex": 1, "mode": "copy", "modeProved": true,
                "source": {"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}}, "modeRefusals": [],
                "linkUp": true, "attachedAtNs": 1, "lastPacketNs": now_ns, "activeCaptures": 0,
                "counters": {"packets": now.as_second() * 1000, "bytes": 1, "droppedRing": 0},
                "mirror": {"lastUnicastNs": now_ns, "unicastFrames": 2000, "doubledFrames": 0, "cutFrames": 0,
                    "longestWholeBytes": 1514, "connections": 100, "oneWayConnections": 0}}),
            report,
            policy,
            has_node: true,
            is_pod_outdated: false,
            reports: true,
            reaches_worker: true,
            lost_alerts: 0,
            raises_alerts: false,
            accepted: Vec::new(),
            of_past_jobs: None,
            of_one_machine: None,
        }
    }

    pub fn link(&mut self, changes: Value) {
        self.attachment
            .as_object_mut()
            .unwrap()
            .extend(from_value::<serde_json::Map<_, _>>(changes).unwrap());
    }

    pub fn suricata(&mut self, state: &str, rules: u64) {
        self.report["analyzers"][0] = json!({"name": "Suricata", "healthy": false, "state": state, "rulesLoaded": rules, "reason": "the cause"});
    }
}

pub struct Site {
    pub now: Timestamp,
    pub taps: [NetworkTap; 1],
    pub policies: [CapturePolicy; 1],
    /// What one machine finds in the same facts.
    pub local: Vec<Problem>,
    link: LinkMonitor,
    tracker: Tracker,
}

impl Site {
    pub fn new() -> Self {
        let mut tap = sample("networktap-mirror");
        tap["metadata"] = json!({"name": "t", "uid": "t", "generation": 1});
        let mut site = Self {
            now: ago(0),
            taps: [from_value(tap).unwrap()],
            policies: [from_value(Facts::healthy(ago(0)).policy).unwrap()],
            local: Vec::new(),
            link: LinkMonitor::new(DEFAULT_MAX_SILENCE),
            tracker: Tracker::default(),
        };
        site.run(30, |_| {});
        site
    }

    pub fn phases(&self) -> (TapPhase, PolicyPhase) {
        let (tap, policy) = (self.taps[0].status.as_ref(), self.policies[0].status.as_ref());
        (tap.unwrap().phase.unwrap(), policy.unwrap().phase.unwrap())
    }

    /// Lets time pass, with a report every 30 s.
    pub fn run(&mut self, seconds: i64, fault: impl Fn(&mut Facts)) {
        for _ in 0..seconds / 30 {
            self.now += SignedDuration::from_secs(30);
            let mut facts = Facts::healthy(self.now);
            fault(&mut facts);
            self.sensor(&facts);
            self.operator(&facts);
            self.worker(&facts);
            if self.local.is_empty() {
                self.local = of_policy(&self.policies[0]);
            }
            self.local.extend(facts.of_one_machine);
        }
    }

    fn sensor(&mut self, f: &Facts) {
        self.link.note_alert(f.raises_alerts.then_some(f.now));
        let link = self
            .link
            .observe(Ok(&from_value(f.attachment.clone()).unwrap()), f.now);
        let mut report: TargetStatus = from_value(f.report.clone()).unwrap();
        if report.problems.is_none() {
            list_problems(&mut report, link, &f.accepted, &mut self.tracker);
        }
        self.local = of_report(&report);
        if f.reports {
            self.taps[0].status.get_or_insert_default().targets = vec![report];
        }
    }

    fn operator(&mut self, f: &Facts) {
        let [tap] = &mut self.taps;
        let stored = tap.status.take().unwrap();
        let pod = PodFact {
            name: "pod".into(),
            ready: true,
            outdated: f.is_pod_outdated,
            waiting_reason: None,
            waiting_analyzers: [].into(),
        };
        let decision = decide(&TapFacts {
            generation: 1,
            claim: Claim {
                name: "t".into(),
                uid: "t".into(),
                created_at: ago(3600),
            },
            namespace_ok: true,
            deleting: false,
            spec: &tap.spec,
            status: &stored,
            nodes: Vec::from_iter(f.has_node.then(|| NodeMatch {
                name: NODE.into(),
                sensor: true,
                ready: true,
            })),
            store_node: None,
            competing: Vec::new(),
            workload: WorkloadFact::Exists { desired: 1, ready: 1 },
            pods: [(NODE.into(), pod)].into(),
            notes: [].into(),
            clock_skews: [].into(),
            now: f.now,
            timing: Default::default(),
        });
        tap.status.insert(decision.status.unwrap()).targets = stored.targets;
    }

    fn worker(&mut self, f: &Facts) {
        let mut policy: CapturePolicy = from_value(f.policy.clone()).unwrap();
        policy.status = self.policies[0].status.take();
        let mut sources = Sources::default();
        if f.reaches_worker
            && let Some(gap) = sources.add_poll("t", NODE, f.lost_alerts, f.now)
        {
            sources.add_gap(Source::Sensors("t".into()), gap, f.now);
        }
        let mut status = derive(&PolicyFacts {
            policy: &policy,
            tap: self.taps.first(),
            engine: &Default::default(),
            sources: &sources,
            dependency: None,
            now: f.now,
        });
        if let Some((type_, reason)) = f.of_past_jobs {
            let condition = status.conditions.iter_mut().find(|c| c.type_ == type_).unwrap();
            (condition.status, condition.reason) = ("False".into(), reason.into());
        }
        policy.status = Some(status);
        self.policies = [policy];
    }
}

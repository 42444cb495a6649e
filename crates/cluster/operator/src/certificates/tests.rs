use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use kube::client::Body;
use serde_json::{Value, json};

use super::issued::{CertificateError, IssuedCertificate};
use super::rotation::{RotationTiming, Step, apply_step, next_step, trusted_certificate};
use super::state::CertificateState;
use super::webhook::resources::Resources;

const HOUR: Duration = Duration::from_secs(3600);

fn start() -> Timestamp {
    "2026-01-01T00:00:00Z".parse().unwrap()
}

fn timing() -> RotationTiming {
    RotationTiming {
        lifetime: 90 * 24 * HOUR,
        propagation: Duration::from_secs(60),
    }
}

fn issue(now: Timestamp) -> Result<IssuedCertificate, CertificateError> {
    IssuedCertificate::for_webhooks(&["trawl-webhook.trawl-system.svc".into()], now, timing().lifetime)
}

/// The Secret, the CA bundles and a clock.
struct Cluster {
    state: CertificateState,
    bundles: Vec<String>,
    now: Timestamp,
    /// Since when each CA has been in every bundle.
    trusted_since: BTreeMap<String, Timestamp>,
    served: Vec<IssuedCertificate>,
    steps: Vec<Step>,
}

impl Cluster {
    fn new() -> Self {
        Self {
            state: CertificateState::default(),
            bundles: vec![String::new(); 7],
            now: start(),
            trusted_since: BTreeMap::new(),
            served: Vec::new(),
            steps: Vec::new(),
        }
    }

    /// Takes steps until there is nothing to do. The state is stored in the data of a Secret in between.
    fn settle(&mut self) {
        for _ in 0..20 {
            self.state = CertificateState::from_data(&self.state.to_data(""), "");
            self.serve();
            let step = next_step(&self.state, &self.bundles, self.now, timing());
            if step == Step::Wait {
                return;
            }
            self.steps.push(step);
            match step {
                Step::UpdateBundles => self.bundles.fill(self.state.ca_bundle(self.now)),
                _ => self.state = apply_step(&self.state, step, self.now, || issue(self.now)).unwrap(),
            }
        }
        panic!("there is always another step: {:?}", self.steps);
    }

    fn serve(&mut self) {
        let bundle = self
            .bundles
            .iter()
            .min_by_key(|t| t.len())
            .cloned()
            .unwrap_or_default();
        self.trusted_since.retain(|ca, _| bundle.contains(ca.as_str()));
        let certificates = [
            self.state.current.clone(),
            self.state.next.clone().map(|n| n.certificate),
        ];
        for certificate in certificates.into_iter().flatten() {
            if bundle.contains(&certificate.ca) {
                self.trusted_since.entry(certificate.ca).or_insert(self.now);
            }
        }
        let Some(certificate) = trusted_certificate(&self.state, &self.bundles).cloned() else {
            return;
        };
        if self.served.last() != Some(&certificate) {
            let since = self.trusted_since[&certificate.ca];
            assert!(
                self.served.is_empty()
                    || self.now.duration_since(since).unsigned_abs() >= timing().propagation,
                "served at {} but trusted only since {since}",
                self.now
            );
            self.served.push(certificate);
        }
    }

    fn later(&mut self, by: Duration) {
        self.now += by;
    }
}

#[test]
fn the_first_certificate_is_served_when_every_webhook_trusts_it() {
    let mut cluster = Cluster::new();
    cluster.settle();
    assert_eq!(cluster.steps, [Step::Issue, Step::UpdateBundles]);
    assert_eq!(cluster.served.len(), 1);
    cluster.bundles[3].clear();
    assert_eq!(trusted_certificate(&cluster.state, &cluster.bundles), None);
    cluster.settle();
    assert!(trusted_certificate(&cluster.state, &cluster.bundles).is_some());
}

#[test]
fn certificates_rotate_after_two_thirds_of_their_lifetime() {
    let mut cluster = Cluster::new();
    cluster.settle();
    let old = cluster.served[0].clone();
    cluster.now = old.rotation_time() - Duration::from_secs(1);
    cluster.settle();
    assert_eq!(cluster.served.len(), 1);
    cluster.now = old.rotation_time();
    cluster.steps.clear();
    cluster.settle();
    assert_eq!(
        cluster.steps,
        [
            Step::IssueNext,
            Step::UpdateBundles,
            Step::SetTrustedSince(Some(cluster.now))
        ]
    );
    assert_eq!(
        cluster.served.len(),
        1,
        "not before the propagation time has passed"
    );
    cluster.later(timing().propagation);
    cluster.settle();
    assert_eq!(cluster.served.len(), 2);
    cluster.now = old.not_after - Duration::from_secs(1);
    cluster.settle();
    assert!(cluster.bundles[0].contains(&old.ca));
    cluster.now = old.not_after;
    cluster.settle();
    assert!(!cluster.bundles[0].contains(&old.ca));
    assert!(cluster.state.retired.is_empty());
}

#[test]
fn served_certificates_are_always_valid_and_trusted() {
    let mut cluster = Cluster::new();
    // A small generator with a fixed seed; any sequence must do.
    let mut state = 7u64;
    let mut random = move |below: u64| {
        state = state
            .wrapping_mul(6364136223846793005)
            .wrapping_add(1442695040888963407);
        (state >> 33) % below
    };
    for _ in 0..4000 {
        match random(100) {
            0 => cluster.bundles.fill(String::new()),
            1 => {
                let n = random(7) as usize;
                cluster.bundles[n] = "another CA\n".into();
            }
            2 => cluster.later(20 * 24 * HOUR),
            _ => cluster.later(Duration::from_secs(random(12 * 3600))),
        }
        cluster.settle();
        let served = cluster.served.last().unwrap();
        assert!(served.not_after > cluster.now);
        assert!(cluster.bundles.iter().all(|bundle| bundle.contains(&served.ca)));
    }
    assert!(cluster.served.len() > 20, "{}", cluster.served.len());
}

#[test]
fn invalid_data_in_the_secret_is_replaced() {
    let good = issue(start()).unwrap();
    let other = issue(start()).unwrap();
    let mut data = CertificateState {
        current: Some(good),
        ..CertificateState::default()
    }
    .to_data("");
    assert!(CertificateState::from_data(&data, "").current.is_some());
    data.insert("tls.key".into(), ByteString(other.key.into_bytes()));
    assert_eq!(
        CertificateState::from_data(&data, ""),
        CertificateState::default()
    );
    data.insert("ca.crt".into(), ByteString(b"rubbish".to_vec()));
    data.insert("retired-ca.crt".into(), ByteString(vec![0xff, 0]));
    let state = CertificateState::from_data(&data, "");
    assert_eq!(next_step(&state, &[], start(), timing()), Step::Issue);
}

#[test]
fn an_expired_certificate_is_replaced_at_once() {
    let mut cluster = Cluster::new();
    cluster.settle();
    cluster.later(200 * 24 * HOUR);
    cluster.steps.clear();
    cluster.state = CertificateState::from_data(&cluster.state.to_data(""), "");
    assert_eq!(
        next_step(&cluster.state, &cluster.bundles, cluster.now, timing()),
        Step::Issue
    );
    assert!(!format!("{:?}", cluster.state).contains("PRIVATE KEY"));
}

#[tokio::test]
async fn ca_bundles_are_written_with_the_resource_version_that_was_read() {
    let patches = Arc::new(Mutex::new(Vec::<Value>::new()));
    let seen = patches.clone();
    let server = tower::service_fn(move |request: http::Request<Body>| {
        let seen = seen.clone();
        async move {
            if request.method() == http::Method::PATCH {
                let body = request.into_body().collect_bytes().await.unwrap();
                seen.lock().unwrap().push(serde_json::from_slice(&body).unwrap());
            }
            let answer = json!({
                "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
                "metadata": {"name": "trawl-cloud", "resourceVersion": "41"},
                "webhooks": [{"name": "one", "clientConfig": {}}],
            });
            Ok::<_, Infallible>(http::Response::new(Body::from(answer.to_string().into_bytes())))
        }
    });
    let client = kube::Client::new(server, "trawl-system");
    let resources = Resources::new(&client, "trawl-system", "trawl-webhook-tls", "trawl-cloud");
    let configurations = resources.configurations().await.unwrap();
    resources.update_bundles(&configurations, "a CA").await.unwrap();
    let patches = patches.lock().unwrap();
    assert_eq!(patches.len(), 2, "one for each configuration");
    for patch in patches.iter() {
        let version = json!({"op": "add", "path": "/metadata/resourceVersion", "value": "41"});
        assert!(patch.as_array().unwrap().contains(&version), "{patch}");
    }
}

#[test]
fn a_certificate_from_the_future_is_replaced() {
    let mut cluster = Cluster::new();
    cluster.later(300 * 24 * HOUR);
    cluster.settle();
    cluster.now = start();
    assert_eq!(
        next_step(&cluster.state, &cluster.bundles, cluster.now, timing()),
        Step::Issue
    );
    let state = apply_step(&cluster.state, Step::Issue, cluster.now, || issue(cluster.now)).unwrap();
    assert!(state.current.unwrap().not_before <= cluster.now);
}

#[test]
fn a_certificate_for_other_names_is_ignored() {
    let state = CertificateState {
        current: Some(issue(start()).unwrap()),
        ..CertificateState::default()
    };
    let own = "trawl-webhook.trawl-system.svc".to_owned();
    assert!(
        state
            .current
            .as_ref()
            .unwrap()
            .is_valid_for(std::slice::from_ref(&own))
    );
    assert_eq!(state.clone().only_valid_for(std::slice::from_ref(&own)), state);
    let other = "trawl-webhook.elsewhere.svc".to_owned();
    assert_eq!(
        state.clone().only_valid_for(&[own, other]),
        CertificateState::default()
    );
    let address = IssuedCertificate::for_webhooks(&["127.0.0.1".into()], start(), HOUR).unwrap();
    assert!(address.is_valid_for(&["127.0.0.1".into()]));
}

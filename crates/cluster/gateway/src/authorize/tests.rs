use std::sync::atomic::{AtomicI64, Ordering};

use http::{HeaderMap, header};
use k8s_openapi::api::authentication::v1::UserInfo;
use serde_json::json;

use super::*;
use trawl_fixtures::capture;

const CONTENT: [u8; 1000] = [0; 1000];
const SOURCE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

fn manifest() -> trawl_artifact::manifest::Manifest {
    capture::manifest("trawl-system", "j", "u-1", &CONTENT)
}

fn trust() -> Trust {
    Trust {
        store_profile: "main".into(),
        keys: trawl_artifact::signature::TrustedKeys::parse(&[capture::PUBLIC_KEY]).expect("key"),
    }
}

/// A backend with fixed answers, which records the requests.
struct FakeBackend {
    requests: Mutex<Vec<&'static str>>,
    token: Result<bool, ()>,
    access: Result<bool, ()>,
    is_administrator: bool,
    phase: Result<Option<&'static str>, ()>,
    size: Result<Option<u64>, ()>,
    ledger: Result<(), ()>,
    records: Mutex<Vec<Entry>>,
    clock: AtomicI64,
    seconds_per_request: i64,
}

fn healthy() -> FakeBackend {
    FakeBackend {
        requests: Mutex::default(),
        token: Ok(true),
        access: Ok(true),
        is_administrator: false,
        phase: Ok(Some("Completed")),
        size: Ok(Some(1000)),
        ledger: Ok(()),
        records: Mutex::default(),
        clock: AtomicI64::new(0),
        seconds_per_request: 0,
    }
}

const DEADLINE: i64 = 400;
/// In place of a phase: a Failed job that keeps an unverified file.
const UNVERIFIED: &str = "unverified";

impl FakeBackend {
    fn count(&self, what: &'static str) {
        self.requests.lock().push(what);
        self.clock.fetch_add(self.seconds_per_request, Ordering::Relaxed);
    }
}

fn or_outage<T>(answer: &Result<T, ()>) -> Result<&T, String> {
    answer
        .as_ref()
        .map_err(|()| "connection refused by 10.1.2.3".to_owned())
}

impl Backend for FakeBackend {
    fn now(&self) -> Timestamp {
        Timestamp::from_second(self.clock.load(Ordering::Relaxed)).expect("time")
    }

    async fn review_token(&self, _: &BearerToken) -> Result<TokenReviewStatus, String> {
        self.count("token");
        let user = UserInfo {
            username: Some("ana".into()),
            ..UserInfo::default()
        };
        Ok(TokenReviewStatus {
            authenticated: Some(*or_outage(&self.token)?),
            audiences: Some(vec!["trawl-artifact-gateway".into()]),
            user: Some(user),
            error: None,
        })
    }

    async fn redeem_ticket(&self, _: &str, _: Access<'_>) -> Result<Identity, ApiError> {
        self.count("ticket");
        Ok(Identity {
            username: "ana".into(),
            ..Identity::default()
        })
    }

    async fn review_access(
        &self,
        caller: &Identity,
        access: Access<'_>,
    ) -> Result<SubjectAccessReviewStatus, String> {
        self.count("access");
        assert_eq!(caller.username, "ana");
        Ok(SubjectAccessReviewStatus {
            allowed: match access {
                Access::Unverified(_) => self.is_administrator,
                _ => *or_outage(&self.access)?,
            },
            ..Default::default()
        })
    }

    async fn get_job(&self, target: &Target) -> Result<Option<CaptureJob>, String> {
        self.count("job");
        let Some(phase) = or_outage(&self.phase)? else {
            return Ok(None);
        };
        let key = trawl_artifact::keys::capture_key(target.namespace(), "u-1");
        let mut job = json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
            "metadata": {"name": target.name(), "namespace": target.namespace(), "uid": "u-1", "generation": 1},
            "spec": {"tapRef": {"name": "t"}, "duration": "10s", "maxSize": "1Mi"},
            "status": {
                "phase": phase, "sha256": manifest().sha256,
                "retentionDeadline": Timestamp::from_second(DEADLINE).expect("time").to_string(),
                "artifact": {"profile": "main", "key": key, "versionID": "v-1", "verifiedAt": "1970-01-01T00:00:00Z"},
                "conditions": [{"type": "Downloadable", "status": "True", "reason": "Downloadable", "message": "",
                                "observedGeneration": 1, "lastTransitionTime": "1970-01-01T00:00:00Z"}],
            },
        });
        if *phase == UNVERIFIED {
            job["status"] =
                json!({"phase": "Failed", "retentionDeadline": job["status"]["retentionDeadline"]});
        }
        Ok(Some(serde_json::from_value(job).expect("job")))
    }

    async fn object_size(&self, key: &str, version: Option<&str>) -> Result<Option<u64>, String> {
        self.count("head");
        assert_eq!(key, "captures/trawl-system/u-1/capture.pcapng");
        assert_eq!(version, (self.phase != Ok(Some(UNVERIFIED))).then_some("v-1"));
        Ok(*or_outage(&self.size)?)
    }

    async fn read_manifest(&self, _: &str) -> Result<Option<Vec<u8>>, String> {
        Ok(Some(capture::signed_json(manifest())))
    }

    async fn record(&self, entry: Entry) -> Result<(), String> {
        self.count("record");
        or_outage(&self.ledger)?;
        self.records.lock().push(entry);
        Ok(())
    }
}

fn target() -> Target {
    Target::parse("trawl-system", "trawl-system", "j", Part::Capture).expect("target")
}

fn token(header_value: Option<&str>) -> Result<BearerToken, ApiError> {
    let mut headers = HeaderMap::new();
    if let Some(value) = header_value {
        headers.insert(header::AUTHORIZATION, value.parse().expect("header"));
    }
    BearerToken::from_headers(&headers)
}

fn rate_limits() -> Mutex<RateLimits> {
    Mutex::new(RateLimits::new(Instant::now()))
}

async fn request(backend: &FakeBackend, limits: &Mutex<RateLimits>) -> Result<Grant, ApiError> {
    authorize(
        backend,
        limits,
        &trust(),
        &target(),
        "r-1",
        SOURCE,
        token(Some("Bearer t")),
    )
    .await
    .outcome
}

#[tokio::test]
async fn ticket_replaces_the_token_review_and_no_other_check() {
    let backend = healthy();
    let ticket = token(Some("Bearer trawl-ticket.00"));
    let decision = authorize(
        &backend,
        &rate_limits(),
        &trust(),
        &target(),
        "r-1",
        SOURCE,
        ticket,
    )
    .await;
    assert!(decision.outcome.is_ok());
    assert_eq!(
        *backend.requests.lock(),
        ["ticket", "access", "job", "head", "record"]
    );
}

#[tokio::test]
async fn each_error_ends_the_request_at_its_own_step() {
    let table: Vec<(FakeBackend, Option<ErrorCode>, &[&str])> = vec![
        (healthy(), None, &["token", "access", "job", "head", "record"]),
        (
            FakeBackend {
                token: Ok(false),
                ..healthy()
            },
            Some(ErrorCode::Unauthenticated),
            &["token"],
        ),
        (
            FakeBackend {
                token: Err(()),
                ..healthy()
            },
            Some(ErrorCode::Unavailable),
            &["token"],
        ),
        (
            FakeBackend {
                access: Ok(false),
                ..healthy()
            },
            Some(ErrorCode::Forbidden),
            &["token", "access", "record"],
        ),
        (
            FakeBackend {
                access: Ok(false),
                ledger: Err(()),
                ..healthy()
            },
            Some(ErrorCode::Forbidden),
            &["token", "access", "record"],
        ),
        (
            FakeBackend {
                ledger: Err(()),
                ..healthy()
            },
            Some(ErrorCode::Unavailable),
            &["token", "access", "job", "head", "record"],
        ),
        (
            FakeBackend {
                access: Err(()),
                ..healthy()
            },
            Some(ErrorCode::Unavailable),
            &["token", "access"],
        ),
        (
            FakeBackend {
                phase: Ok(None),
                ..healthy()
            },
            Some(ErrorCode::NotFound),
            &["token", "access", "job"],
        ),
        (
            FakeBackend {
                phase: Err(()),
                ..healthy()
            },
            Some(ErrorCode::Unavailable),
            &["token", "access", "job"],
        ),
        (
            FakeBackend {
                phase: Ok(Some("Storing")),
                ..healthy()
            },
            Some(ErrorCode::NotDownloadable),
            &["token", "access", "job"],
        ),
        (
            FakeBackend {
                phase: Ok(Some("Expired")),
                ..healthy()
            },
            Some(ErrorCode::Expired),
            &["token", "access", "job"],
        ),
        (
            FakeBackend {
                size: Ok(None),
                ..healthy()
            },
            Some(ErrorCode::NotFound),
            &["token", "access", "job", "head"],
        ),
        (
            FakeBackend {
                size: Err(()),
                ..healthy()
            },
            Some(ErrorCode::Unavailable),
            &["token", "access", "job", "head"],
        ),
    ];
    for (backend, code, requests) in table {
        let outcome = request(&backend, &rate_limits()).await;
        assert_eq!(outcome.as_ref().err().map(|r| r.code), code, "{outcome:?}");
        assert_eq!(*backend.requests.lock(), requests, "{code:?}");
        if let Err(error) = outcome {
            assert!(!error.message.contains("10.1.2.3"), "{}", error.message);
        }
    }
}

#[tokio::test]
async fn without_a_token_the_api_server_is_not_called() {
    let backend = healthy();
    let decision = authorize(
        &backend,
        &rate_limits(),
        &trust(),
        &target(),
        "r-1",
        SOURCE,
        token(None),
    )
    .await;
    assert_eq!(
        decision.outcome.expect_err("refused").code,
        ErrorCode::Unauthenticated
    );
    assert!(decision.caller.is_none());
    assert!(backend.requests.lock().is_empty());
}

#[tokio::test]
async fn limits_precede_the_token_review_and_the_access_review() {
    let limits = rate_limits();
    let backend = healthy();
    for _ in 0..10 {
        request(&backend, &limits).await.expect("within the burst");
    }
    backend.requests.lock().clear();
    let error = request(&backend, &limits).await.expect_err("limited");
    assert_eq!(error.code, ErrorCode::RateLimited);
    assert!(error.retry_after.is_some());
    assert_eq!(*backend.requests.lock(), ["token"], "authenticated, and no more");

    // The bucket refills while it is drained.
    while limits.lock().check_review(SOURCE, Instant::now()).is_ok() {}
    backend.requests.lock().clear();
    assert_eq!(
        request(&backend, &limits).await.expect_err("limited").code,
        ErrorCode::RateLimited
    );
    assert!(backend.requests.lock().is_empty(), "no request");
}

#[tokio::test]
async fn the_ttl_is_computed_after_the_store_and_the_ledger() {
    let brisk = FakeBackend {
        seconds_per_request: 50,
        ..healthy()
    };
    assert_eq!(
        request(&brisk, &rate_limits()).await.expect("grant").ttl,
        Duration::from_secs(150)
    );
    let slow = FakeBackend {
        seconds_per_request: 80,
        ..healthy()
    };
    assert_eq!(
        request(&slow, &rate_limits()).await.expect_err("too late").code,
        ErrorCode::Expired
    );
}

#[tokio::test]
async fn granted_and_denied_downloads_are_recorded() {
    use trawl_audit::{Action, Decision};
    for (access, decision, reason, uid) in [
        (true, Decision::Allowed, "Downloadable", "u-1"),
        (false, Decision::Denied, "Forbidden", ""),
    ] {
        let backend = FakeBackend {
            access: Ok(access),
            ..healthy()
        };
        assert_eq!(request(&backend, &rate_limits()).await.is_ok(), access);
        let records = backend.records.lock();
        let [entry] = records.as_slice() else {
            panic!("{records:?}");
        };
        assert_eq!(
            (entry.action, entry.decision, entry.reason.as_str()),
            (Action::ArtifactDownload, decision, reason)
        );
        assert_eq!(
            (entry.resource.name.as_str(), entry.resource.uid.as_str()),
            ("j", uid)
        );
        assert_eq!(entry.actor.username, "ana");
        assert_eq!(
            (entry.request_id.as_str(), entry.stable_key.as_str()),
            ("r-1", "download/r-1")
        );
        assert_eq!(entry.initiated_by, "trawl-gateway");
    }
}

#[tokio::test]
async fn unverified_file_is_only_for_administrators_who_ask_for_it() {
    use ErrorCode::{Expired, Forbidden, NotDownloadable};
    let asks = "unverified=true";
    for (phase, query, may_download, is_administrator, now, refusal) in [
        (UNVERIFIED, asks, true, true, 0, None),
        (UNVERIFIED, asks, true, false, 0, Some(Forbidden)),
        (UNVERIFIED, asks, false, true, 0, Some(Forbidden)),
        (UNVERIFIED, asks, true, true, DEADLINE, Some(Expired)),
        (UNVERIFIED, "", true, true, 0, Some(NotDownloadable)),
        (UNVERIFIED, "partial=true", true, true, 0, Some(NotDownloadable)),
        ("Completed", asks, true, true, 0, Some(NotDownloadable)),
        ("Failed", asks, true, true, 0, Some(NotDownloadable)),
    ] {
        let backend = FakeBackend {
            phase: Ok(Some(phase)),
            access: Ok(may_download),
            is_administrator,
            clock: now.into(),
            ..healthy()
        };
        let (target, token) = (target().with_query(Some(query)), token(Some("Bearer t")));
        let outcome = authorize(&backend, &rate_limits(), &trust(), &target, "r-1", SOURCE, token)
            .await
            .outcome;
        assert_eq!(
            outcome.as_ref().err().map(|error| error.code),
            refusal,
            "{phase} {query}"
        );
        assert!(
            outcome
                .iter()
                .all(|grant| grant.artifact.is_unverified && grant.artifact.sha256.is_none())
        );
        let reasons = Vec::from_iter(backend.records.lock().iter().map(|entry| entry.reason.clone()));
        let recorded: &[&str] = match refusal {
            None => &["Unverified"],
            Some(Forbidden) => &["Forbidden"],
            Some(_) => &[],
        };
        assert_eq!(reasons, recorded);
    }
}

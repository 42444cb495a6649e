use k8s_openapi::api::authentication::v1::UserInfo;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

use super::*;

fn at(text: &str) -> Timestamp {
    text.parse().expect("timestamp")
}

const NOW: &str = "2026-03-01T12:00:00Z";
const HASH: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// A job that may be downloaded, with `change` merged into its status.
fn job(change: Value) -> CaptureJob {
    let mut status = json!({
        "phase": "Completed",
        "sha256": HASH,
        "retentionDeadline": "2026-03-02T12:00:00Z",
        "artifact": {"profile": "main", "key": "captures/trawl-system/u-1/capture.pcapng", "verifiedAt": NOW},
        "conditions": [{"type": "Downloadable", "status": "True", "reason": "Downloadable", "message": "",
                        "observedGeneration": 3, "lastTransitionTime": NOW}],
    });
    for (key, value) in change.as_object().expect("object") {
        status[key] = value.clone();
    }
    serde_json::from_value(json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
        "metadata": {"name": "j", "namespace": "trawl-system", "uid": "u-1", "generation": 3},
        "spec": {"tapRef": {"name": "t"}, "duration": "10s", "maxSize": "1Mi"},
        "status": status,
    }))
    .expect("job")
}

fn target(part: Part) -> Target {
    Target::parse("trawl-system", "trawl-system", "j", part).expect("target")
}

#[test]
fn partial_artifact_is_served_on_request_until_it_expires() {
    let (target, mut failed) = (target(Part::Capture), job(json!({"phase": "Failed"})));
    let partial = target.clone().with_query(Some("a=b&partial=true"));
    assert!(
        artifact(&failed, "main", &partial, at(NOW)).is_err(),
        "not verified"
    );
    failed.status.as_mut().unwrap().conditions[0].type_ = "ArtifactVerified".into();
    assert!(artifact(&failed, "main", &partial, at(NOW)).unwrap().is_partial);
    assert!(
        artifact(&failed, "main", &target, at(NOW))
            .unwrap_err()
            .message
            .contains("--partial")
    );
    let late = artifact(&failed, "main", &partial, at("2026-03-03T00:00:00Z"));
    assert_eq!(late.unwrap_err().code, ErrorCode::Expired);
    assert!(
        !artifact(&job(json!({})), "main", &partial, at(NOW))
            .unwrap()
            .is_partial
    );
}

#[test]
fn status_must_agree_with_the_signed_manifest() {
    use trawl_fixtures::capture;
    let keys = TrustedKeys::parse(&[capture::PUBLIC_KEY]).unwrap();
    let check = |json: Vec<u8>, size| manifest(&job(json!({})), &json, &keys, Some(size)).is_ok();
    let true_one = capture::manifest("trawl-system", "j", "u-1", b"");
    assert!(check(capture::signed_json(true_one.clone()), 0));
    assert!(!check(capture::signed_json(true_one.clone()), 1), "another size");
    assert!(!check(true_one.to_json().unwrap(), 0), "not signed");
    let changes: [fn(&mut Manifest); 4] = [
        |m| m.outcome = Outcome::Failed,
        |m| m.sha256 = "0".repeat(64),
        |m| m.job.name = "other".into(),
        |m| m.job.uid = "u-2".into(),
    ];
    for change in changes {
        let mut other = true_one.clone();
        change(&mut other);
        assert!(!check(capture::signed_json(other), 0));
    }
}

fn downloadable(status: &str, reason: &str, generation: i64) -> Value {
    json!({"conditions": [{"type": "Downloadable", "status": status, "reason": reason, "message": "",
                           "observedGeneration": generation, "lastTransitionTime": NOW}]})
}

#[test]
fn a_job_is_downloadable_only_when_every_condition_is_met() {
    let table: Vec<(Value, Result<(), ErrorCode>)> = vec![
        (json!({}), Ok(())),
        (json!({"phase": "Expired"}), Err(ErrorCode::Expired)),
        (
            json!({"retentionDeadline": "2026-03-01T12:00:00Z"}),
            Err(ErrorCode::Expired),
        ),
        (json!({"retentionDeadline": "2026-03-01T12:00:00.001Z"}), Ok(())),
        (downloadable("False", "Expired", 3), Err(ErrorCode::Expired)),
        (json!({"phase": "Pending"}), Err(ErrorCode::NotDownloadable)),
        (json!({"phase": "Capturing"}), Err(ErrorCode::NotDownloadable)),
        (json!({"phase": "Storing"}), Err(ErrorCode::NotDownloadable)),
        (json!({"phase": "Failed"}), Err(ErrorCode::NotDownloadable)),
        (json!({"phase": null}), Err(ErrorCode::NotDownloadable)),
        (
            downloadable("False", "NotDownloadable", 3),
            Err(ErrorCode::NotDownloadable),
        ),
        (
            downloadable("Unknown", "Pending", 3),
            Err(ErrorCode::NotDownloadable),
        ),
        (
            downloadable("True", "Downloadable", 2),
            Err(ErrorCode::NotDownloadable),
        ),
        (json!({"conditions": []}), Err(ErrorCode::NotDownloadable)),
        (json!({"artifact": null}), Err(ErrorCode::NotDownloadable)),
        (json!({"sha256": null}), Err(ErrorCode::NotDownloadable)),
        (
            json!({"sha256": HASH.to_uppercase()}),
            Err(ErrorCode::NotDownloadable),
        ),
        (
            json!({"retentionDeadline": null}),
            Err(ErrorCode::NotDownloadable),
        ),
    ];
    for (change, expected) in table {
        let outcome = artifact(&job(change.clone()), "main", &target(Part::Capture), at(NOW));
        assert_eq!(outcome.map(|_| ()).map_err(|r| r.code), expected, "{change}");
    }
}

#[test]
fn a_status_that_names_the_artifact_of_another_job_is_rejected() {
    for (key, profile) in [
        ("captures/trawl-system/u-2/capture.pcapng", "main"),
        ("captures/trawl-system/u-1/../u-2/capture.pcapng", "main"),
        ("captures/trawl-system/u-1/capture.pcapng", "other"),
    ] {
        let change = json!({"artifact": {"profile": profile, "key": key, "verifiedAt": NOW}});
        let error = artifact(&job(change), "main", &target(Part::Capture), at(NOW)).expect_err("refused");
        assert_eq!(error.code, ErrorCode::NotDownloadable, "{key} {profile}");
        assert!(!error.message.contains("u-2"), "the foreign key is not echoed");
    }
}

#[test]
fn the_manifest_is_beside_the_capture_and_has_no_hash() {
    let found = artifact(&job(json!({})), "main", &target(Part::Manifest), at(NOW)).expect("artifact");
    assert_eq!(found.key, "captures/trawl-system/u-1/manifest.json");
    assert_eq!(found.sha256, None);
}

#[test]
fn a_job_without_status_is_not_downloadable() {
    let mut bare = job(json!({}));
    bare.status = None;
    assert_eq!(
        artifact(&bare, "main", &target(Part::Capture), at(NOW))
            .expect_err("refused")
            .code,
        ErrorCode::NotDownloadable
    );
}

#[test]
fn a_link_lasts_five_minutes_and_never_past_the_deadline() {
    let table = [
        ("2026-03-02T12:00:00Z", Some(300)),
        ("2026-03-01T12:05:00Z", Some(300)),
        ("2026-03-01T12:04:59.9Z", Some(299)),
        ("2026-03-01T12:00:01Z", Some(1)),
        ("2026-03-01T12:00:00.9Z", None),
        ("2026-03-01T12:00:00Z", None),
        ("2026-03-01T11:00:00Z", None),
    ];
    for (deadline, seconds) in table {
        assert_eq!(
            link_ttl(at(deadline), at(NOW)).ok(),
            seconds.map(Duration::from_secs),
            "{deadline}"
        );
    }
    let late = link_ttl(at("2026-03-01T12:00:02.1Z"), at("2026-03-01T12:00:00.5Z"));
    assert_eq!(late.ok(), Some(Duration::from_secs(1)));
    assert_eq!(Time(at(NOW)).0, at(NOW));
}

fn review(authenticated: bool, audiences: Option<&[&str]>, username: &str) -> TokenReviewStatus {
    TokenReviewStatus {
        authenticated: Some(authenticated),
        audiences: audiences.map(|list| list.iter().map(ToString::to_string).collect()),
        user: Some(UserInfo {
            username: Some(username.into()),
            ..UserInfo::default()
        }),
        error: None,
    }
}

#[test]
fn a_token_must_be_valid_for_the_audience_of_the_gateway() {
    let ours = &["trawl-artifact-gateway"][..];
    assert_eq!(
        identity(review(true, Some(ours), "ana"))
            .expect("identity")
            .username,
        "ana"
    );
    for status in [
        review(false, Some(ours), "ana"),
        review(true, None, "ana"),
        review(true, Some(&[]), "ana"),
        review(true, Some(&["https://kubernetes.default.svc"]), "ana"),
        review(true, Some(ours), ""),
        TokenReviewStatus {
            user: None,
            ..review(true, Some(ours), "ana")
        },
        TokenReviewStatus::default(),
    ] {
        assert_eq!(
            identity(status.clone()).expect_err("refused").code,
            ErrorCode::Unauthenticated,
            "{status:?}"
        );
    }
}

#[test]
fn access_must_be_allowed_and_not_denied() {
    let status = |allowed, denied| SubjectAccessReviewStatus {
        allowed,
        denied,
        ..Default::default()
    };
    let access = |status: &_| access(status, Access::Search { namespace: "ns" });
    assert!(access(&status(true, None)).is_ok());
    assert!(access(&status(true, Some(false))).is_ok());
    for refused in [
        status(false, None),
        status(true, Some(true)),
        status(false, Some(true)),
    ] {
        assert_eq!(access(&refused).expect_err("refused").code, ErrorCode::Forbidden);
    }
}

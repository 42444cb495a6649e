use std::sync::Arc;

use axum::body::Body;
use base64::Engine as _;
use proptest::prelude::*;
use serde_json::{Value, json};
use trawl_admission::review::{AdmissionRequest, AdmissionResponse, Malformed};
use trawl_api::FieldProblem;
use trawl_api::webhooks::{HOOKED, Hooked, Purpose};
use trawl_audit::LedgerError;
use trawl_serve::connections::Source;
use trawl_serve::shares::{Permit, Shares};

use super::budget::{MAX_BODY_BYTES, Reservation};
use super::denial;

fn review(change: impl FnOnce(&mut Value)) -> Vec<u8> {
    let mut review = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "request": {
            "uid": "0c9a8d74-9cb7-44dd-b98e-09fd62def2f4",
            "kind": {"group": "trawl.cloud", "version": "v1alpha1", "kind": "NetworkTap"},
            "resource": {"group": "trawl.cloud", "version": "v1alpha1", "resource": "networktaps"},
            "name": "mirror", "namespace": "trawl-system", "operation": "CREATE",
            "userInfo": {"username": "alice", "groups": ["g"], "extra": {"k": ["v"]}},
            "object": {"spec": {}}, "oldObject": null, "dryRun": false, "options": null,
        },
    });
    change(&mut review);
    review.to_string().into_bytes()
}

#[test]
fn errors_of_malformed_bodies_do_not_repeat_them() {
    let bodies = [
        b"hunter2".to_vec(),
        review(|r| r["apiVersion"] = "admission.k8s.io/v1beta1".into()),
        review(|r| r["kind"] = "Pod".into()),
        review(|r| r["request"] = Value::Null),
        review(|r| r["request"]["uid"] = "".into()),
        review(|r| r["request"]["uid"] = "hunter2\n".into()),
        review(|r| r["request"]["userInfo"] = "hunter2".into()),
        review(|r| r["request"]["operation"] = json!(7)),
    ];
    for body in bodies {
        let why = AdmissionRequest::read(&body).unwrap_err().to_string();
        assert!(why.contains("AdmissionReview"), "{why}");
        assert!(!why.contains("hunter2"), "{why}");
    }
}

#[test]
fn a_path_accepts_only_its_own_kind_version_and_operations() {
    let belongs = |change: fn(&mut Value), purpose| {
        let request = AdmissionRequest::read(&review(change)).unwrap();
        request.check_path(&HOOKED[0], purpose).is_none()
    };
    assert!(belongs(|_| (), Purpose::Validate));
    assert!(belongs(|_| (), Purpose::Mutate));
    assert!(belongs(
        |r| r["request"]["operation"] = "DELETE".into(),
        Purpose::Validate
    ));
    assert!(!belongs(
        |r| r["request"]["operation"] = "DELETE".into(),
        Purpose::Mutate
    ));
    assert!(!belongs(
        |r| r["request"]["operation"] = "CONNECT".into(),
        Purpose::Validate
    ));
    assert!(!belongs(
        |r| r["request"]["kind"]["kind"] = "CaptureJob".into(),
        Purpose::Validate
    ));
    assert!(!belongs(
        |r| r["request"]["kind"]["version"] = "v1".into(),
        Purpose::Validate
    ));
    assert!(!belongs(
        |r| r["request"]["subResource"] = "status".into(),
        Purpose::Validate
    ));
    assert!(!belongs(
        |r| r["request"]["resource"]["group"] = "apps".into(),
        Purpose::Validate
    ));
}

#[test]
fn a_denial_contains_every_problem_in_its_message_and_by_field() {
    let problem = |field: &str, message: &str| FieldProblem {
        field: field.into(),
        message: message.into(),
    };
    let problems = vec![problem("spec.filter", "a"), problem("spec.maxSize", "b")];
    let request = AdmissionRequest::read(&review(|_| ())).unwrap();
    let answer = AdmissionResponse::Denied(denial::from_problems(problems, vec!["w".into()], false));
    let told = &answer.to_review(&request)["response"];
    assert_eq!(told["uid"], "0c9a8d74-9cb7-44dd-b98e-09fd62def2f4");
    assert_eq!(
        (&told["allowed"], &told["warnings"]),
        (&json!(false), &json!(["w"]))
    );
    let status = &told["status"];
    assert_eq!(
        (&status["code"], &status["reason"]),
        (&json!(422), &json!("Invalid"))
    );
    assert_eq!(status["message"], "spec.filter: a; spec.maxSize: b");
    assert_eq!(status["details"]["causes"][1]["field"], "spec.maxSize");
    assert_eq!(status["details"]["name"], "mirror");
}

#[test]
fn a_patch_is_encoded_in_base64_and_omitted_when_empty() {
    let request = AdmissionRequest::read(&review(|_| ())).unwrap();
    let admitted = |patch| AdmissionResponse::Allowed {
        patch,
        warnings: Vec::new(),
    };
    let told = admitted(vec![json!({"op": "add", "path": "/a", "value": 1})]).to_review(&request);
    let patch = told["response"]["patch"].as_str().unwrap();
    let patch = base64::engine::general_purpose::STANDARD.decode(patch).unwrap();
    assert_eq!(patch, br#"[{"op":"add","path":"/a","value":1}]"#);
    assert_eq!(told["response"]["patchType"], "JSONPatch");
    assert!(
        admitted(Vec::new()).to_review(&request)["response"]
            .get("patch")
            .is_none()
    );
}

#[test]
fn an_unavailable_ledger_is_reported_with_a_remedy_and_without_secrets() {
    let error = LedgerError::Unavailable("password=hunter2: No space left on device".into());
    let denial = denial::not_recorded(&error);
    assert!(
        denial.message.starts_with("AuditUnavailable: "),
        "{}",
        denial.message
    );
    assert!(
        denial.message.contains("docs/operate/audit.md"),
        "{}",
        denial.message
    );
    assert!(!denial.message.contains("hunter2"), "{}", denial.message);
}

/// A ledger whose commits fail.
struct UnavailableLedger;

#[async_trait::async_trait]
impl trawl_audit::Ledger for UnavailableLedger {
    async fn commit(&self, _: trawl_audit::Entry) -> Result<trawl_audit::Record, LedgerError> {
        Err(LedgerError::Unavailable("down".into()))
    }

    async fn health(&self) -> Result<(), LedgerError> {
        Err(LedgerError::Unavailable("down".into()))
    }
}

fn webhooks() -> super::Webhooks {
    let rules = trawl_admission::Rules {
        namespace: "trawl-system".into(),
        worker: "w".into(),
        retention_administrators: Vec::new(),
        retention_ceiling: std::time::Duration::from_secs(3600),
        providers: Vec::new(),
    };
    let config = kube::Config::new("http://127.0.0.1:1".parse().unwrap());
    trawl_kube::client::install_crypto();
    let client = kube::Client::try_from(config).unwrap();
    let taps = super::Taps::new(kube::Api::namespaced(client.clone(), "trawl-system"));
    super::Webhooks::new(
        rules,
        Arc::new(UnavailableLedger),
        taps,
        super::Permissions::new(client),
        jiff::Timestamp::now,
    )
}

async fn answer(
    webhooks: &super::Webhooks,
    hooked: &Hooked,
    purpose: Purpose,
    body: &[u8],
) -> Result<Value, Malformed> {
    let mut memory = Reservation {
        until_sent: Shares::new(1, 1).try_acquire(()).unwrap(),
        until_decided: None,
    };
    webhooks
        .review(hooked, purpose, body.to_vec().into(), "", &mut memory)
        .await
}

#[tokio::test]
async fn a_request_to_the_wrong_path_is_denied_without_a_record() {
    let body = review(|_| ());
    let told = answer(&webhooks(), &HOOKED[3], Purpose::Validate, &body)
        .await
        .unwrap();
    assert_eq!(told["response"]["allowed"], false);
    assert_eq!(told["response"]["status"]["code"], 400);
}

#[tokio::test]
async fn without_a_ledger_allowed_requests_are_denied() {
    let deletion = |namespace: &'static str| {
        review(move |r| {
            r["request"]["operation"] = "DELETE".into();
            r["request"]["namespace"] = namespace.into();
        })
    };
    let told = async |body: Vec<u8>| {
        answer(&webhooks(), &HOOKED[0], Purpose::Validate, &body)
            .await
            .unwrap()
    };
    let unrecorded = told(deletion("trawl-system")).await;
    assert_eq!(unrecorded["response"]["status"]["code"], 500);
    let text = unrecorded["response"]["status"]["message"].as_str().unwrap();
    assert!(text.starts_with("AuditUnavailable"), "{text}");
    let refused = told(review(|_| ())).await;
    assert_eq!(refused["response"]["status"]["code"], 422, "{refused}");
    let dry = told(review(|r| {
        r["request"]["operation"] = "DELETE".into();
        r["request"]["dryRun"] = true.into();
    }));
    assert_eq!(
        dry.await["response"]["allowed"],
        true,
        "what is not done is not recorded"
    );
}

#[tokio::test]
async fn invalid_names_of_taps_are_not_looked_up() {
    let asked = Arc::new(std::sync::Mutex::new(Vec::new()));
    let seen = asked.clone();
    let server = tower::service_fn(move |request: http::Request<kube::client::Body>| {
        seen.lock().unwrap().push(request.uri().to_string());
        let body =
            br#"{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"NotFound","code":404}"#;
        let answer = http::Response::builder().status(404);
        let answer = answer.body(kube::client::Body::from(body.to_vec())).unwrap();
        async { Ok::<_, std::convert::Infallible>(answer) }
    });
    let client = kube::Client::new(server, "trawl-system");
    let taps = super::Taps::new(kube::Api::namespaced(client, "trawl-system"));
    for name in ["../../secrets/x", "mirror?watch=true", "", "mirror/status"] {
        assert_eq!(
            taps.look_up(name).await,
            trawl_admission::TapReference::Unknown,
            "{name}"
        );
    }
    assert_eq!(
        taps.look_up("mirror").await,
        trawl_admission::TapReference::Missing
    );
    let asked = asked.lock().unwrap();
    assert!(
        matches!(asked.as_slice(), [one] if one.ends_with("/networktaps/mirror")),
        "{asked:?}"
    );
}

/// Calls a mutating webhook from the address 192.0.2.`host`.
async fn post(router: &axum::Router, host: u8, length: Option<usize>, body: Body) -> http::Response<Body> {
    let mut request =
        http::Request::post(HOOKED[0].path(Purpose::Mutate)).extension(Source([192, 0, 2, host].into()));
    if let Some(length) = length {
        request = request.header("content-length", length);
    }
    tower::ServiceExt::oneshot(router.clone(), request.body(body).unwrap())
        .await
        .unwrap()
}

#[tokio::test]
async fn large_and_slow_bodies_block_only_their_own_source() {
    let router = super::server::router(Arc::new(webhooks()), None);
    let never = || Body::from_stream(futures::stream::pending::<std::io::Result<Vec<u8>>>());
    let status = async |host, length, body| post(&router, host, length, body).await.status().as_u16();
    assert_eq!(status(1, Some(MAX_BODY_BYTES + 1), never()).await, 413);
    assert_eq!(status(1, None, never()).await, 411);
    assert_eq!(
        status(1, Some(10), review(|_| ()).into()).await,
        400,
        "longer than said"
    );
    // The two addresses of a dual-stack pod ask for more than the whole budget.
    let slow = (0..20).map(|n| status(n % 2, Some(MAX_BODY_BYTES), never()));
    let body = review(|_| ());
    let (slow, other) = tokio::join!(
        futures::future::join_all(slow),
        status(2, Some(body.len()), body.into())
    );
    assert_eq!((slow[0], slow[19], other), (408, 503, 200));
}

#[tokio::test]
async fn unread_response_counts_against_its_source() {
    let router = super::server::router(Arc::new(webhooks()), None);
    let call = || post(&router, 1, Some(MAX_BODY_BYTES), review(|_| ()).into());
    let unread = call().await;
    assert_eq!(call().await.status(), 503);
    drop(unread);
    assert_eq!(call().await.status(), 200);
}

/// Calls a webhook of taps from one address, and returns the response or the status of the rejection.
async fn call(router: &axum::Router, purpose: Purpose, body: Vec<u8>) -> Result<Value, u16> {
    let request = http::Request::post(HOOKED[0].path(purpose))
        .extension(Source([192, 0, 2, 1].into()))
        .header("content-length", body.len());
    let response = tower::ServiceExt::oneshot(router.clone(), request.body(Body::from(body)).unwrap());
    let (head, body) = response.await.unwrap().into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let review = serde_json::from_slice::<Value>(&body).map_err(|_| head.status.as_u16());
    Ok(review?["response"].take())
}

#[tokio::test]
async fn body_that_grows_too_much_when_parsed_is_refused() {
    let router = super::server::router(Arc::new(webhooks()), None);
    for item in [r#"{"":0},"#, "[[0]],", "0,", r#""\"",{"":0},"#] {
        let body = format!(
            r#"{{"request":{{"object":[{}0]}}}}"#,
            item.repeat((3 << 20) / item.len())
        );
        assert_eq!(
            call(&router, Purpose::Mutate, body.into()).await,
            Err(413),
            "{item}"
        );
    }
}

fn tap_with_filter(filter: &str) -> Value {
    let tap = include_str!("../../../../formats/api/tests/fixtures/v1alpha1/networktap-full-analyzers.json");
    let mut tap: Value = serde_json::from_str(tap).unwrap();
    tap["spec"]["analyzers"]["zeek"]["filter"] = filter.into();
    tap
}

#[tokio::test]
async fn largest_tap_that_etcd_stores_can_be_changed() {
    fn fields(value: &Value) -> Value {
        let members = value.as_object().into_iter().flatten();
        let items = value.as_array().into_iter().flatten();
        let members = members.map(|(name, value)| (format!("f:{name}"), fields(value)));
        let items = items.map(|item| (format!("k:{}", json!({"name": item["name"]})), fields(item)));
        members.chain(items).collect()
    }
    let [old, new] = ["tcp", "udp"].map(|filter| {
        let mut tap = tap_with_filter(filter);
        let target = tap["status"]["targets"][0].take();
        let manager = json!({"manager": "trawl-sensor", "operation": "Apply", "subresource": "status",
            "apiVersion": "trawl.cloud/v1alpha1", "time": "2026-01-01T00:00:00Z", "fieldsType": "FieldsV1",
            "fieldsV1": fields(&json!({"status": {"targets": [target]}}))});
        let nodes = (1536 << 10) / format!("{target}{manager}").len();
        assert!(nodes >= 500, "{nodes}");
        tap["status"]["targets"] = vec![target; nodes].into();
        tap["metadata"]["managedFields"] = vec![manager; nodes].into();
        tap
    });
    let body = review(|r| {
        r["request"]["operation"] = "UPDATE".into();
        r["request"]["dryRun"] = true.into();
        (r["request"]["oldObject"], r["request"]["object"]) = (old, new);
    });
    let router = super::server::router(Arc::new(webhooks()), None);
    for purpose in [Purpose::Mutate, Purpose::Validate] {
        let response = call(&router, purpose, body.clone()).await.unwrap();
        assert_eq!(response["allowed"], true, "{response}");
    }
}

/// Makes every filter wait until the result is dropped.
fn occupy_processors(webhooks: &super::Webhooks) -> Vec<Permit> {
    let threads = &webhooks.compile_queue.threads;
    (0..u16::MAX)
        .map_while(|user| threads.try_acquire(user.to_string()))
        .collect()
}

#[tokio::test]
async fn waiting_filters_of_one_user_leave_room_for_others() {
    let webhooks = webhooks();
    let processors = occupy_processors(&webhooks);
    let router = super::server::router(Arc::new(webhooks), None);
    let send = |user: &str, operation: &str| {
        let body = review(|r| {
            r["request"]["userInfo"]["username"] = user.into();
            r["request"]["operation"] = operation.into();
            r["request"]["dryRun"] = true.into();
            r["request"]["object"] = tap_with_filter("tcp");
            r["request"]["object"]["metadata"]["annotations"] = json!({"a": "a".repeat(200 << 10)});
        });
        Box::pin(call(&router, Purpose::Validate, body))
    };
    let (excess, _, waiting) = futures::future::select_all((0..10).map(|_| send("eve", "CREATE"))).await;
    let excess = excess.unwrap().to_string();
    assert!(excess.contains("too many requests with filters"), "{excess}");
    // A call that needs the whole share of the address shows that the waiting ones hold none of it.
    let largest = post(&router, 1, Some(MAX_BODY_BYTES), review(|_| ()).into());
    assert_eq!(largest.await.status(), 200);
    assert_eq!(send("eve", "DELETE").await.unwrap()["allowed"], true);
    let mut other = send("alice", "CREATE");
    assert!(futures::poll!(&mut other).is_pending());
    drop((waiting, processors));
    assert_eq!(other.await.unwrap()["allowed"], true);
}

#[tokio::test]
async fn requests_without_filters_do_not_wait_for_filters() {
    let webhooks = webhooks();
    let _processors = occupy_processors(&webhooks);
    let about = |n: usize, operation: &str, old: Value, new: Value| {
        let hooked = &HOOKED[n];
        review(|r| {
            r["request"]["kind"]["kind"] = hooked.kind.as_str().into();
            r["request"]["resource"]["resource"] = hooked.plural.into();
            r["request"]["operation"] = operation.into();
            r["request"]["dryRun"] = true.into();
            (r["request"]["oldObject"], r["request"]["object"]) = (old, new);
        })
    };
    let policy = HOOKED
        .iter()
        .position(|h| h.kind == trawl_api::Kind::CapturePolicy)
        .unwrap();
    let armed = |armed: bool| json!({"spec": {"armed": armed}});
    let finalized = json!({"metadata": {"finalizers": ["a/b"]}, "spec": {"armed": true}});
    let quick = [
        about(policy, "UPDATE", armed(true), armed(false)),
        about(policy, "UPDATE", armed(true), finalized),
        about(policy, "DELETE", armed(true), Value::Null),
    ];
    for body in quick {
        let told = answer(&webhooks, &HOOKED[policy], Purpose::Validate, &body);
        let told = tokio::time::timeout(std::time::Duration::from_secs(2), told);
        let told = told.await.expect("it waits for no place").unwrap();
        assert_eq!(told["response"]["allowed"], true, "{told}");
    }
    let slow = about(policy, "CREATE", Value::Null, armed(false));
    let told = answer(&webhooks, &HOOKED[policy], Purpose::Mutate, &slow)
        .await
        .unwrap();
    assert_eq!(told["response"]["allowed"], true, "{told}");
    let told = answer(&webhooks, &HOOKED[policy], Purpose::Validate, &slow);
    let told = tokio::time::timeout(std::time::Duration::from_millis(200), told);
    told.await.expect_err("it waits for a place");
}

proptest! {
    #[test]
    fn no_body_causes_an_internal_error(
        cut in 0usize..700, at in 0usize..700, byte: u8, noise in proptest::collection::vec(any::<u8>(), 0..200)
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let mut body = review(|r| r["request"]["dryRun"] = true.into());
        let (cut, at) = (cut.min(body.len()), at.min(body.len() - 1));
        body[at] = byte;
        runtime.block_on(async {
            let webhooks = webhooks();
            for body in [&body[..], &body[..cut], &noise[..]] {
                for purpose in [Purpose::Mutate, Purpose::Validate] {
                    if let Ok(told) = answer(&webhooks, &HOOKED[0], purpose, body).await {
                        assert!(told["response"]["allowed"].is_boolean());
                        let message = told["response"]["status"]["message"].as_str().unwrap_or_default();
                        assert!(!message.contains("the decision failed"), "{message}");
                    }
                }
            }
        });
    }
}

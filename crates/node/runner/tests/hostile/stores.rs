//! Whole Jobs against S3 servers with faults, over real connections.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::response::Response;
use tokio::time::Instant;
use trawl_artifact::outcome::{FailureReason, StopReason};
use trawl_config::store::{S3Config, StoreBackend};
use trawl_fixtures::wait;

use crate::fake_captured::Scenario;
use crate::job::TestJob;

/// What is wrong with how the server answers a PUT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// Ignores `If-None-Match`.
    ReplacesObjects,
    /// Answers after one second.
    Slow,
    /// Answers the first three requests for a capture with 503.
    BusyAtFirst,
    /// Answers the first request for a capture with this status and code.
    FailsOnce(u16, &'static str),
    /// Stores the object, but breaks the connection instead of answering, once for each object.
    LosesAnswers,
    /// Never answers a request for a capture.
    Hangs,
}

#[derive(Clone)]
struct Server {
    fault: Fault,
    objects: Arc<Mutex<HashMap<String, Vec<u8>>>>,
    puts: Arc<Mutex<Vec<String>>>,
}

impl Server {
    async fn start(fault: Fault, job: &mut TestJob) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let server = Self {
            fault,
            objects: Arc::default(),
            puts: Arc::default(),
        };
        let app = axum::Router::new().fallback(answer).with_state(server.clone());
        tokio::spawn(async move { axum::serve(listener, app).await });
        let credentials = job.path("credentials");
        std::fs::create_dir(&credentials).unwrap();
        for file in ["access-key-id", "secret-access-key"] {
            std::fs::write(credentials.join(file), "test").unwrap();
        }
        job.spec.store.backend = StoreBackend::S3(S3Config {
            endpoint,
            bucket: "bucket".into(),
            region: "us-east-1".into(),
            path_style: true,
            allow_http: true,
            ca_pem: None,
            proxy: None,
        });
        server
    }

    /// Keys of what is stored of captures.
    fn stored(&self) -> Vec<String> {
        let objects = self.objects.lock().unwrap();
        let mut keys: Vec<_> = objects
            .keys()
            .filter(|key| key.contains("job-uid"))
            .cloned()
            .collect();
        keys.sort();
        keys
    }
}

async fn answer(State(server): State<Server>, request: Request) -> Response {
    let respond = |status: StatusCode| Response::builder().status(status).body(Body::empty()).unwrap();
    // The runner's credential may create and nothing else.
    if request.method() != Method::PUT {
        return respond(StatusCode::FORBIDDEN);
    }
    let key = request.uri().path().to_owned();
    let body = to_bytes(request.into_body(), usize::MAX).await.unwrap().to_vec();
    let of_a_capture = key.contains("job-uid");
    let before = {
        let mut puts = server.puts.lock().unwrap();
        puts.push(key.clone());
        puts.iter().filter(|put| put.contains("job-uid")).count()
    };
    match server.fault {
        Fault::Slow => tokio::time::sleep(Duration::from_secs(1)).await,
        Fault::BusyAtFirst if of_a_capture && before <= 3 => return respond(StatusCode::SERVICE_UNAVAILABLE),
        Fault::FailsOnce(status, code) if of_a_capture && before == 1 => {
            let error = format!("<Error><Code>{code}</Code></Error>");
            return Response::builder().status(status).body(error.into()).unwrap();
        }
        Fault::Hangs if of_a_capture => std::future::pending().await,
        _ => {}
    }
    let there = {
        let mut objects = server.objects.lock().unwrap();
        let there = objects.contains_key(&key);
        if !there || server.fault == Fault::ReplacesObjects {
            objects.insert(key, body);
        }
        there
    };
    match server.fault {
        Fault::ReplacesObjects => respond(StatusCode::OK),
        _ if there => respond(StatusCode::PRECONDITION_FAILED),
        // What breaks in the middle of an answer breaks the connection.
        Fault::LosesAnswers if of_a_capture => {
            let broken = futures::stream::once(async { Err::<Vec<u8>, _>(std::io::Error::other("gone")) });
            Response::builder()
                .status(StatusCode::INTERNAL_SERVER_ERROR)
                .body(Body::from_stream(broken))
                .unwrap()
        }
        _ => respond(StatusCode::OK),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_nothing_to_a_store_that_replaces_objects() {
    let mut job = TestJob::new();
    let server = Server::start(Fault::ReplacesObjects, &mut job).await;
    job.serve(Scenario::Succeeds { packets: 3 });
    assert_eq!(job.run().await, 15);
    let result = job.assert_failed(15, FailureReason::UploadFailed);
    assert!(result.message.unwrap().contains("If-None-Match"));
    assert_eq!(server.stored(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_does_not_stop_a_running_upload() {
    let mut job = TestJob::new();
    job.spec.upload_budget_ms = 20_000;
    let server = Server::start(Fault::Slow, &mut job).await;
    job.serve(Scenario::Succeeds { packets: 3 });
    let signal = job.signal.clone();
    let puts = Arc::clone(&server.puts);
    tokio::spawn(async move {
        let has_begun = async move || puts.lock().unwrap().iter().any(|key| key.contains("job-uid"));
        wait::until_true("the upload has begun", has_begun).await;
        signal.send(Some(Instant::now())).unwrap();
    });
    let code = job.run().await;
    assert_eq!(code, 0, "{:?}", job.records());
    assert!(job.signal.borrow().is_some(), "the signal came before the end");
    assert_eq!(server.stored().len(), 2);
    let (_, result) = job.records();
    assert_eq!(result.stop_reason, Some(StopReason::Duration));
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_after_passing_errors_and_lost_responses() {
    for fault in [
        Fault::BusyAtFirst,
        Fault::LosesAnswers,
        Fault::FailsOnce(400, "RequestTimeout"),
        Fault::FailsOnce(400, "ExpiredToken"),
        Fault::FailsOnce(307, "TemporaryRedirect"),
    ] {
        let mut job = TestJob::new();
        job.spec.upload_budget_ms = 20_000;
        let server = Server::start(fault, &mut job).await;
        job.serve(Scenario::Succeeds { packets: 3 });
        let code = job.run().await;
        assert_eq!(code, 0, "{fault:?} {:?}", job.records());
        assert_eq!(server.stored().len(), 2);
        let of_the_capture = |key: &&String| key.contains("job-uid");
        let asked = server.puts.lock().unwrap().iter().filter(of_the_capture).count();
        assert!(asked > 2, "{fault:?}: nothing was tried again");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_budget_ends_requests_that_are_never_answered() {
    let mut job = TestJob::new();
    job.spec.upload_budget_ms = 1_500;
    Server::start(Fault::Hangs, &mut job).await;
    job.serve(Scenario::Succeeds { packets: 3 });
    let begun = std::time::Instant::now();
    assert_eq!(job.run().await, 15);
    // The store's own timeout would end the request after 60 s.
    assert!(begun.elapsed() < Duration::from_secs(60));
    let result = job.assert_failed(15, FailureReason::UploadFailed);
    assert!(result.message.unwrap().contains("upload budget is spent"));
}

//! What stored CaptureJobs cost an operator that has nothing to do: memory, and requests to the API server.
//!
//! ```sh
//! KUBECONFIG=$(dev/control-plane kubeconfig) cargo run -p trawl-operator --example stored_jobs -- 10000
//! ```
//!
//! Makes that many completed jobs in a namespace of its own, starts an operator in a process of its own, waits until it
//! has seen them all, and prints what it used then and in the following minute. The namespace is deleted at the end.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::StreamExt;
use http::Request;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, ObjectMeta, PostParams};
use kube::client::Body;
use kube::{Api, Client};
use trawl_api::CaptureJob;
use trawl_config::installation::Installation;
use trawl_kube::client;
use trawl_kube::lease::Candidate;
use trawl_lifecycle::timing::Timing;
use trawl_operator::context::Context;
use trawl_operator::controllers::READY_CAPTURES;
use trawl_operator::leader_election::run_when_leading;
use trawl_serve::health::Readiness;
use trawl_store::Store;
use trawl_testbed::stored_job::create_stored_job;

const IDLE: Duration = Duration::from_secs(60);

fn main() -> anyhow::Result<()> {
    client::install_crypto();
    let mut arguments = std::env::args().skip(1);
    let first = arguments.next().context("how many jobs?")?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    if first == "operator" {
        let namespace = arguments.next().context("a namespace")?;
        return runtime.block_on(operate(&namespace));
    }
    runtime.block_on(measure(first.parse()?))
}

async fn measure(jobs: usize) -> anyhow::Result<()> {
    let client = client::infer().await?;
    let namespace = format!("stored-jobs-{}", std::process::id());
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let object = Namespace {
        metadata: ObjectMeta {
            name: Some(namespace.clone()),
            ..ObjectMeta::default()
        },
        ..Namespace::default()
    };
    namespaces.create(&PostParams::default(), &object).await?;
    let begun = Instant::now();
    let api: Api<CaptureJob> = Api::namespaced(client, &namespace);
    let made: Vec<anyhow::Result<()>> = futures::stream::iter(0..jobs)
        .map(|n| create_stored_job(&api, n))
        .buffer_unordered(32)
        .collect()
        .await;
    made.into_iter().collect::<Result<Vec<_>, _>>()?;
    eprintln!("{jobs} jobs made in {:?}", begun.elapsed());
    let status = std::process::Command::new(std::env::current_exe()?)
        .args(["operator", &namespace])
        .status()?;
    namespaces.delete(&namespace, &DeleteParams::default()).await?;
    ensure!(status.success(), "the operator failed");
    Ok(())
}

async fn operate(namespace: &str) -> anyhow::Result<()> {
    let requests = Arc::new(AtomicU64::new(0));
    let client = counted(client::infer().await?, requests.clone());
    let directory = tempfile::tempdir()?;
    let config = config(namespace, directory.path())?;
    std::fs::create_dir_all(&config.audit.directory)?;
    let ledger = trawl_operator::audit::ledger::open_local(&config);
    let store = Store::open(&config.store, &PathBuf::from("/nonexistent"))?;
    let readiness = Readiness::waiting_for(&[READY_CAPTURES]);
    let working = client.clone();
    let make = move |fence| {
        Context::new(
            working.clone(),
            config.clone(),
            store.clone(),
            ledger.clone(),
            Timing::default(),
        )
        .with_fence(fence)
    };
    let begun = Instant::now();
    let candidate = Candidate::new("stored-jobs".into());
    let task = tokio::spawn(run_when_leading(
        client,
        candidate,
        make,
        readiness.clone(),
        std::future::pending(),
    ));
    while !readiness.problems().is_empty() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    println!(
        "ready after {:?}, {} requests",
        begun.elapsed(),
        requests.load(Ordering::SeqCst)
    );
    tokio::time::sleep(Duration::from_secs(10)).await;
    let (before, since) = (requests.load(Ordering::SeqCst), Instant::now());
    println!("settled: {before} requests; {}", memory()?);
    tokio::time::sleep(IDLE).await;
    let idle = requests.load(Ordering::SeqCst) - before;
    let rate = idle as f64 / since.elapsed().as_secs_f64();
    println!(
        "idle: {idle} requests in {IDLE:?}, {rate:.2} a second; {}",
        memory()?
    );
    task.abort();
    Ok(())
}

/// The same client, counting what it sends.
fn counted(client: Client, requests: Arc<AtomicU64>) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let client = client.clone();
        requests.fetch_add(1, Ordering::SeqCst);
        async move { Ok::<_, tower::BoxError>(client.send(request).await?) }
    });
    Client::new(service, namespace)
}

fn config(namespace: &str, directory: &std::path::Path) -> anyhow::Result<Installation> {
    let (image, store, ledger) = ("0".repeat(64), directory.join("store"), directory.join("ledger"));
    std::fs::create_dir(&store)?;
    let text = format!(
        "apiVersion: config.trawl.cloud/v1\nnamespace: {namespace}\n\
         images: {{runner: 'r@sha256:{image}', reporter: 'r@sha256:{image}', sensor: 's@sha256:{image}'}}\n\
         store: {{profile: local, backend: {{directory: {{path: {}}}}}}}\n\
         audit: {{directory: {}}}\nsecrets: {{runner: none}}\n\
         signing: {{publicKeys: [GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=]}}\n",
        store.display(),
        ledger.display()
    );
    Ok(Installation::from_yaml(&text)?)
}

/// Resident memory now and at its highest.
fn memory() -> anyhow::Result<String> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let lines = status
        .lines()
        .filter(|l| l.starts_with("VmRSS") || l.starts_with("VmHWM") || l.starts_with("RssAnon"));
    Ok(lines
        .map(|l| l.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect::<Vec<_>>()
        .join(", "))
}

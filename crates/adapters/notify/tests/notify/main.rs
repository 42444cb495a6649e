//! The program against receivers on the loopback interface. `TRAWL_ALERTMANAGER` names a real Alertmanager, and `TRAWL_NTFY` a real ntfy.

mod ntfy;

use std::fs::{self, File, Permissions};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode, Uri};
use axum::{Json, Router};
use axum_server::tls_rustls::RustlsConfig;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::sleep;
use trawl_config::notifications::Notifications;
use trawl_coverage::{Kind, Problem};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait;
use trawl_notify::client::Client;
use trawl_notify::report::SensorReport;
use trawl_notify::sender::{self, Progress, Source};
use trawl_notify::{Message, State, TapCoverage};

fn capture(name: &str, ended: Timestamp) -> Message {
    let mut job = trawl_fixtures::cases::sample("by-worker/capturejob-policy");
    job["metadata"] = json!({"name": name, "uid": name});
    job["status"] = json!({"phase": "Completed", "completedAt": ended, "packetCount": 0});
    Message::of_job(&serde_json::from_value(job).unwrap()).unwrap()
}

struct Machine {
    directory: tempfile::TempDir,
    report: Arc<Mutex<SensorReport>>,
}

impl Machine {
    /// Keeps the report fresh, as `trawl-standalone` does.
    fn new(receivers: Value, secrets: Value) -> Self {
        let machine = Self {
            directory: tempfile::tempdir().unwrap(),
            report: Arc::default(),
        };
        let config = json!({"notifications": {"installation": "lab", "blindSeconds": 0, "receivers": receivers, "secrets": secrets}});
        fs::write(machine.path("config"), config.to_string()).unwrap();
        fs::set_permissions(machine.path("config"), Permissions::from_mode(0o600)).unwrap();
        let (report, path) = (machine.report.clone(), machine.path("report.json"));
        let write = move || {
            let mut report = report.lock();
            report.time = Timestamp::now();
            report.alerts.advance(Timestamp::now());
            report.write(&path)
        };
        write().unwrap();
        tokio::spawn(async move {
            let mut timer = tokio::time::interval(Duration::from_millis(200));
            while write().is_ok() {
                timer.tick().await;
            }
        });
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_trawl-notify"));
        command
            .current_dir(&self.directory)
            .arg("--config=config")
            .args(arguments.split(' '));
        command
    }

    async fn start(&self) -> KillOnDrop {
        let mut command = self.command("run --tap=eth1 --report=report.json --state=. --log-level=trace");
        let sender = KillOnDrop::spawn(command.stderr(File::create(self.path("log")).unwrap()));
        wait::until_true("a state", async || self.path("state.json").exists()).await;
        sender
    }

    fn finish_capture(&self, name: &str, ended: Timestamp) {
        self.report.lock().add_capture(capture(name, ended));
    }

    fn set_blind(&self, is_blind: bool) {
        self.report.lock().problems =
            Vec::from_iter(is_blind.then(|| Problem::new(Kind::LinkDown, "no carrier")));
    }

    async fn until_status(&self, words: &str) {
        let read = async || {
            State::check(
                fs::read(self.path("state.json")).ok().as_deref(),
                Timestamp::now(),
            )
        };
        let _ = wait::until(words, read, |(Ok(text) | Err(text))| text.contains(words)).await;
    }
}

/// Keeps the bodies that it accepts. The first part of the path selects a behaviour.
struct Webhook {
    address: SocketAddr,
    bodies: Arc<Mutex<Vec<Value>>>,
    /// So many further requests get the status 400.
    refusals: Arc<Mutex<u32>>,
}

impl Webhook {
    async fn start(certificate: Option<&rcgen::CertifiedKey<rcgen::KeyPair>>) -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let bodies = Arc::<Mutex<Vec<Value>>>::default();
        let refusals = Arc::<Mutex<u32>>::default();
        let (accepted, left) = (bodies.clone(), refusals.clone());
        let answer = move |uri: Uri, headers: HeaderMap, Json(body): Json<Value>| async move {
            let has_token = headers
                .get("authorization")
                .is_some_and(|value| value == "Bearer hunter2");
            let is_refused = {
                let mut left = left.lock();
                left.checked_sub(1).inspect(|rest| *left = *rest).is_some()
            };
            let status = match uri.path().split('/').nth(1) {
                _ if is_refused => StatusCode::BAD_REQUEST,
                Some("hangs") => std::future::pending().await,
                Some("slow") => {
                    sleep(Duration::from_secs(3)).await;
                    StatusCode::OK
                }
                Some("moved") => StatusCode::TEMPORARY_REDIRECT,
                Some("private") if !has_token => StatusCode::UNAUTHORIZED,
                _ => StatusCode::OK,
            };
            accepted.lock().extend(status.is_success().then_some(body));
            (status, [("location", "/hunter2")], uri.to_string())
        };
        let service = Router::new().fallback(answer).into_make_service();
        let (handle, any_port) = (axum_server::Handle::new(), SocketAddr::from(([127, 0, 0, 1], 0)));
        if let Some(own) = certificate {
            let tls =
                RustlsConfig::from_pem(own.cert.pem().into(), own.signing_key.serialize_pem().into()).await;
            tokio::spawn(
                axum_server::bind_rustls(any_port, tls.unwrap())
                    .handle(handle.clone())
                    .serve(service),
            );
        } else {
            tokio::spawn(axum_server::bind(any_port).handle(handle.clone()).serve(service));
        }
        Self {
            address: handle.listening().await.unwrap(),
            bodies,
            refusals,
        }
    }

    /// Waits for a notification from Alertmanager, and takes it.
    async fn take_alert(&self, name: &str, status: &str) -> Value {
        let is_wanted =
            |body: &mut Value| body["commonLabels"]["alertname"] == name && body["status"] == status;
        wait::until_some(&format!("{name} is {status}"), async || {
            self.bodies.lock().extract_if(.., is_wanted).last()
        })
        .await
    }
}

/// A real Alertmanager that passes its alerts on to a webhook.
struct Alertmanager {
    machine: Machine,
    pager: Webhook,
    address: SocketAddr,
}

impl Alertmanager {
    async fn new() -> Self {
        let pager = Webhook::start(None).await;
        // Other tests cannot take a port of this address while Alertmanager is stopped.
        let address = TcpListener::bind("127.0.0.93:0").unwrap().local_addr().unwrap();
        let machine = Machine::new(
            json!([{"name": "am", "format": "alertmanager", "url": format!("http://{address}")}]),
            json!({}),
        );
        let config = json!({
            "route": {"receiver": "pager", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s"},
            // The inhibition rules of Debian's package, and of Alertmanager's example.
            "inhibit_rules": ([["alertname", "cluster", "service"], ["alertname", "dev", "instance"]].map(|equal| {
                json!({"source_matchers": ["severity=critical"], "target_matchers": ["severity=warning"], "equal": equal})
            })),
            "receivers": [{"name": "pager", "webhook_configs": [{"url": format!("http://{}", pager.address)}]}],
        });
        fs::write(machine.path("alertmanager.yml"), config.to_string()).unwrap();
        Self {
            machine,
            pager,
            address,
        }
    }

    fn start(&self) -> KillOnDrop {
        let program = std::env::var("TRAWL_ALERTMANAGER").expect("TRAWL_ALERTMANAGER: run dev/test notify");
        KillOnDrop::spawn(
            Command::new(program)
                .current_dir(&self.machine.directory)
                .env_clear()
                .args([
                    "--config.file=alertmanager.yml",
                    "--storage.path=data",
                    "--cluster.listen-address=",
                    "--log.level=warn",
                ])
                .arg(format!("--web.listen-address={}", self.address))
                .stdout(Stdio::null()),
        )
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn alertmanager_gets_what_happened_while_it_was_unavailable() {
    let alertmanager = Alertmanager::new().await;
    let Alertmanager { machine, pager, .. } = &alertmanager;
    machine.finish_capture("old", Timestamp::now() - SignedDuration::from_secs(5));
    let sender = machine.start().await;
    machine.finish_capture("new", Timestamp::now());
    machine.set_blind(true);
    machine.until_status("with 2 waiting: Connection refused").await;
    drop(sender);
    machine.set_blind(false);
    let _sender = machine.start().await;
    machine.until_status("with 3 waiting").await;

    let _running = alertmanager.start();
    assert_eq!(
        pager.take_alert("TrawlCapture", "firing").await["commonLabels"],
        json!({"alertname": "TrawlCapture", "installation": "lab", "tap": "eth1", "capture": "new", "result": "Empty",
            "policy": "on-high-severity-alert", "rule_id": "2024897", "severity": "critical", "service": "trawl-critical", "instance": "new"})
    );
    pager.take_alert("TrawlTapWasBlind", "firing").await;
    machine.until_status("am got its last message").await;
    assert!(machine.command("test").status().unwrap().success());
    pager.take_alert("TrawlTest", "firing").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn critical_capture_inhibits_no_other_and_a_full_disk_is_reported() {
    let alertmanager = Alertmanager::new().await;
    let Alertmanager { machine, pager, .. } = &alertmanager;
    let (_running, _sender) = (alertmanager.start(), machine.start().await);
    for (severity, name) in [(1, "critical"), (2, "warning")] {
        let mut message = capture(name, Timestamp::now());
        message.capture.as_mut().unwrap().severity = Some(severity);
        machine.report.lock().add_capture(message);
        assert_eq!(
            pager.take_alert("TrawlCapture", "firing").await["commonLabels"]["severity"],
            name
        );
    }
    machine.report.lock().problems = vec![Problem::new(Kind::DiskFull, "no room")];
    pager.take_alert("TrawlTapNotStoring", "firing").await;
    machine.report.lock().problems.clear();
    pager.take_alert("TrawlTapNotStoring", "resolved").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outage_fires_across_restarts_of_alertmanager_and_resolves() {
    let alertmanager = Alertmanager::new().await;
    let Alertmanager { machine, pager, .. } = &alertmanager;
    let (running, _sender) = (alertmanager.start(), machine.start().await);
    machine.set_blind(true);
    let alert = pager.take_alert("TrawlTapBlind", "firing").await;
    assert_eq!(
        alert["commonAnnotations"]["summary"],
        "Tap eth1 is blind: LinkDown"
    );
    drop(running);
    let _running = alertmanager.start();
    pager.take_alert("TrawlTapBlind", "firing").await;
    machine.set_blind(false);
    pager.take_alert("TrawlTapBlind", "resolved").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_receivers_block_no_other_and_reveal_no_secret() {
    let hook = Webhook::start(None).await;
    let names = ["hangs", "moved", "works"];
    let machine = Machine::new(
        names
            .map(|name| json!({"name": name, "format": "json", "urlSecret": name}))
            .into(),
        Value::from_iter(names.map(|name| (name, format!("http://{}/{name}/hunter2", hook.address)))),
    );
    let _sender = machine.start().await;
    let captures = Vec::from_iter((0..30).map(|number| format!("capture-{number}")));
    for name in &captures {
        machine.finish_capture(name, Timestamp::now());
    }
    machine
        .until_status("30 waiting: HTTP 307 Temporary Redirect; redirects are not")
        .await;
    machine.until_status("30 waiting: timed out").await;
    let read = async || Vec::from_iter(hook.bodies.lock().iter().map(|body| body["id"].clone()));
    wait::until("each capture once", read, |ids| *ids == captures).await;
    for file in ["log", "state.json"] {
        let text = fs::read_to_string(machine.path(file)).unwrap();
        assert!(text.contains("307") && !text.contains("hunter2"), "{text}");
    }
}

/// Mattermost answers 400 while its hook is unknown.
#[tokio::test(flavor = "multi_thread")]
async fn messages_outlast_a_receiver_that_answers_400() {
    let hook = Webhook::start(None).await;
    *hook.refusals.lock() = 2;
    let receiver = json!({"name": "a", "format": "json", "url": format!("http://{}", hook.address)});
    let machine = Machine::new(json!([receiver]), json!({}));
    let _sender = machine.start().await;
    for name in ["first", "second"] {
        machine.finish_capture(name, Timestamp::now());
    }
    let read = async || Vec::from_iter(hook.bodies.lock().iter().map(|body| body["id"].clone()));
    wait::until("both captures", read, |ids| *ids == ["first", "second"]).await;
    machine.until_status("a got its last message").await;
}

/// Has one capture. Its second poll outlasts the timeout of a request.
#[derive(Default)]
struct SlowSource {
    polls: Mutex<Vec<Progress>>,
}

impl SlowSource {
    async fn delay(&self) {
        if self.polls.lock().len() == 1 {
            sleep(Duration::from_secs(5)).await;
        }
    }
}

impl Source for SlowSource {
    async fn alerts(&self) -> anyhow::Result<trawl_notify::AlertDigest> {
        Ok(trawl_notify::AlertDigest::default())
    }

    async fn load(&self) -> anyhow::Result<Option<Vec<u8>>> {
        Ok(None)
    }

    async fn save(&self, _: &State) -> anyhow::Result<()> {
        Ok(())
    }

    async fn captures(&self, _: &sender::IsWanted<'_>) -> anyhow::Result<Vec<Message>> {
        self.delay().await;
        let is_first = self.polls.lock().is_empty();
        Ok(Vec::from_iter(is_first.then(|| capture("new", Timestamp::now()))))
    }

    async fn taps(&self, _: &State) -> anyhow::Result<Vec<TapCoverage>> {
        self.delay().await;
        Ok(Vec::new())
    }

    fn measure(&self, progress: Progress) {
        self.polls.lock().push(progress);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_source_repeats_no_message() {
    let (hook, source) = (Webhook::start(None).await, SlowSource::default());
    let receiver = json!({"name": "a", "format": "json", "url": format!("http://{}/slow", hook.address)});
    let config = Notifications::from_yaml(&json!({"notifications": {"receivers": [receiver]}}).to_string());
    let delivered = wait::until_true("a delivery", async || {
        source.polls.lock().iter().any(|poll| poll.delivered > 0)
    });
    sender::run(
        &Client::new(config.unwrap(), "lab".into(), None),
        &source,
        delivered,
    )
    .await;
    assert_eq!(hook.bodies.lock().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn test_message_needs_the_private_ca_and_the_token() {
    let certificate = rcgen::generate_simple_self_signed(["127.0.0.1".into()]).unwrap();
    let (hook, proxy) = (
        Webhook::start(Some(&certificate)).await,
        Webhook::start(None).await,
    );
    let (url, ca) = (
        format!("https://{}/private/hunter2\n", hook.address),
        certificate.cert.pem(),
    );
    let machine = Machine::new(
        json!([
            {"name": "a", "format": "slack", "urlSecret": "url", "caPem": ca, "tokenSecret": "token"},
            {"name": "b", "format": "slack", "urlSecret": "url", "caPem": ca},
            {"name": "c", "format": "slack", "urlSecret": "url", "tokenSecret": "token"},
            {"name": "d", "format": "slack", "urlSecret": "other", "caPem": ca},
            {"name": "e", "format": "json", "url": format!("http://{}", hook.address), "proxy": format!("http://{}", proxy.address)},
        ]),
        json!({"url": url, "other": url.replace("127.0.0.1", "localhost"), "token": "hunter2\n"}),
    );
    let output = machine.command("test").output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    for words in [
        "a: delivered",
        "b: failed: HTTP 401",
        "c: failed: invalid peer certificate",
        "d: failed: invalid peer certificate",
        "e: delivered",
    ] {
        assert!(text.contains(words), "{text}");
    }
    assert!(
        !output.status.success() && !text.contains("hunter2") && !text.contains("localhost"),
        "{text}"
    );
    assert_eq!(hook.bodies.lock().len(), 1);

    fs::set_permissions(machine.path("config"), Permissions::from_mode(0o644)).unwrap();
    let refusal = machine.command("test").output().unwrap().stderr;
    assert!(String::from_utf8_lossy(&refusal).contains("all users can read"));
}

#[tokio::test(flavor = "multi_thread")]
async fn logs_its_start_a_damaged_queue_and_a_missing_report() {
    let hook = Webhook::start(None).await;
    let machine = Machine::new(
        json!([{"name": "a", "format": "json", "url": format!("http://{}", hook.address)}]),
        json!({}),
    );
    fs::write(machine.path("state.json"), "{").unwrap();
    let mut command = machine.command("run --tap=eth1 --report=absent --state=.");
    let _sender = KillOnDrop::spawn(command.stderr(File::create(machine.path("log")).unwrap()));
    for words in ["sending notifications", "queue is damaged", "report is missing"] {
        wait::until_true(words, async || {
            fs::read_to_string(machine.path("log")).unwrap().contains(words)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_configuration_names_its_remedy() {
    let hook = Webhook::start(None).await;
    let with_token = |token: Value| {
        Machine::new(
            json!([{"name": "a", "format": "json", "urlSecret": "u", "tokenSecret": "t"}]),
            json!({"u": format!("http://me:hunter2@{}", hook.address), "t": token}),
        )
    };
    let must_fail = |machine: &Machine, words: &str| {
        let output = machine.command("test").output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!output.status.success() && text.contains(words), "{text}");
    };
    must_fail(&with_token(json!("token")), "remove one of them");
    must_fail(
        &Machine::new(json!([]), json!({"a b": "c"})),
        "each key must be a name",
    );
    let machine = with_token(json!(123));
    must_fail(&machine, "in quotes");
    for bytes in [b"\xff\xfen\0", b"n\0o\0", b"# \xe4\n"] {
        fs::write(machine.path("config"), bytes).unwrap();
        must_fail(&machine, "save it as UTF-8");
    }
}

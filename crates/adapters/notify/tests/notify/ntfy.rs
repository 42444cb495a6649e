//! A real ntfy, with the URL that the manual gives.

use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Stdio};

use jiff::Timestamp;
use serde_json::{Value, json};
use trawl_events::event::Event;
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait;

use crate::Machine;

const MANUAL: &str = include_str!("../../../../../docs/detect/notifications.md");

/// The name of a rule, and what a reader must see.
const RULES: [(&str, &str); 5] = [
    (r"ET C:\windows\net.exe \temp", "ET C:＼windows＼net.exe ＼temp"),
    ("ET C&C 100% a+b=c?", "ET C＆C 100% a+b=c?"),
    ("ET <script> size > 1000", "ET ‹script› size › 1000"),
    (
        r#"ET {{.version}} "quoted" *.php _a_"#,
        r#"ET {{.version}} "quoted" *.php _a_"#,
    ),
    ("ET Größe 中文 =?UTF-8?B?eA==?=", "ET Größe 中文 =?UTF-8?B?eA==?="),
];

fn start_ntfy(machine: &Machine, address: SocketAddr) -> KillOnDrop {
    let program = std::env::var("TRAWL_NTFY").expect("TRAWL_NTFY: run dev/test notify");
    std::fs::write(machine.path("server.yml"), "").unwrap();
    KillOnDrop::spawn(
        Command::new(program)
            .current_dir(&machine.directory)
            .env_clear()
            .args(["serve", "--config=server.yml", "--log-level=warn"])
            .arg(format!("--listen-http={address}"))
            .stdout(Stdio::null()),
    )
}

/// `None` while ntfy does not answer.
async fn messages(address: SocketAddr) -> Option<Vec<Value>> {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let response = client
        .get(format!("http://{address}/TOPIC/json?poll=1"))
        .send()
        .await;
    let lines = response.ok()?.text().await.ok()?;
    Some(Vec::from_iter(
        lines.lines().map(|line| serde_json::from_str(line).unwrap()),
    ))
}

fn severe_alert(rule_id: usize, name: &str) -> Event {
    let mut alert = trawl_fixtures::observations::alert(rule_id as u128, Timestamp::now());
    let signature = &mut alert["details"]["signature"];
    (signature["rule_id"], signature["severity"], signature["message"]) =
        (json!(rule_id), json!(1), json!(name));
    Event::from_observation(serde_json::from_value(alert).unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_names_keep_their_meaning_in_title_and_text() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let address = TcpListener::bind("127.0.0.94:0").unwrap().local_addr().unwrap();
    let path = MANUAL
        .split('`')
        .find_map(|code| code.strip_prefix("https://ntfy.example"));
    let url = format!("http://{address}{}", path.expect("the manual has the URL"));
    let machine = Machine::new(
        json!([{"name": "phone", "format": "json", "urlSecret": "url"}]),
        json!({"url": url}),
    );
    let _ntfy = start_ntfy(&machine, address);
    wait::until_some("ntfy answers", async || messages(address).await).await;
    assert!(machine.command("test").status().unwrap().success());

    let _sender = machine.start().await;
    for (index, (name, _)) in RULES.iter().enumerate() {
        machine
            .report
            .lock()
            .alerts
            .add(&severe_alert(index + 1, name), Timestamp::now());
    }
    let read = async || messages(address).await.unwrap();
    let received = wait::until("the test and each alert", read, |all| {
        all.len() == 1 + RULES.len()
    })
    .await;
    for (message, (_, shown)) in received[1..].iter().zip(RULES) {
        let [title, text] = ["title", "message"].map(|field| message[field].as_str().unwrap());
        assert!(title.ends_with(shown), "{title}");
        assert_eq!(text.lines().next(), Some(title));
        assert!(text.contains("\nHosts: "), "{text}");
    }
}

//! `trawlctl connect` with OpenSSH's client and server: wrong host keys, bad answers, and kubeconfigs that must survive.

mod sensor;

use std::fs;
use std::net::Ipv6Addr;
use std::os::unix::fs::{PermissionsExt, symlink};

use serde_json::{Value, json};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait;
use trawl_testbed::command::{self, Finished};

use sensor::Sensor;

const CONFIG: &str = ".kube/config";
const OTHER_FINGERPRINT: &str = "SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s";
/// With the names that k3s uses, relative paths, unknown fields, and strings that look like other types.
const EXISTING: &str = r#"apiVersion: v1
kind: Config
current-context: default
unknown: {kept: [1, true]}
clusters:
- {name: default, cluster: {server: "https://work.example", certificate-authority: certs/ca.crt}}
contexts:
- {name: default, context: {cluster: default, user: default, namespace: "no"}}
users:
- name: default
  user:
    token: "0123"
    exec: {command: ./login, args: ["yes", "1e3", "null", "", "a: b", "two\nlines"], env: null}
"#;

fn saved(sensor: &Sensor, name: &str) -> Value {
    serde_saphyr::from_str(&fs::read_to_string(sensor.path(name)).unwrap()).unwrap()
}

fn write_config(sensor: &Sensor, text: &str) {
    fs::create_dir_all(sensor.path(".kube")).unwrap();
    fs::write(sensor.path(CONFIG), text).unwrap();
}

#[track_caller]
fn assert_ok(done: &Finished) {
    assert_eq!(done.code, 0, "{done:?}");
}

/// It failed with these words, and the kubeconfig is alone in its directory and still has this text.
#[track_caller]
fn assert_refused(sensor: &Sensor, done: &Finished, words: &str, text: &str) {
    assert!(done.code == 1 && done.err.contains(words), "{words}: {done:?}");
    assert_eq!(fs::read_to_string(sensor.path(CONFIG)).unwrap(), text);
    assert_eq!(fs::read_dir(sensor.path(".kube")).unwrap().count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_command_needs_no_flag() {
    for sensor in [
        Sensor::start().await,
        Sensor::start_at(Ipv6Addr::LOCALHOST.into()).await,
    ] {
        let done = sensor.connect(&[]).await;
        assert!(
            done.code == 0 && done.out.contains("valid until 2100-01-01"),
            "{done:?}"
        );
        assert!(
            fs::read_to_string(sensor.path("arguments"))
                .unwrap()
                .starts_with("-l root ")
        );
        assert_eq!(
            fs::read_to_string(sensor.path("commands")).unwrap(),
            "k3s kubectl config view --raw\n"
        );
        let mode = |name| sensor.path(name).metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(".kube"), mode(CONFIG)), (0o700, 0o600));
        assert_ok(&sensor.trawlctl(&["tap", "list", "-o", "json"]).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ssh_alias_leads_to_its_host_name() {
    let sensor = Sensor::start().await;
    sensor.configure_ssh(&format!(
        "Host lab\nHostName {}\nRemoteCommand tmux\nRequestTTY force",
        sensor.host
    ));
    assert_ok(
        &sensor
            .trawlctl(&["connect", "lab", "--fingerprint", &sensor.fingerprint])
            .await,
    );
    let config = saved(&sensor, CONFIG);
    assert_eq!(config["current-context"], "trawl-lab");
    assert_eq!(
        config["clusters"][0]["cluster"]["server"],
        format!("https://{}:6443", sensor.host)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_fingerprint_is_refused_whatever_ssh_would_trust() {
    let sensor = Sensor::start().await;
    write_config(&sensor, EXISTING);
    let socket = sensor.path("shared");
    sensor.configure_ssh(&format!(
        "StrictHostKeyChecking no\nNoHostAuthenticationForLocalhost yes\nControlPath {}",
        socket.display()
    ));
    let key = fs::read_to_string(sensor.path("host.pub")).unwrap();
    fs::write(sensor.path("known_hosts"), format!("* {key}")).unwrap();
    let _master = KillOnDrop::spawn(sensor.command("ssh").args(["-M", "-N", &sensor.host]));
    wait::until_true("a shared connection", async || socket.exists()).await;

    let done = sensor
        .trawlctl(&["connect", &sensor.host, "--fingerprint", OTHER_FINGERPRINT])
        .await;
    let words = format!(
        "has the fingerprint {}, not {OTHER_FINGERPRINT}",
        sensor.fingerprint
    );
    assert_refused(&sensor, &done, &words, EXISTING);
    assert!(!sensor.path("commands").exists(), "it has logged in");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_fingerprint_known_hosts_decides() {
    let sensor = Sensor::start().await;
    write_config(&sensor, EXISTING);
    sensor.configure_ssh("StrictHostKeyChecking no");
    let connect = async || sensor.trawlctl(&["connect", &sensor.host]).await;
    let know = |name| {
        let key = fs::read_to_string(sensor.path(name)).unwrap();
        fs::write(
            sensor.path("known_hosts"),
            format!("[{}]:{} {key}", sensor.host, sensor.ssh_port),
        )
        .unwrap();
    };
    assert_refused(&sensor, &connect().await, "add --fingerprint", EXISTING);
    know("stranger.pub");
    assert_refused(&sensor, &connect().await, "add --fingerprint", EXISTING);
    // A sensor that was flashed again has a new key.
    assert_ok(&sensor.connect(&[]).await);
    know("host.pub");
    assert_ok(&connect().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_terminal_is_asked_about_an_unknown_host() {
    let sensor = Sensor::start().await;
    for (reply, code) in [("no", 1), ("yes", 0)] {
        // ssh discards what was typed before its question.
        let script = format!(
            "rm -f screen; {{ until grep -qs yes/no screen; do sleep 0.1; done; echo {reply}; }} |
             script -qefc '{} connect {}' screen",
            env!("CARGO_BIN_EXE_trawlctl"),
            sensor.host
        );
        let mut terminal = sensor.command("timeout");
        terminal
            .args(["60", "sh", "-c", &script])
            .current_dir(sensor.path(""));
        let done = command::run(terminal).await;
        assert!(
            done.code == code && done.out.contains(&sensor.fingerprint),
            "{done:?}"
        );
        assert_eq!(sensor.path(CONFIG).exists(), code == 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn renewal_keeps_everything_else_in_the_kubeconfig() {
    let sensor = Sensor::start().await;
    let commented = format!("# from work\n{EXISTING}");
    fs::create_dir(sensor.path(".kube")).unwrap();
    fs::write(sensor.path("linked"), &commented).unwrap();
    symlink("../linked", sensor.path(CONFIG)).unwrap();
    let first = sensor.connect(&[]).await;
    let copy = first.err.trim().rsplit(' ').next().unwrap();
    assert_eq!(fs::read_to_string(copy).unwrap(), commented, "{first:?}");

    let renewed = sensor.kubeconfig_until(2101);
    sensor.answer(&renewed);
    assert_ok(&sensor.connect(&[]).await);
    assert!(sensor.path(CONFIG).is_symlink());
    let mut config = saved(&sensor, "linked");
    let [_, _, user] =
        ["clusters", "contexts", "users"].map(|list| config[list].as_array_mut().unwrap().pop().unwrap());
    assert_eq!(
        user["user"]["client-key-data"],
        renewed["users"][0]["user"]["client-key-data"]
    );
    assert_eq!(config["current-context"], format!("trawl-{}", sensor.host));
    config["current-context"] = json!("default");
    assert_eq!(config, serde_saphyr::from_str::<Value>(EXISTING).unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn taken_names_and_damaged_kubeconfigs_are_left_alone() {
    let sensor = Sensor::start().await;
    for (text, words) in [
        (EXISTING, "has a context named default"),
        ("users:\n- {token: hush", "not valid YAML at line"),
        ("kind: Pod", "of the kind Config"),
        ("kind: Config\n---\nkind: Config", "not one YAML document"),
        ("users: 3", "users is not a list"),
    ] {
        write_config(&sensor, text);
        let done = sensor.connect(&["--context", "default"]).await;
        assert_refused(&sensor, &done, words, text);
        assert!(!done.err.contains("hush"));
    }
    write_config(&sensor, "");
    fs::write(sensor.path(".kube/config.lock"), "").unwrap();
    let done = sensor.connect(&[]).await;
    fs::remove_file(sensor.path(".kube/config.lock")).unwrap();
    assert_refused(&sensor, &done, "config.lock exists", "");

    fs::set_permissions(sensor.path(CONFIG), fs::Permissions::from_mode(0o400)).unwrap();
    assert_refused(&sensor, &sensor.connect(&[]).await, "it is read-only", "");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_of_several_kubeconfigs_hides_nothing() {
    let sensor = Sensor::start().await;
    write_config(&sensor, EXISTING);
    let connect = async |name| {
        let mut command = sensor.command(env!("CARGO_BIN_EXE_trawlctl"));
        command
            .env("KUBECONFIG", "first:.kube/config")
            .current_dir(sensor.path(""));
        command.args([
            "connect",
            &sensor.host,
            "--fingerprint",
            &sensor.fingerprint,
            "--context",
            name,
        ]);
        command::run(command).await
    };
    assert_refused(
        &sensor,
        &connect("default").await,
        "has a context named default",
        EXISTING,
    );
    assert_ok(&connect("lab").await);
    assert_eq!(saved(&sensor, "first")["current-context"], "lab");
    assert_eq!(fs::read_to_string(sensor.path(CONFIG)).unwrap(), EXISTING);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_certificates_and_key_are_taken_from_the_answer() {
    let sensor = Sensor::start().await;
    let mut answer = sensor.kubeconfig_until(2100);
    let user = &mut answer["users"][0]["user"];
    user["exec"] = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "planted"});
    user["tokenFile"] = json!("planted");
    answer["clusters"][0]["cluster"]["proxy-url"] = json!("planted");
    answer["contexts"][0]["context"]["namespace"] = json!("planted");
    sensor.answer(&answer);
    assert_ok(&sensor.connect(&[]).await);
    assert!(
        !fs::read_to_string(sensor.path(CONFIG))
            .unwrap()
            .contains("planted")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_answers_are_named_and_change_nothing() {
    let sensor = Sensor::start().await;
    write_config(&sensor, EXISTING);
    for (script, words) in [
        ("true", "is not a kubeconfig"),
        ("printf '\\377Welcome'", "is not a kubeconfig"),
        ("yes", "larger than 256 KiB"),
        (
            "printf 'kind: Config\\nclusters: null\\ncurrent-context: \"\"'",
            "has joined a cluster",
        ),
        ("printf '\\033[2Jk3s: not found' >&2; exit 127", "k3s: not found"),
    ] {
        sensor.answer_by(script);
        let done = sensor.connect(&[]).await;
        assert_refused(&sensor, &done, words, EXISTING);
        assert!(!done.err.contains('\u{1b}'), "{done:?}");
    }
    let key = "/users/0/user/client-key-data";
    let other_key = sensor.kubeconfig_until(2100).pointer(key).unwrap().clone();
    for (field, value, words) in [
        (key, other_key, "does not belong to its certificate"),
        (key, json!("DATA+OMITTED"), "no usable client-key-data"),
        (
            "/users/0/user",
            json!({"client-certificate": "file.crt"}),
            "no usable client-certificate-data",
        ),
        (
            "/clusters/0/cluster/certificate-authority-data",
            json!("AAAA"),
            "no usable certificate-authority-data",
        ),
        ("", sensor.kubeconfig_until(2001), "systemctl restart k3s"),
    ] {
        let mut answer = sensor.kubeconfig_until(2100);
        *answer.pointer_mut(field).unwrap() = value;
        sensor.answer(&answer);
        assert_refused(&sensor, &sensor.connect(&[]).await, words, EXISTING);
    }
    fs::copy(sensor.path("stranger.pub"), sensor.path("user.pub")).unwrap();
    assert_refused(
        &sensor,
        &sensor.connect(&[]).await,
        "must be in sshKeys",
        EXISTING,
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unavailable_api_server_is_a_failure() {
    let mut sensor = Sensor::start().await;
    sensor.api.abort();
    let _ = (&mut sensor.api).await;
    let done = sensor.connect(&[]).await;
    assert!(
        done.code == 1 && done.err.contains(":6443 cannot be used"),
        "{done:?}"
    );
    assert_eq!(
        saved(&sensor, CONFIG)["current-context"],
        format!("trawl-{}", sensor.host)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_credential_names_the_command_that_renews_it() {
    let sensor = Sensor::start().await;
    assert_ok(&sensor.connect(&["--context", "lab"]).await);
    let (mut config, expired) = (saved(&sensor, CONFIG), sensor.kubeconfig_until(2001));
    for field in ["client-certificate-data", "client-key-data"] {
        config["users"][0]["user"][field] = expired["users"][0]["user"][field].clone();
    }
    let list = async || sensor.trawlctl(&["tap", "list", "-o", "json"]).await;
    let mut by_hand = config.clone();
    by_hand["users"][0]["user"]["extensions"] = json!([]);
    write_config(&sensor, &by_hand.to_string());
    assert!(
        list()
            .await
            .err
            .contains("warning: the client certificate of the context lab expired")
    );

    write_config(&sensor, &config.to_string());
    let done = list().await;
    assert!(
        done.code == 1 && done.err.contains("expired at 2001-01-01"),
        "{done:?}"
    );
    assert!(
        done.err
            .contains(&format!("trawlctl connect {} --context lab", sensor.host)),
        "{done:?}"
    );
    assert_ok(&sensor.connect(&["--context", "lab"]).await);
    assert_ok(&list().await);
}

//! Content against the `suricata` and `suricata-update` in the `PATH`, through a real supervisor.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use trawl_config::analyzers::{AnalyzerSettings, Upstream};
use trawl_config::pods::Analyzer::Suricata;
use trawl_config::pods::{AnalyzerSpec, SensorSource, SensorSpec};
use trawl_config::volumes::{SUPERVISOR_SOCKET, Volumes};
use trawl_content::{Analyzer, CURRENT, Content, SiteFiles};
use trawl_fixtures::encapsulations::{Conversation, pcap};
use trawl_fixtures::oci;

/// Notes the first argument of each run.
const WRAPPER: &str = r#"echo "$1" >>"$0"; exec suricata "$@""#;

fn rule(sid: u32, options: &str) -> String {
    format!("alert tcp any any -> any any (msg:\"private\"; {options}sid:{sid};)\n")
}

fn rules(sids: std::ops::Range<u32>) -> String {
    sids.map(|sid| rule(sid, "")).collect()
}

fn rule_from(source: &str, sid: u32) -> String {
    rule(sid, "").replacen("any", source, 1)
}

fn site(files: &[(&str, &str)], settings: Value) -> Result<SiteFiles, String> {
    let settings = settings.to_string();
    let files = files
        .iter()
        .copied()
        .chain([("trawl-site.json", settings.as_str())]);
    Ok(files.map(|(name, text)| (name.into(), text.into())).collect())
}

fn skipped(content: &Content<impl Analyzer>) -> Vec<String> {
    content.skipped().iter().map(ToString::to_string).collect()
}

struct Pod {
    root: tempfile::TempDir,
    sensor: SensorSpec,
    now: Instant,
}

impl Pod {
    /// Its upstream is a directory with these files.
    fn new(files: &[(&str, &[u8])]) -> Self {
        let root = tempfile::tempdir().unwrap();
        let volumes = Volumes(root.path().into());
        let path = |name: &str| root.path().join(name).display().to_string();
        let mut settings = AnalyzerSettings::new(Suricata);
        settings.command = ["sh", "-c", WRAPPER, &path("runs")].map(String::from).into();
        settings.config_directory = volumes.config(Suricata).display().to_string();
        settings.upstream = Some(Upstream::Directory {
            path: path("upstream"),
        });
        let sensor = json!({
            "tap": {"namespace": "a", "name": "b", "uid": "c"}, "source": SensorSource::MirrorInterface, "interface": "d",
            "promiscuous": true, "analyzers": [AnalyzerSpec::new(Suricata, settings)], "spoolBytes": 1,
            "content": {"layout": path("layout")},
        });
        fs::create_dir_all(volumes.logs(Suricata)).unwrap();
        fs::create_dir(path("upstream")).unwrap();
        let (socket, scratch) = (
            volumes.logs(Suricata).join(SUPERVISOR_SOCKET),
            root.path().join("scratch"),
        );
        tokio::spawn(async move { trawl_supervisor::serve(&socket, &scratch, std::future::pending()).await });
        let pod = Self {
            root,
            sensor: serde_json::from_value(sensor).unwrap(),
            now: Instant::now(),
        };
        for (name, text) in files {
            pod.publish(name, text);
        }
        pod
    }

    fn publish(&self, name: &str, text: impl AsRef<[u8]>) {
        fs::write(self.root.path().join("upstream").join(name), text).unwrap();
    }

    fn config(&self) -> PathBuf {
        Volumes(self.root.path().into()).config(Suricata)
    }

    async fn open(&self) -> Content<impl Analyzer + use<>> {
        let volumes = Volumes(self.root.path().into());
        let supervisor = trawl_supervisor::Client::new(volumes.logs(Suricata).join(SUPERVISOR_SOCKET));
        let status = async || supervisor.status().await.is_ok();
        trawl_fixtures::wait::until("the supervisor listens", status, |is_up| *is_up).await;
        trawl_analyzer::managed::content::open(&self.sensor, &self.sensor.analyzers[0], &volumes)
    }

    /// Refreshes a day later, and returns the problems.
    async fn refresh(&mut self, content: &mut Content<impl Analyzer>) -> String {
        self.now += Duration::from_secs(86_400);
        let problems = content.refresh(self.now).await.problems.join("; ");
        assert!(
            !format!("{problems}{:?}", content.skipped()).contains("private"),
            "{problems}"
        );
        problems
    }

    /// The runs of Suricata that have read rules since the last call.
    fn runs(&self) -> String {
        let path = self.root.path().join("runs");
        let runs = fs::read_to_string(&path).unwrap();
        fs::write(path, "").unwrap();
        Vec::from_iter(runs.lines().filter(|run| *run != "--dump-config")).join(" ")
    }

    /// How many rules Suricata loads from the current content. It must refuse none.
    fn loaded(&self) -> usize {
        let output = std::process::Command::new("suricata")
            .args("-T -v -c suricata.yaml --include trawl-networks.yaml --set=default-rule-path=.".split(' '))
            .args([
                "--set=classification-file=classification.config",
                "--set=threshold-file=threshold.config",
            ])
            .args(["--set=reference-config-file=reference.config", "-l"])
            .arg(self.root.path())
            .current_dir(self.config().join(CURRENT))
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{output:?}");
        let (before, _) = text.split_once(" signatures processed").unwrap();
        before.rsplit(' ').next().unwrap().parse().unwrap()
    }
}

#[tokio::test]
async fn refused_rules_of_every_layer_cost_no_other_and_are_named() {
    let upstream = [
        rules(1..11).as_bytes(),
        rule_from("$NEW_SERVERS", 11).as_bytes(),
        rule(12, "\\\n  contnet:\"a\"; \\\n  ").as_bytes(),
        b"alert tcp any any -> any any (content:\"\xff\"; sid:13;)\r\n",
        rule(14, &"content:\"private\"; ".repeat(500)).as_bytes(),
        format!("#{}\n", "long comment ".repeat(1000)).as_bytes(),
        rule(15, "pcre:\"/(private/\"; ").as_bytes(),
        rule(16, "\\\n").as_bytes(),
    ]
    .concat();
    let mut pod = Pod::new(&[("a.rules", &upstream)]);
    let overlay = format!("\u{feff}{}{}", rules(21..23), rule(1, ""));
    let digest = oci::add_files(&pod.root.path().join("layout"), &[("b/b.rules", &overlay)]);
    pod.sensor.analyzers[0].overlay = Some(format!("localhost:1/rules@{digest}"));
    let mut content = pod.open().await;
    let local = rule(31, "") + "alert tcp any any -> any any (msg:\"private\";)\n";
    content.set_site(site(&[("c.rules", &local)], json!({})));
    assert_eq!(pod.refresh(&mut content).await, "");
    let expected = [
        "sid 11 in a.rules line 11 (unknown variable $NEW_SERVERS)",
        "sid 12 in a.rules line 12 (unknown keyword contnet)",
        "sid 13 in a.rules line 15 (not UTF-8)",
        "sid 14 in a.rules line 16 (longer than 8 KiB)",
        "sid 15 in a.rules line 18 (invalid pcre)",
        "sid 21 in b/b.rules line 1 (byte order mark)",
        "sid 1 in b/b.rules line 3 (duplicate sid)",
        "c.rules line 2 (no sid)",
    ];
    assert_eq!(skipped(&content), expected);
    assert!(content.is_complete() && content.has_newest_site());
    assert_eq!((pod.loaded(), pod.runs().as_str()), (13, "-T -T"));

    // Neither a refresh, nor a restarted sensor, nor a new pod checks them again.
    assert_eq!(pod.refresh(&mut content).await, "");
    assert_eq!(skipped(&pod.open().await), expected);
    fs::remove_dir_all(pod.config()).unwrap();
    pod.open().await.restore().unwrap();
    assert_eq!(skipped(&pod.open().await), expected);
    assert_eq!((pod.loaded(), pod.runs().as_str()), (13, ""));

    let disabled = json!({"disabledRules": [11, 12, 13, 14, 15, 21, 1]});
    content.set_site(site(&[("c.rules", &rule(31, ""))], disabled));
    assert_eq!(pod.refresh(&mut content).await, "");
    assert_eq!(
        (content.skipped(), pod.loaded(), pod.runs().as_str()),
        (&[][..], 12, "-T")
    );
}

#[tokio::test]
async fn silently_skipped_rules_are_named_and_stay_unloaded() {
    let text = [
        rule(1, ""),
        format!(" {}", rule(2, "").replace("alert", "pass")),
        format!("\t{}", rule(3, "\\\n  ")),
        rule(4, "requires: version >= 99; "),
        rule(5, ""),
        rule(5, "rev:2; "),
        rule(5, "gid:2; "),
        rule(6, "").replace('\n', " \\\n"),
    ];
    let old_line_ends = format!("# old\n{}", rule(8, "")).replace('\n', "\r");
    let mut pod = Pod::new(&[
        ("a.rules", text.concat().as_bytes()),
        ("b.rule", rule(7, "").as_bytes()),
        ("c.rules", old_line_ends.as_bytes()),
        ("README", format!("An example:\n{}", rule(9, "")).as_bytes()),
    ]);
    let mut content = pod.open().await;
    assert_eq!(pod.refresh(&mut content).await, "");
    let expected = [
        "sid 2 in a.rules line 2 (indented)",
        "sid 3 in a.rules line 3 (indented)",
        "sid 4 in a.rules line 5 (its requires is not met)",
        "sid 5 in a.rules line 6 (replaced by a higher rev)",
        "sid 6 in a.rules line 9 (backslash at the end of the file)",
        "sid 7 in b.rule line 1 (its file is not named *.rules)",
        "sid 8 in c.rules line 1 (lines end with CR alone)",
    ];
    assert_eq!(skipped(&content), expected);
    assert_eq!((pod.loaded(), pod.runs().as_str()), (3, "-T"));

    let own_list = "%YAML 1.1\n---\nrule-files: [./b.rule]\n";
    content.set_site(site(&[("rule-files.yaml", own_list)], json!({})));
    assert_eq!(pod.refresh(&mut content).await, "");
    assert_eq!(
        skipped(&content)[0],
        "sid 1 in a.rules line 1 (its file is not in rule-files)"
    );
    assert!(content.skipped().iter().all(|rule| rule.sid != Some(7)));
}

#[tokio::test]
async fn rules_without_a_place_in_the_log_are_found_too() {
    let ja3 = |sid| rule(sid, "ja3.hash; content:\"a\"; ");
    let long = rule(4, &format!("metadata:a {}; nope; ", "b".repeat(3000)));
    let text = rule(1, "") + &ja3(2) + &ja3(3) + &long;
    let mut pod = Pod::new(&[("a.rules", text.as_bytes())]);
    let mut content = pod.open().await;
    let yaml =
        "%YAML 1.1\n---\napp-layer.protocols.tls.ja3-fingerprints: no\nlogging: {default-log-level: error}\n";
    content.set_site(site(&[("site.yaml", yaml)], json!({})));
    assert_eq!(pod.refresh(&mut content).await, "");
    let sids = Vec::from_iter(content.skipped().iter().filter_map(|rule| rule.sid));
    assert_eq!(
        (sids, pod.runs().as_str()),
        (vec![2, 3, 4], "-T --engine-analysis -T")
    );

    pod.publish(
        "a.rules",
        rule(1, "") + &rule(2, "app-layer-event:http.nonesuch; "),
    );
    assert_eq!(pod.refresh(&mut content).await, "");
    assert_eq!(
        skipped(&content),
        ["sid 2 in a.rules line 2 (not supported by this Suricata)"]
    );
}

#[tokio::test]
async fn rules_fire_on_global_ipv6_in_both_directions() {
    let text = "alert tcp $HOME_NET any -> $EXTERNAL_NET 7000 (msg:\"outbound\"; flags:S; sid:1;)\n\
                alert tcp $EXTERNAL_NET any -> $HTTP_SERVERS 7000 (msg:\"inbound\"; flags:S; sid:2;)\n\
                alert tcp !$HOME_NET any -> any 1 (msg:\"negated\"; sid:3;)\n";
    let mut pod = Pod::new(&[("a.rules", text.as_bytes())]);
    let mut content = pod.open().await;
    for (settings, alerts) in [
        (json!({}), 2),
        (json!({"homeNetworks": ["192.0.2.0/24"]}), 2),
        (json!({"homeNetworks": ["2001:db8:1::/48"]}), 1),
    ] {
        content.set_site(site(&[], settings));
        assert_eq!(pod.refresh(&mut content).await, "");
        assert_eq!(pod.loaded(), 3);
        let logs = tempfile::tempdir().unwrap();
        let file = logs.path().join("a.pcap");
        fs::write(&file, pcap(&Conversation::IP6.frames(&[]))).unwrap();
        let output = std::process::Command::new("suricata")
            .args(
                "-c suricata.yaml --include trawl-networks.yaml --set=default-rule-path=. -k none".split(' '),
            )
            .args(["--runmode=single", "--set=unix-command.enabled=no", "-r"])
            .arg(&file)
            .arg("-l")
            .arg(logs.path())
            .current_dir(pod.config().join(CURRENT))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let written = fs::read_dir(logs.path()).unwrap();
        let log = String::from_iter(written.flat_map(|entry| fs::read_to_string(entry.unwrap().path())));
        assert_eq!(log.matches(r#""event_type":"alert""#).count(), alerts, "{log}");
    }
}

#[tokio::test]
async fn all_addresses_can_be_home_networks() {
    let text = rule_from("$HOME_NET", 1) + &rule_from("!$SMTP_SERVERS", 2);
    let mut pod = Pod::new(&[("a.rules", text.as_bytes())]);
    let mut content = pod.open().await;
    let local = rule_from("!$HOME_NET", 3);
    content.set_site(site(
        &[("b.rules", &local)],
        json!({"homeNetworks": ["0.0.0.0/0"]}),
    ));
    assert_eq!(pod.refresh(&mut content).await, "");
    let expected = [
        "sid 2 in a.rules line 2 (negates all addresses)",
        "sid 3 in b.rules line 1 (negates all addresses)",
    ];
    assert_eq!(skipped(&content), expected);
    assert!(content.has_newest_site() && pod.loaded() == 1);

    content.set_site(site(&[("b.rules", &local)], json!({})));
    assert_eq!(pod.refresh(&mut content).await, "");
    assert_eq!((content.skipped(), pod.loaded()), (&[][..], 3));
}

#[tokio::test]
async fn content_that_is_broken_as_a_whole_keeps_the_last_good() {
    let mut pod = Pod::new(&[("a.rules", rules(1..31).as_bytes())]);
    let mut content = pod.open().await;
    content.set_site(site(&[("b.rules", &rule(41, ""))], json!({})));
    assert_eq!(pod.refresh(&mut content).await, "");
    let good = content.current().unwrap().fingerprint.clone();

    let with_typo = rule(42, "nope; ") + &rule(43, "");
    for (files, words) in [
        (
            vec![("b.rules", rule(41, "nope; ").as_str())],
            "invalid rule in b.rules, line 1; correct the file: 1 of 1 rules of the site's own files are invalid (sid 41, unknown keyword nope)",
        ),
        (vec![("site.yaml", "%YAML 1.1\n---\n[")], "correct the file"),
        (
            vec![("b.rules", &with_typo), ("threshold.config", "nonsense\n")],
            "correct the file",
        ),
        (vec![("disabled-sids.txt", "1\nall\n")], "line 2 is not a sid"),
    ] {
        content.set_site(site(&files, json!({})));
        let problem = pod.refresh(&mut content).await;
        assert!(problem.contains(words) && !content.has_newest_site(), "{problem}");
        assert_eq!(content.current().unwrap().fingerprint, good);
    }

    content.set_site(site(&[("b.rules", &rule(41, ""))], json!({})));
    for (text, words) in [
        (
            "<html>\nBlocked\n</html>\n".to_owned(),
            "3 of 3 rules of upstream",
        ),
        (
            rules(1..4) + &"alert nonsense\n".repeat(20),
            "20 of 23 rules of upstream",
        ),
    ] {
        pod.publish("a.rules", text);
        let problem = pod.refresh(&mut content).await;
        assert!(problem.contains(words), "{problem}");
        assert_eq!(content.current().unwrap().fingerprint, good);
    }
}

#[tokio::test]
async fn rule_for_unknown_ethertypes_is_disabled_until_the_content_says_otherwise() {
    let mut pod = Pod::new(&[("a.rules", (rule(1, "") + &rule(2_200_121, "")).as_bytes())]);
    let mut content = pod.open().await;
    assert_eq!(pod.refresh(&mut content).await, "");
    assert_eq!((content.skipped(), pod.loaded()), (&[][..], 1));
    content.set_site(site(&[("disabled-sids.txt", "")], json!({})));
    assert_eq!(pod.refresh(&mut content).await, "");
    assert_eq!(pod.loaded(), 2);
}

#[tokio::test]
async fn suricata_update_hides_no_rule_and_no_empty_download() {
    let unparsable = "alert tcp any any -> any any (msg:\"private\"; sid:3)\n";
    let text = rule(1, "") + &rule_from("$NEW_SERVERS", 2) + unparsable;
    let mut pod = Pod::new(&[("a.rules", text.as_bytes())]);
    let arguments = vec![format!(
        "--url=file://{}/upstream/a.rules",
        pod.root.path().display()
    )];
    pod.sensor.analyzers[0].settings.upstream = Some(Upstream::SuricataUpdate { arguments });
    let mut content = pod.open().await;
    assert_eq!(pod.refresh(&mut content).await, "");
    // The event rules of the image, if it has any, must not be among them.
    let causes = Vec::from_iter(
        content
            .skipped()
            .iter()
            .map(|rule| (rule.sid, rule.cause.as_str())),
    );
    let expected = [
        (Some(3), "invalid for suricata-update"),
        (Some(2), "unknown variable $NEW_SERVERS"),
    ];
    assert_eq!(causes, expected);
    let loaded = pod.loaded();

    let yaml = "%YAML 1.1\n---\nvars.address-groups.NEW_SERVERS: \"192.0.2.1\"\n";
    content.set_site(site(&[("site.yaml", yaml)], json!({"disabledRules": [3]})));
    pod.publish("a.rules", "<html>Blocked</html>\n");
    let problem = pod.refresh(&mut content).await;
    assert!(
        problem.starts_with("upstream: suricata-update") && problem.contains(" no rules"),
        "{problem}"
    );
    assert_eq!((content.skipped(), pod.loaded()), (&[][..], loaded + 1));
}

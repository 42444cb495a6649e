//! `trawlctl --local ui` on a running sensor with its own Suricata.

use trawl_testbed::ui::TestUi;

use super::managed::rule;
use super::*;

/// The pages of a sensor, for a test that blocks.
struct Pages {
    ui: TestUi,
    runtime: tokio::runtime::Runtime,
}

impl Pages {
    fn of(machine: &Machine) -> Self {
        let mut command = Command::new(Path::new(PROGRAM).with_file_name("trawlctl"));
        command.arg(format!("--local={}", machine.path(NEAR).display()));
        command
            .args(["ui", "--no-browser"])
            .env("XDG_STATE_HOME", machine.path("state"));
        let runtime = tokio::runtime::Runtime::new().unwrap();
        Self {
            ui: runtime.block_on(TestUi::start(command)).unwrap(),
            runtime,
        }
    }

    /// Reloads a page until it has these words.
    #[track_caller]
    fn wait_for(&self, page: &str, words: &str) -> String {
        self.wait_until(page, words, |text| text.contains(words))
    }

    #[track_caller]
    fn wait_until(&self, page: &str, what: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let read = || {
            std::thread::sleep(std::time::Duration::from_millis(200));
            self.runtime.block_on(self.ui.page(page)).unwrap()
        };
        blocking::until(what, read, |text| is_wanted(text))
    }

    /// Presses a button, and returns the address of the next page.
    fn post(&self, action: &str, form: String) -> String {
        let request = self.ui.request("POST".parse().unwrap(), action).body(form);
        let response = self.runtime.block_on(async { request.send().await }).unwrap();
        assert_eq!(response.status(), 303, "{action}");
        response.headers()["location"].to_str().unwrap().into()
    }
}

/// The address in the first attribute that begins with `start`.
fn address(page: &str, start: &str) -> String {
    let rest = page
        .split_once(&format!("=\"{start}"))
        .unwrap_or_else(|| panic!("{start}: {page}"))
        .1;
    format!("{start}{}", rest.split('"').next().unwrap().replace("&amp;", "&"))
}

impl Machine {
    /// Fires rule 53 from this source port, and returns whether its alert was stored. Rule 54, which is never muted,
    /// fires next and shows when the sensor has judged it.
    fn is_alerted(&self, pages: &Pages, port: u16) -> bool {
        let sender = self.namespace.sender(FAR);
        for rule in [53, 54] {
            sender.send(&frame_from(port, 0, rule)).unwrap();
        }
        let log = || fs::read_to_string(self.path("ids/suricata-logs/files/eve.json")).unwrap();
        let is_of_port = |line: &&str| {
            line.contains(r#""signature_id""#) && line.contains(&format!(r#""src_port":{port},"#))
        };
        blocking::until_true("both alerts of Suricata", || {
            log().lines().filter(is_of_port).count() == 2
        });
        // Suricata's threads may log the two in either order, so a third alert follows both.
        sender.send(&frame_from(port + 1, 0, 54)).unwrap();
        pages.wait_for(
            &format!("records?type=signature&rule=54&port={}", port + 1),
            "record?id=",
        );
        pages
            .wait_for(&format!("records?type=signature&rule=53&port={port}"), "Searched")
            .contains("record?id=")
    }
}

#[test]
fn mute_stops_alerts_until_it_is_lifted_or_ends() {
    let machine = Machine::new();
    let _running = machine.start_managed(&(rule(53) + &rule(54)), &[]);
    let pages = Pages::of(&machine);
    let mute = |duration| {
        pages.post(
            "mute",
            format!("tap={NEAR}&rule=53&network=10.9.0[.]1&reason=scanner&duration={duration}"),
        )
    };
    assert!(machine.is_alerted(&pages, 40_000));

    let list = pages.wait_for(&mute("forever"), ">Active<");
    assert!(
        list.contains("mutes rule 53 for 10.9.0.1.") && list.contains(">root<"),
        "{list}"
    );
    assert!(!machine.is_alerted(&pages, 40_010));
    for page in ["", &format!("tap?name={NEAR}")] {
        pages.wait_for(page, ">1 active mute<");
    }
    for _double_click in 0..2 {
        let next = pages.post(&address(&list, "unmute?"), String::new());
        pages.wait_for(&next, "no longer has a mute of rule 53 for 10.9.0.1");
    }
    assert!(machine.is_alerted(&pages, 40_020));

    mute("1h");
    assert!(!machine.is_alerted(&pages, 40_030));
    // The user's own mute is replaced without a confirmation.
    pages.wait_for(&mute("3s"), ">Expired<");
    assert!(machine.is_alerted(&pages, 40_040));
}

#[test]
fn blind_sensor_shows_on_now_until_it_sees_again() {
    let machine = Machine::new();
    let _running = machine.start_managed(&(rule(53) + &rule(54)), &[]);
    let pages = Pages::of(&machine);
    assert!(machine.is_alerted(&pages, 40_000));
    // The tap and the policy report at different moments.
    let is_seeing =
        |text: &str| text.contains(">healthy<") && !text.contains("Blind") && !text.contains("LinkDown");
    pages.wait_until("", "a sensor that sees", is_seeing);
    let set_link = |state| {
        let mut ip = machine.namespace.command("ip");
        assert!(ip.args(["link", "set", FAR, state]).status().unwrap().success());
    };
    set_link("down");
    pages.wait_until("", "a blind sensor", |text| {
        text.contains("LinkDown") && text.contains(">Blind<")
    });
    set_link("up");
    pages.wait_until("", "a sensor that sees again", is_seeing);
}

#[test]
fn alert_without_a_capture_names_the_reason_of_each_policy() {
    let machine = Machine::new();
    let policy = fs::read_to_string(machine.path("policy.yaml")).unwrap();
    let policy = policy.replace("host {{source.ip}} and", "port {{destination.port}} and");
    fs::write(
        machine.path("policy.yaml"),
        policy.replace("PerSource: 5", "PerSource: 1"),
    )
    .unwrap();
    let rules = rule(53) + &rule(54) + &rule(55).replace("priority:1", "priority:3");
    let _running = machine.start_managed(&rules, &[]);
    let (pages, sender) = (Pages::of(&machine), machine.namespace.sender(FAR));
    for port in [53, 54, 55] {
        sender.send(&frame_from(40_000 + port, 0, port)).unwrap();
    }
    let minor = address(
        &pages.wait_for("records?type=signature&rule=55", "record?id="),
        "record?id=",
    );
    assert!(
        pages
            .wait_for(&minor, "not in severities")
            .contains("on-severe-alert")
    );

    for page in ["policies", ""] {
        let count = address(&pages.wait_for(page, "missed?"), "missed?");
        let listed = pages.wait_for(&count, "RateLimited: ");
        assert_eq!(listed.matches("record?id=").count(), 1, "{listed}");
        pages.wait_for(&address(&listed, "record?id="), ">RateLimited<");
    }
}

#[test]
fn transcript_from_the_capture_of_another_alert_has_its_own_rule() {
    let machine = Machine::new();
    let policy = fs::read_to_string(machine.path("policy.yaml")).unwrap();
    // One capture is then the only source of both alerts.
    let policy = policy.replace("PerSource: 5", "PerSource: 1").replacen(
        "\nspec:\n",
        "\nspec:\n  archiveFlows: false\n",
        1,
    );
    fs::write(machine.path("policy.yaml"), policy).unwrap();
    let _running = machine.start_managed(&(rule(53) + &rule(53).replace("sid:53", "sid:153")), &[]);
    let pages = Pages::of(&machine);
    machine
        .namespace
        .sender(FAR)
        .send(&frame_from(40_000, 0, 53))
        .unwrap();
    let capture = address(
        &pages.wait_for("captures", "capture?name=auto"),
        "capture?name=auto",
    );
    let name = capture.split_once('?').unwrap().1;
    pages.wait_for(&capture, "Completed");
    for sid in [53, 153] {
        let found = pages.wait_for(&format!("records?type=signature&rule={sid}"), "record?id=");
        let record = address(&found, "record?id=");
        let button = address(&pages.wait_for(&record, "=\"follow?"), "follow?");
        let pairs = button["follow?".len()..].split('&');
        let pairs = pairs.filter(|pair| {
            !["name=", "nonce=", "alert="]
                .iter()
                .any(|key| pair.starts_with(key))
        });
        let query = Vec::from_iter(pairs.chain([name])).join("&");
        let transcript = pages.wait_for(
            &pages.post(&format!("follow?{query}"), String::new()),
            "Packets: ",
        );
        let own_rule = format!("sid:{sid};");
        assert!(transcript.contains(&own_rule), "{transcript}");
        machine.wait_for_trawlctl(
            &format!("capture follow {}", &record["record?id=".len()..]),
            &own_rule,
        );
    }
}

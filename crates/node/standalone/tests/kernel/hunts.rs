//! Hunts on a real sensor: with rules over its stored packets, and for indicators in its records.

use std::collections::{BTreeSet, HashSet};
use std::process::Stdio;

use trawl_pcapng::PacketReader;
use trawl_search::hunt::{RuleAnswer, SensorHunt};
use trawl_testbed::incidents::{self, Expected, FIRST_SID, Incident, SETTERS};

use super::*;

const REFUSED: &str =
    "alert ip any any -> any any (lua:a.lua; sid:1;)\nalert ip any any -> any any (contnet:\"a\"; sid:2;)\n";

impl Machine {
    fn play<'a>(&self, all: impl IntoIterator<Item = &'a Incident>) {
        let sender = self.namespace.sender(FAR);
        incidents::play(all.into_iter().map(|incident| &incident.conversation), |frame| {
            sender.send(frame).unwrap();
        });
    }

    #[track_caller]
    fn hunt(&self, rules: &str, code: i32) -> SensorHunt {
        fs::write(self.path("new.rules"), rules).unwrap();
        let text = self.trawlctl("hunt --rules new.rules -o json", code, "");
        let json = text.lines().find(|line| line.starts_with('{')).expect(&text);
        serde_json::from_str::<RuleAnswer>(json)
            .unwrap()
            .sensors
            .remove(0)
    }

    /// The frames of the signed file of an alert.
    fn download(&self, id: &str) -> Vec<Vec<u8>> {
        let name = format!("{id}.pcapng");
        self.trawlctl(
            &format!("capture create --for {id} --download {name}"),
            0,
            "signature verified",
        );
        let mut reader = PacketReader::open(File::open(self.path(&name)).unwrap()).unwrap();
        std::iter::from_fn(|| reader.next_packet().unwrap().map(|packet| packet.data.clone())).collect()
    }

    fn second_suricatas(&self) -> String {
        let pattern = format!("^suricata .*{}.*hunt.yaml", self.root.path().display());
        trawl_testbed::command::output("pgrep", &["-f", &pattern]).unwrap_or_default()
    }
}

fn has(frames: &[Vec<u8>], text: &str) -> bool {
    frames
        .iter()
        .any(|frame| frame.windows(text.len()).any(|part| part == text.as_bytes()))
}

#[test]
fn stored_incidents_are_found_once_each_with_a_signed_file_of_their_own_frames() {
    let machine = Machine::with_link(&["numrxqueues", "4", "numtxqueues", "4"]);
    let (_running, all) = (machine.start_managed(SETTERS, &[]), incidents::all());
    machine.play(&all);
    let rules = String::from_iter(all.iter().map(|incident| incident.rule.as_str()));
    let report = machine.hunt(&rules, 0);
    let covered = report.covered.as_ref().unwrap();
    assert_eq!((covered.rules, covered.supporting_rules), (23, 4));
    assert!(
        covered.cut_connections >= 10 && covered.cut_bytes > 10_000_000,
        "{covered:?}"
    );
    assert!(covered.blind.is_empty(), "{covered:?}");
    for (incident, sid) in all.iter().zip(FIRST_SID + 1..) {
        let is_own = |hit: &&trawl_search::hunt::Hit| hit.observation.alert().unwrap().rule_id == sid;
        let hits = Vec::from_iter(report.hits.iter().filter(is_own).map(|hit| &hit.observation));
        match incident.expected {
            Expected::Found => assert!(!hits.is_empty(), "{}", incident.rule),
            Expected::NoMatch => assert_eq!(hits.len(), 0, "{}", incident.rule),
            Expected::OnlyAfterGap => {
                assert!(hits.iter().all(|hit| hit.alert().unwrap().after_gap.is_some()));
            }
            Expected::NotStored => {}
        }
        let sent = HashSet::<_>::from_iter(incident.conversation.frames.iter().map(|(_, frame)| frame));
        for hit in hits.iter().filter(|_| incident.expected == Expected::Found) {
            let frames = machine.download(&hit.id);
            assert!(
                frames.iter().all(|frame| sent.contains(frame)),
                "{}",
                incident.rule
            );
            assert_eq!(
                frames.first(),
                Some(&incident.conversation.frames[0].1),
                "{}",
                incident.rule
            );
            assert!(frames.len() >= sent.len().min(10), "{}", incident.rule);
        }
    }
    assert!(
        !machine.printed().contains("capturing until"),
        "a hit has started a capture"
    );

    // A false match after a gap ends when the archive has filled that gap.
    let is_true = |hit: &&trawl_search::hunt::Hit| {
        let number = hit.observation.alert().unwrap().rule_id - FIRST_SID - 1;
        all[number as usize].expected != Expected::OnlyAfterGap
    };
    let ids = |report: &SensorHunt| {
        BTreeSet::from_iter(
            report
                .hits
                .iter()
                .filter(is_true)
                .map(|hit| hit.observation.id.clone()),
        )
    };
    let again = machine.hunt(&(REFUSED.to_owned() + &rules), 1);
    assert_eq!(ids(&again), ids(&report));
    assert!(again.hits.iter().all(|hit| hit.is_known) && report.hits.iter().all(|hit| !hit.is_known));
    assert!(
        again.unloaded[0].starts_with("line 1, sid 1: a hunt refuses lua"),
        "{:?}",
        again.unloaded
    );
    assert!(
        again.unloaded[1].starts_with("line 2, sid 2: unknown rule keyword"),
        "{:?}",
        again.unloaded
    );
    let listed = machine.trawlctl("alerts", 0, "(found later)");
    assert_eq!(listed.matches("(found later)").count(), report.hits.len());

    let late = report
        .hits
        .iter()
        .find(|hit| hit.observation.alert().unwrap().rule_id == FIRST_SID + 9);
    let id = &late.unwrap().observation.id;
    machine.trawlctl(&format!("capture follow {id}"), 0, "GET /after-bulk");
    machine.trawlctl(&format!("timeline {id}"), 0, id);
    machine.trawlctl(
        &format!("capture handover {id} -o incident.tar"),
        0,
        "incident.tar: written",
    );

    fs::write(
        machine.path("list.txt"),
        "bad-one[.]example\n203.0.113.0/24\nabsent.example\nno indicator\n",
    )
    .unwrap();
    let text = machine.trawlctl("hunt --indicators list.txt", 0, "not used, no indicator: line 4");
    let rows = Vec::from_iter(text.lines().filter(|line| line.ends_with(" 10.9.0.2")));
    assert!(rows.len() == 2 && !text.contains("absent.example"), "{text}");
    for with in ["--rules new.rules", "--indicators list.txt"] {
        machine.trawlctl(&format!("hunt {with} --tap {NEAR},absent"), 1, "absent");
    }
    machine.trawlctl(
        "hunt --rules new.rules --until 2d",
        1,
        "it has stored no packet of this period",
    );
}

#[test]
fn new_rule_looks_back_by_itself_also_into_the_archived_bulk_of_another_alert() {
    let (machine, all) = (Machine::new(), incidents::all());
    let (lookup, download) = (&all[0], &all[14]);
    let live =
        "alert http any any -> any any (msg:\"live\"; http.uri; content:\"/middle\"; priority:1; sid:7;)\n";
    let _running = machine.start_managed(live, &["--report=report.json"]);
    machine.play([lookup]);
    machine.play([download]);
    machine.wait_for_trawlctl("alerts", "live");
    blocking::until_true("the archive of the whole download", || {
        !machine.hunt(&download.rule, 0).hits.is_empty()
    });
    let id = machine.hunt(&download.rule, 0).hits.remove(0).observation.id;
    assert!(has(&machine.download(&id), "IN-THE-MIDDLE"));
    assert!(
        !machine
            .trawlctl(&format!("tap describe {NEAR}"), 0, "")
            .contains("Hunt with new rules")
    );

    let changed = live.replace("/middle", "/middl");
    fs::write(machine.path("local.rules"), changed + &lookup.rule).unwrap();
    machine.wait_for_trawlctl(&format!("tap describe {NEAR}"), "new rules: 2; new hits: 1");
    let listed = machine.wait_for_trawlctl("alerts", "incident 1 (found later)");
    assert_eq!(listed.matches("live").count(), 1, "{listed}");
    blocking::until_true("the notification", || {
        fs::read_to_string(machine.path("report.json"))
            .is_ok_and(|text| text.contains("Severe alert, found later: incident 1\""))
    });
}

#[test]
fn hunt_respects_a_later_never_record_and_ends_with_its_command_or_its_sensor() {
    let (machine, all) = (Machine::new(), incidents::all());
    let running = machine.start_managed(SETTERS, &[]);
    machine.play([&all[0], &all[2]]);
    let rules = all[0].rule.clone() + &all[2].rule;
    running.terminate();
    fs::write(machine.path("new.rules"), &rules).unwrap();
    machine.trawlctl("hunt --rules new.rules", 1, "is not running");

    let _running = machine.start_managed(
        &(SETTERS.to_owned() + &rules),
        &["--never-record=port 53", "--no-hunt-new-rules"],
    );
    machine.wait_for_trawlctl(&format!("tap describe {NEAR}"), "Running");
    let report = machine.hunt(&rules, 0);
    assert_eq!(
        Vec::from_iter(
            report
                .hits
                .iter()
                .map(|hit| (hit.observation.alert().unwrap().rule_id, hit.is_known))
        ),
        [(FIRST_SID + 3, false)]
    );
    assert!(
        report
            .warnings
            .iter()
            .any(|text| text.ends_with("neverRecord matches them now: 2")),
        "{report:?}"
    );

    // Suricata takes seconds to load them.
    let slow = (1..=9000).map(|sid| {
        format!("alert tcp any any -> any any (content:\"{sid:09}\"; pcre:\"/a{sid}b+/\"; sid:{sid};)\n")
    });
    fs::write(machine.path("new.rules"), String::from_iter(slow)).unwrap();
    let mut command = machine.trawlctl_command(
        &Path::new(PROGRAM).with_file_name("trawlctl"),
        "hunt --rules new.rules",
    );
    let hunt = Running(
        command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    let process = blocking::until(
        "the second Suricata",
        || machine.second_suricatas(),
        |found| !found.is_empty(),
    );
    assert_eq!(
        trawl_testbed::command::output("ps", &["-o", "ni=,uid=", "-p", process.trim()])
            .unwrap()
            .split_whitespace()
            .collect::<Vec<_>>(),
        ["19", "65530"]
    );
    drop(hunt);
    blocking::until_true("its end", || machine.second_suricatas().is_empty());
    assert_eq!(machine.hunt(&rules, 0).hits.len(), 1);
}

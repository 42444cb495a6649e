//! The files that this program and `trawl-notify` exchange.

use trawl_coverage::Kind;
use trawl_notify::report::SensorReport;

use super::*;

#[test]
fn report_has_each_capture_also_after_a_reboot() {
    let machine = Machine::new();
    let (_daemon, mut command) = machine.service();
    let running = machine.start(&mut command);
    machine.raise_alert(1);
    let read = |now| SensorReport::read(&machine.path("report.json"), now);
    let reported = || blocking::until_some("the capture", || read(Timestamp::now()).captures.pop());
    let message = reported();
    let capture = message.capture.as_ref().unwrap();
    assert_eq!(
        (capture.packets, capture.source.as_deref()),
        (Some(10), Some("10.9.0.1:1"))
    );
    machine.wait_printed(capture.event_id.as_ref().unwrap());
    assert!(message.commands[0].ends_with(&machine.files("", ".pcapng")[0]));

    let digest = serde_json::from_slice::<Value>(&fs::read(machine.path("report.json")).unwrap()).unwrap();
    assert_eq!(digest["alerts"]["messages"][0]["kind"], "SevereAlert", "{digest}");
    drop(running);
    let later = Timestamp::now() + jiff::SignedDuration::from_mins(1);
    assert_eq!(read(later).problems[0].kind, Kind::NoReport);
    fs::remove_file(machine.path("report.json")).unwrap();
    let _running = machine.start(&mut command);
    assert_eq!(reported().id, message.id);

    let mut status = Command::new(PROGRAM);
    status
        .current_dir(&machine.root)
        .args(["status", "-o", NEAR, "--notify-state=absent"]);
    let text = String::from_utf8(status.output().unwrap().stdout).unwrap();
    assert!(
        text.contains("notifications: failing: the sender has not started"),
        "{text}"
    );
}

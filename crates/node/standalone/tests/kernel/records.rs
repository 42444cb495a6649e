//! A fault of the records stops no capture, and loses no record.

use std::os::unix::fs::FileExt;

use super::small_disk::SmallDisk;
use super::*;

const FLOWS: [&str; 2] = ["10.9.0.1:1 ", "10.9.0.1:9 "];

#[test]
fn records_that_found_the_disk_full_are_stored_later() {
    let machine = Machine::new();
    fs::create_dir(machine.path(NEAR)).unwrap();
    let disk = SmallDisk::mount(machine.path(NEAR).join("records"), "4m");
    let _running = machine.start(&mut machine.with_own_daemon());
    machine.wait_for_trawlctl("alerts", FLOWS[1]);
    disk.fill_until(0);
    machine.raise_alert(1);
    machine.wait_printed("completed");
    machine.check_only_capture();
    machine.wait_printed("SearchDelayed since");
    machine.wait_for_trawlctl("alerts", "database or disk is full");

    fs::remove_file(disk.0.join("filler")).unwrap();
    machine.wait_printed("SearchDelayed has ended");
    let listed = machine.wait_for_trawlctl("alerts", FLOWS[0]);
    assert_eq!(FLOWS.map(|flow| listed.matches(flow).count()), [1, 1], "{listed}");
}

#[test]
fn damaged_records_stop_no_capture() {
    let machine = Machine::new();
    let running = machine.start(&mut machine.with_own_daemon());
    let none = machine.wait_for_trawlctl("search --type connection", "These types are stored: signature.");
    assert!(!none.contains("Zeek"), "{none}");
    running.terminate();
    let file = machine.path(NEAR).join("records/00000001.sqlite");
    File::options()
        .write(true)
        .open(file)
        .unwrap()
        .write_all_at(&[7; 4096], 0)
        .unwrap();

    let _running = machine.start(&mut machine.with_own_daemon());
    machine.raise_alert(1);
    machine.wait_printed("completed");
    machine.check_only_capture();
    let listed = machine.wait_for_trawlctl("alerts", FLOWS[0]);
    assert!(
        listed.contains(FLOWS[1]) && listed.contains("00000001.sqlite: file is not a database"),
        "{listed}"
    );
}

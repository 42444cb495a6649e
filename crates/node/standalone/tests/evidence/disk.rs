//! Captures and exports leave a reserve of the disk free.

use std::process::Command;

use trawl_traffic::test_support::run;

use crate::cases::BEACON;
use crate::sensor::{PROGRAM, SHIPPED_POLICY, Sensor, case};
use crate::small_disk::SmallDisk;

const MIB: u64 = 1 << 20;

fn on_disk(policy: &str, size: &str) -> (Sensor, SmallDisk) {
    let sensor = Sensor::new(policy);
    let disk = SmallDisk::mount(sensor.path("captures"), size);
    (sensor.start(), disk)
}

#[test]
fn tiny_disk_refuses_captures_until_it_is_enlarged() {
    let (sensor, disk) = on_disk(&case("policy.yaml"), "1m");
    sensor.replay("c2.pcap");
    sensor.send_bulk();
    sensor.wait_for_problem("DiskFull", "reserve");
    sensor.wait_for_problem("PolicyFailing", "no room beyond its reserve");
    assert!(disk.free_bytes() > MIB / 4);
    run(&["mount", "-o", "remount,size=16m", disk.0.to_str().unwrap()]);
    sensor.assert_alert_gives_evidence();
    sensor.wait_for_end_of("DiskFull");
    sensor.wait_for_end_of("PolicyFailing");
}

#[test]
fn simultaneous_captures_on_a_small_disk_are_cut_short() {
    // Different filters, so that no policy joins the capture of another.
    let policies = [1, 2, 3, 4, 5].map(|number| {
        case("policy-long.yaml")
            .replace("name: severe", &format!("name: severe-{number}"))
            .replace("1Mi", "100Mi")
            .replace("\"host", &format!("\"not port {number} and host"))
    });
    let (sensor, disk) = on_disk(&policies.join("---\n"), "8m");
    sensor.replay("c2.pcap");
    sensor.wait_until_written_by(5, "BEACON-MARK");
    (0..2).for_each(|_| sensor.send_bulk());
    sensor.wait_for("partial (cut short to keep the reserve", 5);
    assert!(disk.free_bytes() >= 2 * MIB);
    sensor.assert_evidence(&sensor.captures(5)[4], BEACON);
}

#[test]
fn disk_filled_by_another_program_ends_captures_and_refuses_exports() {
    let (sensor, disk) = on_disk(SHIPPED_POLICY, "16m");
    sensor.replay("c2.pcap");
    sensor.wait_until_written("BEACON-MARK");
    sensor.wait_for(r#""archived":"#, 1);
    disk.fill_until(7 * MIB);
    sensor.wait_for_problem("DiskLow", "");
    disk.fill_until(3 * MIB);
    sensor.assert_evidence(&sensor.captures(1)[0], BEACON);
    let export = Command::new(PROGRAM)
        .args(["export", "--since=1h", "-o"])
        .arg(&disk.0)
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&export.stderr).contains("no room beyond its reserve"),
        "{export:?}"
    );
    disk.fill_until(0);
    sensor.wait_for_problem("DiskFull", "0.0 MiB are free");
    disk.fill_until(16 * MIB);
    sensor.wait_for_end_of("DiskFull");
    sensor.export();
}

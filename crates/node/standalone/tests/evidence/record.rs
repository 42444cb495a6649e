//! `trawl-captured record` beside Suricata.

use std::path::Path;

use rustix::process::Signal;
use trawl_fixtures::wait::blocking;
use trawl_traffic::test_support::NEAR;

use crate::sensor::{SHIPPED_POLICY, Sensor};

#[test]
fn record_shares_the_interface_with_suricata() {
    let mut sensor = Sensor::new(SHIPPED_POLICY);
    let mut suricata = sensor.namespace.command("suricata");
    suricata.args("-c suricata.yaml -S rules -k none -l . --af-packet".split(' '));
    sensor.spawn("suricata", suricata, "ngine started");
    let program = Path::new(env!("CARGO_BIN_EXE_trawl-standalone")).with_file_name("trawl-captured");
    let mut record = sensor.namespace.command(program.to_str().unwrap());
    record.args([
        "record",
        "-i",
        NEAR,
        "--socket=none.sock",
        "--duration=1m",
        "-o",
        "x.pcapng",
    ]);
    sensor.spawn("record", record, "recording");
    sensor.replay("one-alert.pcap");
    let read = |sensor: &Sensor, name| {
        String::from_utf8_lossy(&std::fs::read(sensor.path(name)).unwrap()).into_owned()
    };
    blocking::until_true("Suricata raises its alert", || {
        read(&sensor, "eve.json").contains("\"signature_id\"")
    });
    sensor.stop("record", Signal::INT);
    assert!(read(&sensor, "x.pcapng").contains("IMPLANT-MARK"));
}

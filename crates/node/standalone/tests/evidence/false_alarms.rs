//! Ordinary traffic gives no warning.

use std::process::{Command, Stdio};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use serde_json::Value;
use trawl_fixtures::wait::blocking;
use trawl_traffic::mix::Mix;
use trawl_traffic::test_support::FAR;

use crate::sensor::{SHIPPED_POLICY, Sensor};

const PROGRAM: &str = env!("CARGO_BIN_EXE_trawl-standalone");
const CRATE: &str = env!("CARGO_MANIFEST_DIR");
/// The office has addresses for documentation, which the default `HOME_NET` lacks.
const OFFICE_AS_HOME: &str = "vars.address-groups.HOME_NET=[192.0.2.0/24]";

#[test]
#[ignore = "takes ten minutes: dev/test slow"]
fn office_and_mix_give_no_warning() {
    let seconds = std::env::var("TRAWL_QUIET_SECONDS").map_or(600, |text| text.parse().unwrap());
    let [mut office, mixed] = [(); 2].map(|()| Sensor::new(SHIPPED_POLICY));
    office
        .suricata
        .extend(["--set", OFFICE_AS_HOME].map(String::from));
    let mut script = office.namespace.command("bash");
    script.args([
        format!("{CRATE}/tests/evidence/office.sh"),
        format!("{CRATE}/../../../dev"),
    ]);
    let mut script = script
        .arg(office.path(""))
        .arg(FAR)
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    blocking::until_true("the office is up", || office.path("office-is-up").exists());
    let sensors = [office, mixed].map(Sensor::start);
    for sensor in &sensors {
        blocking::until("the start is over", || status(sensor), |run| run.status.success());
    }
    let (far, end) = (
        sensors[1].namespace.sender(FAR),
        Instant::now() + Duration::from_secs(seconds),
    );
    scope(|scope| {
        let checks = scope.spawn(|| {
            while Instant::now() < end {
                for run in sensors.iter().map(status) {
                    assert!(run.status.success(), "{run:?}");
                }
                sleep(Duration::from_secs(1));
            }
        });
        let mut mix = Mix::new(1, 2000);
        while !checks.is_finished() {
            mix.by_ref().take(20).for_each(|frame| far.send(&frame).unwrap());
            sleep(Duration::from_millis(10));
        }
    });
    for sensor in &sensors {
        let mirror = mirror_facts(sensor);
        println!("{mirror}");
        assert!(mirror["connections"].as_u64() > Some(20), "too little was judged");
        assert_eq!(sensor.count("warning:") + sensor.count("WARN"), 0);
    }
    assert!(
        script.wait().unwrap().success(),
        "a program of the office has ended"
    );
}

fn status(sensor: &Sensor) -> std::process::Output {
    Command::new(PROGRAM)
        .args(["status", "-o"])
        .arg(sensor.path("captures"))
        .output()
        .unwrap()
}

fn mirror_facts(sensor: &Sensor) -> Value {
    let mut command = Command::new(std::path::Path::new(PROGRAM).with_file_name("trawl-captured"));
    let run = command
        .args(["status", "--socket"])
        .arg(sensor.path("captured.sock"))
        .output()
        .unwrap();
    serde_json::from_slice::<Value>(&run.stdout).unwrap()["attachments"][0]["mirror"].take()
}

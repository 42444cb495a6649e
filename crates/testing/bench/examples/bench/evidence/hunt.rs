//! What a hunt with rules costs beside `suricata -r` on the full recording, and whether the live sensor loses by it.

use std::fs::{self, File};
use std::io::BufWriter;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use pcap_file::pcap::{PcapPacket, PcapWriter};
use serde::Serialize;
use serde_json::Value;
use trawl_traffic::mix::NEEDLE_PATH;

use super::contender::Contender;
use super::files::wait_until;
use super::print_goals;
use super::sensor::WARM_UP_RATE;
use super::trawl::{CAPTURES, Installation, LOG};
use crate::link::{SETTLING_TIME, Setup, at_rate, background_rules, mix, print_header};
use crate::suricata::Suricata;
use crate::{Arguments, Outcome};

const MAX_SECONDS: f64 = 30.0;
/// The share of its core that the live sensor fills.
const LOAD: f64 = 0.5;
/// The fields after the name in `/proc/PID/stat` with its own times, and with those of the children that have ended.
const OWN: Range<usize> = 11..13;
const CHILDREN: Range<usize> = 13..15;
const RULES: &str = "hunt.rules";
const RECORDING: &str = "full.pcap";
const LIVE_SID: u32 = 1_800_001;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Hunted {
    rate: u64,
    /// Of the hunt's threads in the daemon and the sensor, the second Suricata and trawlctl.
    cpu_seconds: f64,
    peer_cpu_seconds: f64,
    seconds: f64,
    bytes: u64,
    peer_bytes: u64,
    /// Of `trawl-standalone`, after all hunts.
    peak_mib: u64,
    hunts_beside_traffic: u32,
    lost_packets: u64,
    live_alerts: usize,
    expected_alerts: usize,
}

pub fn run(arguments: &Arguments) -> Outcome<Hunted> {
    let (trawl, seconds) = (
        Installation::of(Contender::Trawl, arguments)?,
        arguments.seconds.min(MAX_SECONDS),
    );
    let mut setup = Setup::without_receiver(arguments)?;
    let directory = setup.network.path("");
    let needle = format!(
        "alert http any any -> any any (msg:\"needle\"; http.uri; content:\"{NEEDLE_PATH}\"; sid:{LIVE_SID};)\n"
    );
    let rules = background_rules(arguments)?;
    fs::write(directory.join(RULES), &rules)?;
    fs::write(directory.join("live.rules"), needle + &rules)?;
    // Suricata has no privileges.
    fs::set_permissions(&directory, PermissionsExt::from_mode(0o755))?;
    setup.replace_daemon(|network| trawl.serve(network))?;
    let standalone = trawl.start_standalone(&setup.network, &["--suricata=ids", "--rules=live.rules"])?;
    wait_until("Suricata to start", || {
        Ok(fs::read_to_string(directory.join(LOG))?.contains("AnalyzerStarting has ended"))
    })?;
    let trawlctl = |words: &str| -> Outcome<String> {
        let mut command = Command::new(trawl.captured.with_file_name("trawlctl"));
        command.arg(format!("--local={CAPTURES}")).args(words.split(' '));
        let output = command
            .env("XDG_STATE_HOME", &directory)
            .current_dir(&directory)
            .output()?;
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout)?),
            false => Err(format!("trawlctl {words}: {}", String::from_utf8_lossy(&output.stderr)).into()),
        }
    };
    let hunt = || trawlctl(&format!("hunt --rules {RULES} -o json"));

    setup.warm_up(WARM_UP_RATE / 2, 1.0)?;
    let mut result = Hunted {
        rate: WARM_UP_RATE,
        ..Hunted::default()
    };
    // The cost of a packet depends on the rate, so each probe corrects the last.
    for _ in 0..3 {
        let (before, plan) = (busy_seconds()?, at_rate(result.rate, seconds / 3.0));
        let round = setup.measure(&plan)?;
        let load = (busy_seconds()? - before) / round.sent.seconds;
        result.rate = arguments.rate.unwrap_or((round.sent.rate() * LOAD / load) as u64);
    }
    std::thread::sleep(SETTLING_TIME);
    let mut own = Vec::from_iter(setup.daemon_id());
    own.extend(with_children(standalone.0.id())?);
    let own_seconds = || {
        own.iter()
            .map(|id| ended_seconds(*id))
            .chain([cpu_seconds("self", CHILDREN)])
            .sum::<Outcome<f64>>()
    };
    let (stored, before, began) = (setup.sender.total, own_seconds()?, Instant::now());
    let answer: Value = serde_json::from_str(&hunt()?)?;
    (result.cpu_seconds, result.seconds) = (own_seconds()? - before, began.elapsed().as_secs_f64());
    result.bytes = answer["sensors"][0]["covered"]["bytes"].as_u64().unwrap_or(0);

    let losses = |setup: &Setup| -> Outcome<(u64, usize)> {
        let dropped: u64 = setup.status()?.feeds.iter().map(|feed| feed.dropped).sum();
        let alerts = trawlctl(&format!("search --rule {LIVE_SID} --limit 5000 -o json"))?;
        Ok((setup.lost()? + dropped, alerts.lines().count()))
    };
    let (before, is_sending) = (losses(&setup)?, AtomicBool::new(true));
    result.hunts_beside_traffic = std::thread::scope(|scope| {
        let hunts = scope.spawn(|| {
            let mut count = 0;
            while is_sending.load(Ordering::Relaxed) {
                hunt().map_err(|error| error.to_string())?;
                count += 1;
            }
            Ok::<_, String>(count)
        });
        let sent = setup.sender.send(&at_rate(result.rate, seconds));
        is_sending.store(false, Ordering::Relaxed);
        sent?;
        Outcome::Ok(hunts.join().map_err(|_| "the hunts have failed")??)
    })?;
    std::thread::sleep(2 * SETTLING_TIME);
    let after = losses(&setup)?;
    (result.lost_packets, result.live_alerts) = (after.0 - before.0, after.1 - before.1);
    let (request, later) = (
        format!("GET {NEEDLE_PATH} "),
        mix().take(setup.sender.total as usize),
    );
    let is_request = |frame: &Vec<u8>| {
        frame
            .windows(request.len())
            .take(100)
            .any(|part| part == request.as_bytes())
    };
    result.expected_alerts = later.skip(stored as usize).filter(is_request).count();
    result.peak_mib = crate::resources::peak_bytes(standalone.0.id())? >> 20;
    drop(standalone);

    result.measure_peer(&setup, stored, &rules)?;
    result.print();
    Ok(result)
}

fn with_children(id: u32) -> Outcome<Vec<u32>> {
    let mut all = vec![id];
    for thread in fs::read_dir(format!("/proc/{id}/task"))? {
        let children = fs::read_to_string(thread?.path().join("children"))?;
        all.extend(children.split_whitespace().flat_map(str::parse::<u32>));
    }
    Ok(all)
}

/// The CPU time of its threads and children that have ended. A hunt has its own, so the live sensor's work does not count.
fn ended_seconds(id: u32) -> Outcome<f64> {
    let mut seconds = cpu_seconds(&id.to_string(), OWN.start..CHILDREN.end)?;
    for thread in fs::read_dir(format!("/proc/{id}/task"))? {
        let thread = format!("{id}/task/{}", thread?.file_name().display());
        seconds -= cpu_seconds(&thread, OWN).unwrap_or(0.0);
    }
    Ok(seconds)
}

fn cpu_seconds(process: &str, fields: Range<usize>) -> Outcome<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    let ticks = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    Ok(ticks
        .take(fields.end)
        .skip(fields.start)
        .flat_map(str::parse::<f64>)
        .sum::<f64>()
        / 100.0)
}

/// The time in which the sensor's core was neither idle, nor waiting, nor stolen.
fn busy_seconds() -> Outcome<f64> {
    let all = fs::read_to_string("/proc/stat")?;
    let ticks = all.lines().find_map(|own| own.strip_prefix("cpu0 "));
    let ticks = Vec::from_iter(
        ticks
            .unwrap_or_default()
            .split_whitespace()
            .flat_map(str::parse::<f64>),
    );
    Ok([0, 1, 2, 5, 6]
        .iter()
        .filter_map(|at| ticks.get(*at))
        .sum::<f64>()
        / 100.0)
}

impl Hunted {
    fn measure_peer(&mut self, setup: &Setup, frames: u64, rules: &str) -> Outcome<()> {
        let mut file = PcapWriter::new(BufWriter::new(File::create(setup.network.path(RECORDING))?))?;
        for (number, frame) in (0..frames).zip(mix()) {
            let time = Duration::from_secs_f64(1.8e9 + number as f64 / self.rate as f64);
            file.write_packet(&PcapPacket::new(time, frame.len() as u32, &frame)?)?;
            self.peer_bytes += frame.len() as u64;
        }
        file.into_inner().into_inner()?.sync_all()?;
        let before = cpu_seconds("self", CHILDREN)?;
        // Like the hunt, it logs only alerts.
        let words = [
            "suricata",
            "-r",
            RECORDING,
            "--runmode=single",
            "--set=outputs.0.eve-log.enabled=no",
        ];
        Suricata::start(&setup.network, &words, rules, Some("fast: {enabled: yes}"))?.wait()?;
        self.peer_cpu_seconds = cpu_seconds("self", CHILDREN)? - before;
        Ok(())
    }

    fn print(&self) {
        print_header(&["", "GB", "CPU seconds"]);
        println!(
            "| hunt | {:.2} | {:.1} |",
            self.bytes as f64 / 1e9,
            self.cpu_seconds
        );
        println!(
            "| suricata -r | {:.2} | {:.1} |",
            self.peer_bytes as f64 / 1e9,
            self.peer_cpu_seconds
        );
        println!(
            "\nThe hunt took {:.1} s. trawl-standalone needed {} MiB.",
            self.seconds, self.peak_mib
        );
        let live = format!(
            "{} hunts at {} packets/s: {} packets lost, {} of {} alerts",
            self.hunts_beside_traffic, self.rate, self.lost_packets, self.live_alerts, self.expected_alerts
        );
        let share = self.cpu_seconds / self.peer_cpu_seconds;
        print_goals(&[
            (format!("at most half of the CPU: {share:.2}"), share <= 0.5),
            (
                live,
                self.lost_packets == 0 && self.live_alerts >= self.expected_alerts,
            ),
        ]);
    }
}

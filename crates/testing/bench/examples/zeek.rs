//! `dev/bench zeek`: CPU and memory of the `zeek` in `PATH`, beside Suricata without rules. Both read the same files.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use trawl_filter::flow_table::{FlowTable, TrackingOptions};
use trawl_traffic::capture_file::pcap_of;
use trawl_traffic::conversation::ethernet;
use trawl_traffic::mix::Mix;
use trawl_traffic::recorded::{Dialogue, SERVER_NAME};

const ZEEK: &str = include_str!("../../../adapters/analyzer/config/trawl.zeek");
const FRAMES: usize = 600_000;
const CONNECTIONS: u32 = 20_000;
/// About 1 Gbit/s.
const PAUSE: Duration = Duration::from_micros(8);

/// What one run has taken.
#[derive(Clone, Copy)]
struct Usage {
    cpu_seconds: f64,
    peak_bytes: f64,
}

/// Of Zeek, and of Suricata.
fn measure(suricata: &str, frames: &[Vec<u8>]) -> anyhow::Result<[Usage; 2]> {
    let directory = tempfile::tempdir()?;
    let write = |name: &str, content: &[u8]| fs::write(directory.path().join(name), content);
    let caps = trawl_analyzer::settings::MemoryCaps {
        flow_mib: 1024,
        stream_mib: 1024,
        reassembly_mib: 4096,
        http_mib: 4096,
        defrag_mib: 32,
        flow_buckets: 65_536,
    };
    let settings = trawl_analyzer::settings::suricata(1, caps, ["dns", "http", "tls", "ssh", "files"]);
    write(
        "suricata.yaml",
        settings.split("\ninclude:").next().unwrap_or_default().as_bytes(),
    )?;
    write("trawl.zeek", ZEEK.as_bytes())?;
    write("in.pcap", &pcap_of(frames, PAUSE))?;
    Ok([
        run(directory.path(), "zeek", "-r in.pcap trawl.zeek")?,
        run(
            directory.path(),
            suricata,
            "-c suricata.yaml -r in.pcap -l . -S /dev/null -k none --runmode single",
        )?,
    ])
}

fn run(directory: &Path, program: &str, arguments: &str) -> anyhow::Result<Usage> {
    let mut command = Command::new("time");
    command
        .args(["-o", "usage", "-f", "%U %S %M", program])
        .args(arguments.split(' '));
    let output = command.current_dir(directory).stdin(Stdio::null()).output()?;
    ensure!(
        output.status.success(),
        "{program}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = fs::read_to_string(directory.join("usage"))?;
    let numbers = Vec::from_iter(
        text.split_whitespace()
            .filter_map(|word| word.parse::<f64>().ok()),
    );
    let [user, system, kib] = numbers[..]
        .try_into()
        .context("time has printed something else")?;
    Ok(Usage {
        cpu_seconds: user + system,
        peak_bytes: kib * 1024.0,
    })
}

/// The frames that a feed with `cutEncrypted` delivers.
fn cut_encrypted(mut frames: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let mut table = FlowTable::new(40 << 20);
    table.prepare(TrackingOptions {
        routes: true,
        streams: true,
        verdicts: false,
    });
    frames.retain(|frame| {
        !table
            .track(&table.decode(frame, frame.len() as u32, 1), 0)
            .mark
            .is_encrypted_bulk
    });
    frames
}

fn main() -> anyhow::Result<()> {
    let output = std::env::args().nth(1).context("name the file for the results")?;
    let suricata = std::env::var("TRAWL_SURICATA_8").context("dev/bench sets TRAWL_SURICATA_8")?;
    let idle = measure(&suricata, &Vec::from_iter(Mix::new(1, 1).take(1)))?;
    let pair = |value: &dyn Fn(usize) -> f64| json!({"zeek": value(0).round(), "suricata": value(1).round()});
    let mut results = json!({"idleMiB": pair(&|program| idle[program].peak_bytes / f64::from(1 << 20))});
    let mix = Vec::from_iter(Mix::new(1, 1000).take(FRAMES));
    let megabits = mix.iter().map(Vec::len).sum::<usize>() as f64 * 8e-6;
    for (name, frames) in [("cutEncrypted", cut_encrypted(mix.clone())), ("uncut", mix)] {
        let used = measure(&suricata, &frames)?;
        results["mbitPerCpuSecond"][name] =
            pair(&|program| megabits / (used[program].cpu_seconds - idle[program].cpu_seconds));
    }
    for dialogue in [Dialogue::Http, Dialogue::Tls12, Dialogue::Tls13, Dialogue::Ssh] {
        let packets = (0..CONNECTIONS).flat_map(|number| dialogue.packets(number, SERVER_NAME));
        let used = measure(
            &suricata,
            &Vec::from_iter(packets.map(|(_, packet)| ethernet(&packet))),
        )?;
        results["bytesPerOpenConnection"][format!("{dialogue:?}")] =
            pair(&|program| (used[program].peak_bytes - idle[program].peak_bytes) / f64::from(CONNECTIONS));
    }
    let text = serde_json::to_string_pretty::<Value>(&results)?;
    println!("{text}");
    Ok(fs::write(output, text)?)
}

//! Runs `stenotype`, the part of Stenographer that records and indexes packets.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::Outcome;
use crate::network::BenchNetwork;
use crate::peers::FileWriter;

/// Its files are the blocks of a TPACKET_V3 ring, whose headers count their packets.
const BLOCK_BYTES: u64 = 1 << 20;
const PACKET_COUNT_AT: u64 = 12;
const OPTIONS: [&str; 9] = [
    "--blocks=256",
    "--blockage_sec=1",
    // Saves the allocation of disk blocks with each write.
    "--preallocate_file_mb=2048",
    "--fileage_sec=3600",
    // PACKET_FANOUT_CPU: a thread for each queue.
    "--fanout_type=2",
    "--seccomp=none",
    "--no_watchdogs",
    "--uid=root",
    "--gid=root",
];

/// The `file` of the result is a directory.
pub fn start(network: &BenchNetwork, threads: usize) -> Outcome<FileWriter> {
    let (directory, log) = (network.path("stenographer"), network.path("console"));
    for thread in 0..threads {
        for kind in ["PKT", "IDX"] {
            fs::create_dir_all(directory.join(format!("{kind}{thread}")))?;
        }
    }
    let mut command = network.command();
    command.arg("stenotype").args(OPTIONS);
    command.args(["--iface", &network.near, "--threads", &threads.to_string()]);
    command.arg("--dir").arg(&directory).stderr(File::create(&log)?);
    let mut writer = FileWriter {
        child: command.spawn()?,
        file: directory,
    };
    let began = Instant::now();
    while fs::read_dir(writer.file.join("PKT0"))?.next().is_none() {
        if writer.child.try_wait()?.is_some() || began.elapsed() > Duration::from_secs(30) {
            return Err(format!("stenotype has not started: {}", fs::read_to_string(log)?).into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(writer)
}

/// The packets in all its files.
pub fn count(directory: &Path, threads: usize) -> Outcome<u64> {
    let mut packets = 0;
    for thread in 0..threads {
        for entry in fs::read_dir(directory.join(format!("PKT{thread}")))? {
            let file = File::open(entry?.path())?;
            for block in 0..file.metadata()?.len() / BLOCK_BYTES {
                let mut count = [0; 4];
                file.read_exact_at(&mut count, block * BLOCK_BYTES + PACKET_COUNT_AT)?;
                packets += u64::from(u32::from_ne_bytes(count));
            }
        }
    }
    Ok(packets)
}

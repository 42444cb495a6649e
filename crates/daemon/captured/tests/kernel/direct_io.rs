//! Fast captures onto a disk, which bypass the page cache.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::fs::{OFlags, fcntl_getfl};
use trawl_control::{Capture, StopReason};

use crate::support::*;

/// Sends long frames as fast as it can until it is dropped.
struct Flood(Arc<AtomicBool>, Option<std::thread::JoinHandle<()>>);

impl Flood {
    fn start(host: &TestHost) -> Self {
        let (far, stop) = (host.sender(FAR), Arc::new(AtomicBool::new(false)));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            let frames: Vec<_> = (0..64).map(|n| frame(n, 53, 1400 + n as usize)).collect();
            let frames: Vec<&[u8]> = frames.iter().map(Vec::as_slice).collect();
            while !stopped.load(Ordering::Relaxed) {
                far.send_batch(&frames).unwrap();
                std::thread::sleep(Duration::from_micros(500));
            }
        });
        Self(stop, Some(thread))
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
        self.1.take().unwrap().join().unwrap();
    }
}

fn everything() -> Capture {
    Capture {
        max_size_bytes: 1 << 30,
        ..capture("t", "", 60_000)
    }
}

fn is_direct(file: &File) -> bool {
    fcntl_getfl(file).unwrap().contains(OFlags::DIRECT)
}

fn length(path: &Path) -> u64 {
    path.metadata().unwrap().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_whole_when_the_daemon_is_killed_while_it_writes_directly() {
    let mut killed_while_direct = 0;
    for _ in 0..5 {
        let host = TestHost::alone();
        let disk = Mount::ext4(host.path("disk"), 1024);
        let mut daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, mirror(NEAR)).await;
        let path = disk.0.join("f");
        let running = start(&client, everything(), path.clone()).await.unwrap();
        let _flood = Flood::start(&host);
        blocking::until_true("it writes directly", || is_direct(&running.file));
        let before = length(&path);
        blocking::until_true("it has written more", || length(&path) > before);
        daemon.0.kill().unwrap();
        daemon.0.wait().unwrap();
        // A busy machine may have sent it back to the page cache, where the kernel can interrupt a write.
        if !is_direct(&running.file) {
            continue;
        }
        killed_while_direct += 1;
        for reader in [&["tcpdump", "--count", "-r"][..], &["capinfos", "-c"]] {
            let read = Command::new(reader[0]).args(&reader[1..]).arg(&path).output();
            let read = read.unwrap();
            assert!(read.status.success(), "{reader:?}: {read:?}");
        }
    }
    assert!(killed_while_direct > 0, "no direct write was the last one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_file_has_no_trace_of_direct_writes() {
    for queues in [1, 4] {
        let host = TestHost::with_queues(queues, 1500);
        let disk = Mount::ext4(host.path("disk"), 1024);
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, mirror(NEAR)).await;
        let path = disk.0.join("f");
        let mut running = start(&client, everything(), path.clone()).await.unwrap();
        let flood = Flood::start(&host);
        blocking::until_true("it writes directly", || is_direct(&running.file));
        let before = length(&path);
        blocking::until_true("it has written more", || length(&path) > before + (4 << 20));
        drop(flood);
        running.cancel.cancel().unwrap();
        let ended = running.summary().await;
        assert_eq!(ended.stop_reason, StopReason::Cancelled);
        assert!(check_file(&path, &ended, 1).len() > 5000);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_fills_up_during_direct_writes_leaves_whole_packets() {
    let host = TestHost::alone();
    let disk = Mount::ext4(host.path("disk"), 40);
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, everything(), disk.0.join("f")).await.unwrap();
    let _flood = Flood::start(&host);
    let (ended, packets) = running.ended_without_statistics().await;
    assert!(ended.message.unwrap().contains("No space left"));
    assert!(packets.len() > 10_000 && ended.balance.lost_writer > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_can_read_its_descriptor_keeps_its_flags() {
    let host = TestHost::alone();
    let disk = Mount::ext4(host.path("disk"), 1024);
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let path = disk.0.join("f");
    let file = File::create_new(&path).unwrap();
    let _running = client.capture(everything(), &file).await.unwrap();
    let _flood = Flood::start(&host);
    blocking::until_true("it has written much", || {
        assert!(!is_direct(&file));
        length(&path) > 48 << 20
    });
}

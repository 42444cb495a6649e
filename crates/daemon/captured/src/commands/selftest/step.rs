//! Runs one step: starts a capture, sends, waits for the last frame, and reads the file.

use std::fs::File;
use std::io::{BufReader, Seek};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use trawl_control::{ChecksumAlgorithm, Ended, StopReason};
use trawl_dataplane::{CaptureSpec, nic};
use trawl_filter::Filter;
use trawl_traffic::capture_file::PacketReader;
use trawl_traffic::pace::Plan;
use trawl_traffic::sender::packet::BATCH;

use super::frames::Frames;
use super::ports;
use super::sender::{Sender, send_in_parallel};
use super::tally::Comparison;
use super::verdict::{Step, StepKind};
use crate::attachment::{Action, Attachment};
use crate::cli::selftest::SelftestArgs;
use crate::{APPLICATION, privileges};

/// Longer than the two seconds between the spanning-tree frames of a switch.
const LISTEN: Duration = Duration::from_millis(2500);
/// Frames that go out before any is known to arrive.
const FIRST_BATCH: u64 = 8;
/// Batches with missing frames after which the remaining sizes are not sent.
const MAX_STALLS: u32 = 3;
const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest time that an overload sends.
const MAX_OVERLOAD: Duration = Duration::from_secs(300);
/// Every step ends its capture before this.
const MAX_CAPTURE: Duration = Duration::from_secs(3600);
/// More than a capture file needs for a packet besides its bytes.
pub(super) const BLOCK_OVERHEAD: u64 = 64;
/// Room for the header of the file, and for frames of other senders.
const SPARE_BYTES: u64 = 16 << 20;

/// What a step sends.
pub(super) struct Load {
    pub kind: StepKind,
    pub frames: Frames,
    /// Frames per second; as many as possible without it.
    pub rate: Option<u64>,
}

pub(super) struct StepRunner<'a> {
    pub args: &'a SelftestArgs,
    pub attachment: &'a Attachment,
    /// Every step overwrites it.
    pub file: &'a File,
    pub interrupted: &'a AtomicBool,
}

impl StepRunner<'_> {
    /// `pause` keeps the receiver from receiving until it is dropped, which is when all frames are sent.
    pub fn run<H>(&self, load: Load, pause: impl FnOnce() -> anyhow::Result<H>) -> anyhow::Result<Step> {
        let engine = &self.attachment.engine;
        let (on_end, ended) = mpsc::channel();
        let on_end = Box::new(move |summary| drop(on_end.send(summary)));
        let running = engine.capture(self.spec(&load.frames), self.emptied_file()?, on_end)?;
        let before = self.accounted();
        let sending = pause().and_then(|_paused| {
            let began = Instant::now();
            let sent = self.send(&load, before).with_context(|| {
                format!("cannot send on {}{}", self.args.send, privileges::missing_hint())
            })?;
            Ok((sent, began.elapsed()))
        });
        if let Ok((sent, _)) = &sending {
            self.wait_for_frames(before + sent, nic::MAX_LOSS_LAG);
        }
        engine.cancel(running.id, StopReason::Cancelled, None);
        self.check_interruption()?;
        ports::check_links([&self.args.send, &self.args.receive])?;
        let (sent, took) = sending?;
        let ended: Ended = ended.recv().context("the writer ended unexpectedly")?;
        self.check_undisturbed(&ended)?;
        Ok(Step {
            kind: load.kind,
            frame_bytes: load.frames.largest(),
            planned: load.frames.count,
            sent,
            packets_per_second: (sent as f64 / took.as_secs_f64()) as u64,
            file: self
                .compare(load.frames)?
                .finish((load.kind == StepKind::Sizes).then_some(sent)),
            balance: ended.balance,
        })
    }

    fn spec(&self, frames: &Frames) -> CaptureSpec {
        let interfaces = &self.attachment.interfaces;
        CaptureSpec {
            filter: Filter::Everything,
            filter_text: String::new(),
            trigger_ns: None,
            pre_trigger_ns: 0,
            duration_ns: MAX_CAPTURE.as_nanos() as u64,
            max_size: frames.count * (frames.largest() as u64 + BLOCK_OVERHEAD) + SPARE_BYTES,
            snaplen: 0,
            drop_duplicates: false,
            comments: vec![],
            interface: interfaces.to_string(),
            application: APPLICATION.into(),
            speed: interfaces.speed(),
            checksum: ChecksumAlgorithm::Crc32,
            event: None,
            flow_starts: false,
        }
    }

    /// Opens the file again, because only a write-only descriptor is written by direct I/O, as those of the daemon are.
    fn emptied_file(&self) -> std::io::Result<File> {
        File::create(format!("/proc/self/fd/{}", self.file.as_raw_fd()))
    }

    fn send(&self, load: &Load, before: u64) -> std::io::Result<u64> {
        let open = || Sender::open(&self.args.send, &load.frames, self.interrupted);
        let (duration, threads) = match load.kind {
            StepKind::Listen => {
                self.wait_for_frames(u64::MAX, LISTEN);
                return Ok(0);
            }
            StepKind::Sizes => return self.send_as_they_arrive(open()?, load.frames.count, before),
            StepKind::Rate => (self.args.duration, self.send_threads()),
            StepKind::RingOverload | StepKind::NicOverload => (MAX_OVERLOAD, 1),
        };
        let plan = Plan {
            count: Some(load.frames.count),
            duration: Some(duration),
            rate: load.rate,
        };
        send_in_parallel((0..threads).map(|_| open()).collect::<Result<_, _>>()?, &plan)
    }

    fn send_threads(&self) -> u32 {
        let cpus = std::thread::available_parallelism().map_or(1, |cpus| cpus.get() as u32);
        self.args.send_threads.unwrap_or((cpus / 4).clamp(1, 8))
    }

    /// Sends a batch when the one before has arrived, so that no buffer overflows however slow the receiver is.
    fn send_as_they_arrive(&self, mut sender: Sender<'_>, count: u64, before: u64) -> std::io::Result<u64> {
        let (mut batch, mut stalls, mut vanished) = (FIRST_BATCH, 0, 0);
        while sender.sent < count && stalls < MAX_STALLS {
            let is_sent = sender.send(batch.min(count - sender.sent) as usize)?;
            let expected = before + sender.sent;
            let accounted = self.wait_for_frames(expected - vanished, STALL_TIMEOUT);
            if !is_sent || accounted == before {
                break;
            }
            stalls += u32::from(accounted + vanished < expected);
            (batch, vanished) = (BATCH as u64, expected.saturating_sub(accounted));
        }
        Ok(sender.sent)
    }

    /// Frames that were received or counted as lost since the port was opened.
    fn accounted(&self) -> u64 {
        let counters = self.attachment.engine.counters();
        counters.packets + counters.dropped_ring.unwrap_or(0) + counters.dropped_nic.unwrap_or(0)
    }

    /// Waits until so many frames are accounted for, and returns how many are. Frames of other senders may never stop,
    /// so the timeout is not renewed by those that arrive, except while the receiver works off a backlog.
    fn wait_for_frames(&self, expected: u64, timeout: Duration) -> u64 {
        let (mut since, mut at_since) = (Instant::now(), self.accounted());
        loop {
            let accounted = self.accounted();
            if expected != u64::MAX && accounted >= at_since + BATCH as u64 {
                (since, at_since) = (Instant::now(), accounted);
            }
            if accounted >= expected || since.elapsed() > timeout || self.check_interruption().is_err() {
                return accounted;
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    fn check_interruption(&self) -> anyhow::Result<()> {
        ensure!(!self.interrupted.load(Ordering::Relaxed), "interrupted");
        Ok(())
    }

    /// Fails when the step says nothing about the receiver, because its port or its file did not last.
    fn check_undisturbed(&self, ended: &Ended) -> anyhow::Result<()> {
        if let Action::Reopen(reason) | Action::Release(reason) = self.attachment.check() {
            bail!(reason);
        }
        let port = &self.args.receive;
        match ended.stop_reason {
            StopReason::Cancelled => Ok(()),
            StopReason::Size => bail!("frames of another sender on {port} filled the capture file"),
            reason => bail!(
                "the capture ended: {}",
                ended.message.as_deref().unwrap_or(reason.as_str())
            ),
        }
    }

    fn compare(&self, frames: Frames) -> anyhow::Result<Comparison> {
        let (mut file, mut comparison) = (self.file, Comparison::new(frames));
        file.rewind()?;
        let mut packets = PacketReader::new(BufReader::with_capacity(1 << 20, file))?;
        while let Some(packet) = packets.next_packet()? {
            self.check_interruption()?;
            comparison.add(packet.bytes, packet.wire_length);
        }
        Ok(comparison)
    }
}

//! Sends the traffic: the mix with numbered frames in between, and one frame each second that raises an alert.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use parking_lot::Mutex;
use serde::Serialize;
use trawl_traffic::frame::{Shape, Template};
use trawl_traffic::mix::Mix;
use trawl_traffic::sender::packet::{BATCH, PacketSender};
use trawl_traffic::test_support::FAR;

use crate::process::PRIORITY;

/// About the mean size of all frames.
pub const MEAN_FRAME_BYTES: u64 = 900;
/// Exactly so many frames of the mix lie between two frames of [`BULK_STREAM`], so a capture shows when one is missing.
pub const MIX_FRAMES: u64 = 15;
const NUMBERED_BYTES: usize = 512;
const OPEN_CONNECTIONS: usize = 100_000;
pub const BULK_STREAM: u16 = 0;
const ALERT_STREAM: u16 = 1;
/// The stream of the alerts that the policy turns into captures.
pub const SEVERE_STREAM: u16 = 2;
/// The second of each minute in which the alert is a severe one.
pub const SEVERE_SECOND: u64 = 30;
const SEVERE_FLOWS: u16 = 40_000;
const TICK: Duration = Duration::from_millis(1);
/// A sender that was held up for longer leaves frames out. Otherwise it would make up for them far above the rate.
const MAX_BACKLOG_MS: u64 = 50;

/// What was sent so far.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Sent {
    /// All frames, also those that raise alerts.
    pub frames: u64,
    /// All alerts, also the severe ones.
    pub alerts: u64,
    pub severe_alerts: u64,
}

/// A mix that one sender after another continues.
pub fn new_mix() -> Arc<Mutex<Mix>> {
    Arc::new(Mutex::new(Mix::new(1, OPEN_CONNECTIONS)))
}

pub struct Sender {
    sent: Arc<Mutex<Sent>>,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<io::Result<()>>,
}

impl Sender {
    /// Sends in the network namespace of the calling thread, and counts on from `before`.
    pub fn start(mix: Arc<Mutex<Mix>>, rate: u64, time: Duration, before: Sent) -> Self {
        let (sent, stop) = (Arc::new(Mutex::new(before)), Arc::<AtomicBool>::default());
        let (counted, stopped) = (Arc::clone(&sent), Arc::clone(&stop));
        let thread = std::thread::spawn(move || {
            let _priority = SessionPriority::raise();
            rustix::process::setpriority_process(Some(rustix::thread::gettid()), PRIORITY)?;
            send(&mut mix.lock(), rate, time, &counted, &stopped)
        });
        Self { sent, stop, thread }
    }

    pub fn sent(&self) -> Sent {
        *self.sent.lock()
    }

    pub fn has_ended(&self) -> bool {
        self.thread.is_finished()
    }

    /// Stops it, and puts the final count into `sent` also when it has failed.
    pub fn finish(self, sent: &mut Sent) -> anyhow::Result<()> {
        self.stop.store(true, Ordering::Relaxed);
        let result = self.thread.join();
        *sent = *self.sent.lock();
        let result = result.map_err(|_| anyhow!("the sender has panicked"))?;
        result.map_err(|error| anyhow!("the sender has failed: {error}"))
    }
}

/// With autogroup scheduling a nice value counts only within a session. Holds the value that the session had.
struct SessionPriority(String);

impl SessionPriority {
    const FILE: &str = "/proc/self/autogroup";

    fn raise() -> Option<Self> {
        let before = std::fs::read_to_string(Self::FILE).ok()?;
        let before = before.split_whitespace().last()?.to_owned();
        std::fs::write(Self::FILE, PRIORITY.to_string()).ok()?;
        Some(Self(before))
    }
}

impl Drop for SessionPriority {
    fn drop(&mut self) {
        let _ = std::fs::write(Self::FILE, &self.0);
    }
}

fn template(stream: u16) -> io::Result<Template> {
    let shape = Shape {
        stream,
        // A capture reaches back to the start of its alert's flow, so each severe alert is a new flow.
        flows: if stream == SEVERE_STREAM { SEVERE_FLOWS } else { 1 },
        needle_every: u32::from(stream != BULK_STREAM),
        ..Shape::default()
    };
    Template::new(shape, NUMBERED_BYTES).map_err(io::Error::other)
}

/// Sleeps between its batches, where the pacing of trawl-traffic would spin and take a core from the programs.
fn send(
    mix: &mut Mix,
    rate: u64,
    time: Duration,
    counted: &Mutex<Sent>,
    stop: &AtomicBool,
) -> io::Result<()> {
    let socket = PacketSender::open(FAR, true)?;
    let (mut bulk, mut alert) = (template(BULK_STREAM)?, template(ALERT_STREAM)?);
    let mut severe = template(SEVERE_STREAM)?;
    let (began, mut sent) = (Instant::now(), *counted.lock());
    let (mut handled, mut alert_second) = (0, 0);
    while began.elapsed() < time && !stop.load(Ordering::Relaxed) {
        let elapsed = began.elapsed();
        if alert_second <= elapsed.as_secs() {
            if alert_second % 60 == SEVERE_SECOND {
                // Flow 0 has the other alerts.
                socket.send(severe.number(sent.severe_alerts + 1))?;
                sent.severe_alerts += 1;
            } else {
                socket.send(alert.number(sent.alerts - sent.severe_alerts))?;
            }
            (sent.alerts, sent.frames, alert_second) = (sent.alerts + 1, sent.frames + 1, alert_second + 1);
        }
        let wanted = (elapsed.as_secs_f64() * rate as f64) as u64;
        handled = wanted.saturating_sub(rate * MAX_BACKLOG_MS / 1000).max(handled);
        let frame = |place: u64| match place % (MIX_FRAMES + 1) {
            0 => Some(bulk.number(place / (MIX_FRAMES + 1)).to_vec()),
            _ => mix.next(),
        };
        let places = (sent.frames - sent.alerts..).take(BATCH.min((wanted - handled) as usize));
        let due = Vec::from_iter(places.filter_map(frame));
        socket.send_batch(&due.iter().map(|frame| &frame[..]).collect::<Vec<_>>())?;
        handled += due.len() as u64;
        sent.frames += due.len() as u64;
        *counted.lock() = sent;
        if handled == wanted {
            std::thread::sleep(TICK);
        }
    }
    Ok(())
}

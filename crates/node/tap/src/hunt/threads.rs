//! The threads of a hunt, which have the lowest priority. One feeds Suricata, and one reads its log.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot};
use trawl_analyzer::managed::hunt::PipeEnd;
use trawl_analyzer::replay::hits::Hits;
use trawl_analyzer::replay::messages::Messages;
use trawl_analyzer::replay::packets::{Replay, Replayed, SharedGaps};
use trawl_control::PastFrame;
use trawl_events::{AlertPayload, Observation};
use trawl_inspection::Frame;

const LOWEST_PRIORITY: i32 = 19;
const BUFFER_BYTES: usize = 128 << 10;
const FRAMES_PER_CHECK: u64 = 256;
const FRAMES_PER_CLEANING: u64 = 1 << 18;
/// How long the feeder works before it pauses. The live Suricata's ring outlasts this.
const WORK_TIME: Duration = Duration::from_millis(20);
/// More than the buffers on the way to Suricata and its packets in flight hold.
const SETTLE_BYTES: u64 = 16 << 20;
/// More than the delivery of a hit takes.
const SETTLE_TIME: Duration = Duration::from_secs(30);
const MAX_LINE_BYTES: u64 = 1 << 20;
/// Enough for the rejection of thousands of rules.
const MAX_CONSOLE_BYTES: usize = 8 << 20;

/// Ends the threads that wait for a socket, and with that the program at its other end.
pub struct ShutDownOnDrop(pub Arc<UnixStream>);

impl ShutDownOnDrop {
    pub fn shut_down(&self) {
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

impl Drop for ShutDownOnDrop {
    fn drop(&mut self) {
        self.shut_down();
    }
}

pub async fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new().name("hunt".into()).spawn(move || {
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), LOWEST_PRIORITY);
        let _ = sender.send(work());
    })?;
    result
        .await
        .map_err(|_| io::Error::other("a thread of the hunt has failed"))?
}

/// How far a hunt has come, in the times of its frames.
#[derive(Default)]
pub struct Position {
    /// Where the flow history begins.
    pub from_ns: AtomicU64,
    /// The last frame that was fed. Suricata may not have read it yet.
    pub fed_ns: AtomicU64,
    /// The hits of earlier frames have been delivered.
    pub settled_ns: AtomicU64,
}

/// Takes a frame for settled when [`SETTLE_BYTES`] have followed it, and then [`SETTLE_TIME`] has passed.
#[derive(Default)]
struct Marks {
    /// The times of the last two marks, the older first.
    times_ns: [u64; 2],
    /// When the last one was set, and the bytes that were fed by then.
    last: (Duration, u64),
}

impl Marks {
    /// Returns a newly settled time.
    fn pass(&mut self, stamp_ns: u64, elapsed: Duration, bytes: u64) -> Option<u64> {
        (elapsed >= self.last.0 + SETTLE_TIME && bytes >= self.last.1 + SETTLE_BYTES).then(|| {
            let [settled_ns, next_ns] = self.times_ns;
            (self.times_ns, self.last) = ([next_ns, stamp_ns], (elapsed, bytes));
            settled_ns
        })
    }
}

pub struct Feeder {
    pub frames: Arc<UnixStream>,
    pub suricata: Arc<UnixStream>,
    pub gaps: SharedGaps,
    pub position: Arc<Position>,
    pub duty: f64,
}

#[derive(Default)]
pub struct Fed {
    pub packets: u64,
    pub bytes: u64,
    pub replayed: Replayed,
}

impl Feeder {
    pub fn run(self) -> io::Result<Fed> {
        let fed = self.feed();
        let _ = self.frames.shutdown(Shutdown::Both);
        // Suricata 7.0.10 never ends on a file without packets.
        let is_empty = self.position.fed_ns.load(Ordering::Relaxed) == 0
            || fed.as_ref().is_ok_and(|fed| fed.replayed.frames == 0);
        let _ = self
            .suricata
            .shutdown(if is_empty { Shutdown::Both } else { Shutdown::Write });
        fed
    }

    /// The daemon and Suricata wait for this thread, so its pauses are theirs too.
    fn feed(&self) -> io::Result<Fed> {
        let (mut frames, mut history_from_ns) =
            (BufReader::with_capacity(BUFFER_BYTES, &*self.frames), [0; 8]);
        frames.read_exact(&mut history_from_ns)?;
        self.position
            .from_ns
            .store(u64::from_le_bytes(history_from_ns), Ordering::Relaxed);
        let mut replay = Replay::new(
            BufWriter::with_capacity(BUFFER_BYTES, &*self.suricata),
            self.gaps.clone(),
        )?;
        let (mut fed, mut bytes, mut working_since) = (Fed::default(), Vec::new(), Instant::now());
        let (mut marks, began) = (Marks::default(), Instant::now());
        while let Some(PastFrame {
            stamp_ns,
            wire_length,
        }) = PastFrame::read(&mut frames, &mut bytes)?
        {
            self.position.fed_ns.store(stamp_ns, Ordering::Relaxed);
            let frame = Frame {
                bytes: &bytes,
                wire_length,
                stamp_ns,
            };
            replay.push(frame, |_| {})?;
            (fed.packets, fed.bytes) = (fed.packets + 1, fed.bytes + bytes.len() as u64);
            if fed.packets % FRAMES_PER_CLEANING == 0 {
                self.gaps.lock().forget_closed();
            }
            if fed.packets % FRAMES_PER_CHECK == 0 && working_since.elapsed() >= WORK_TIME {
                std::thread::sleep(pause(working_since.elapsed(), self.duty));
                working_since = Instant::now();
                if let Some(settled_ns) = marks.pass(stamp_ns, began.elapsed(), fed.bytes) {
                    self.position.settled_ns.store(settled_ns, Ordering::Relaxed);
                }
            }
        }
        let (mut output, replayed) = replay.finish()?;
        output.flush()?;
        Ok(Fed { replayed, ..fed })
    }
}

/// A much longer time of work was a wait, as for Suricata's start.
fn pause(worked: Duration, duty: f64) -> Duration {
    worked.min(5 * WORK_TIME).mul_f64(1.0 / duty - 1.0)
}

/// All that Suricata has written, apart from the hits.
pub struct Log {
    pub hits: Hits,
    pub messages: Messages,
    pub end: Option<PipeEnd>,
}

pub fn read_log(
    output: &UnixStream,
    mut hits: Hits,
    gaps: &SharedGaps,
    is_ignored: impl Fn(&Observation) -> bool,
    found: &mpsc::UnboundedSender<(Observation, AlertPayload)>,
) -> io::Result<Log> {
    let (mut output, mut line) = (BufReader::with_capacity(BUFFER_BYTES, output), Vec::new());
    let (mut console, mut end) = (String::new(), None);
    // A Suricata that ends early resets the connection after its last line.
    while (&mut output)
        .take(MAX_LINE_BYTES)
        .read_until(b'\n', &mut line)
        .is_ok_and(|length| length > 0)
    {
        let text = line.trim_ascii();
        end = serde_json::from_slice(text).ok();
        if text.starts_with(b"{") && !Messages::is_message(text) && end.is_none() {
            let follows_gap = |key: &_, start, stamp| gaps.lock().precede(key, start, stamp);
            if let Some(hit) = hits.add(text, follows_gap, &is_ignored) {
                let _ = found.send(hit);
            }
        } else if !text.is_empty() && end.is_none() && console.len() < MAX_CONSOLE_BYTES {
            console += &String::from_utf8_lossy(&line);
        }
        line.clear();
    }
    let messages = Messages::parse(&console);
    Ok(Log { hits, messages, end })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_is_settled_only_after_more_bytes_and_more_time() {
        let mut marks = Marks::default();
        let steps = [(1, 1), (2, 2), (9, 2), (2, 9), (3, 3), (4, 4)]
            .into_iter()
            .zip(1..);
        let settled =
            steps.map(|((times, sizes), ns)| marks.pass(ns, SETTLE_TIME * times, SETTLE_BYTES * sizes));
        assert_eq!(
            Vec::from_iter(settled),
            [Some(0), Some(0), None, None, Some(1), Some(2)]
        );
    }

    #[test]
    fn pauses_leave_the_hunt_its_share_of_the_time() {
        let pause = |millis, duty| pause(Duration::from_millis(millis), duty).as_millis();
        assert_eq!(
            [pause(20, 1.0), pause(20, 0.25), pause(60_000, 0.25)],
            [0, 60, 300]
        );
    }
}

//! Senders that run beside a test, and reproducible random numbers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{FAR, TestHost, frame};

/// Sends equal numbered frames at an even pace until it is stopped or dropped. Frames that the link refuses are skipped.
pub struct Traffic {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<u32>>,
}

impl Traffic {
    pub fn start(host: &TestHost, per_second: u32) -> Self {
        let far = host.sender(FAR);
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            let began = Instant::now();
            for number in 0u32.. {
                let due = began + Duration::from_secs(1) * number / per_second;
                std::thread::sleep(due.saturating_duration_since(Instant::now()));
                if stopped.load(Ordering::Relaxed) {
                    return number;
                }
                // Fails while the link is down.
                let _ = far.send(&frame(number, 53, 200));
            }
            unreachable!()
        });
        Self {
            stop,
            thread: Some(thread),
        }
    }

    /// Stops, and returns how many frames were offered.
    pub fn stop(mut self) -> u32 {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.take().unwrap().join().unwrap()
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Sends numbered frames of many lengths at a high rate until it is stopped or dropped.
pub struct Load {
    stop: Arc<AtomicBool>,
    sent: Arc<AtomicU32>,
    thread: Option<JoinHandle<()>>,
}

impl Load {
    /// Sends every hundredth frame to port 99, the others to 53.
    pub fn start(host: &TestHost, per_second: u32) -> Self {
        let far = host.sender(FAR);
        let (stop, sent) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
        let (stopped, count) = (Arc::clone(&stop), Arc::clone(&sent));
        let thread = std::thread::spawn(move || {
            let began = Instant::now();
            let mut number = 0u32;
            while !stopped.load(Ordering::Relaxed) {
                let due = (began.elapsed().as_secs_f64() * f64::from(per_second)) as u32;
                // Catches up slowly after a delay on a busy machine, because a burst would overflow the ring.
                for _ in 0..due.saturating_sub(number).min(200) {
                    let port = if number.is_multiple_of(100) { 99 } else { 53 };
                    far.send(&frame(number, port, length_of(number))).unwrap();
                    number += 1;
                }
                count.store(number, Ordering::Relaxed);
                std::thread::sleep(Duration::from_micros(500));
            }
        });
        Self {
            stop,
            sent,
            thread: Some(thread),
        }
    }

    pub fn sent(&self) -> u32 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Stops, and returns how many frames were sent.
    pub fn stop(mut self) -> u32 {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.take().unwrap().join().unwrap();
        self.sent()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Length of the frame with this number that [`Load`] sends.
pub fn length_of(number: u32) -> usize {
    60 + (number as usize).wrapping_mul(7919) % 1380
}

/// Random numbers by splitmix64.
pub struct Random(u64);

impl Random {
    /// Seeds it with the time, and prints the seed, so that a failed run can be repeated.
    pub fn new() -> Self {
        let seed = trawl_dataplane::clock::realtime_ns();
        println!("seed {seed}");
        Self(seed)
    }

    /// A number in `low..high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        low + (z ^ (z >> 31)) % (high - low)
    }
}

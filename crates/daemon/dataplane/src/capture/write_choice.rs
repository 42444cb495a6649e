//! Chooses between direct I/O and the page cache for the next write to a capture file.
//!
//! Direct I/O takes a tenth of the CPU time, but is only as fast as the disk. The page cache absorbs bursts that the disk cannot
//! take. So packets go directly to a disk that keeps up with them, and through the page cache otherwise.

use std::time::{Duration, Instant};

/// Smaller files are not worth it.
const FIRST_BYTES: u64 = 4 << 20;
/// Bytes per second below which the page cache costs little, and saves the disk many small writes.
const MIN_RATE: f64 = 16e6;
/// The share of its time that the writer may wait for the disk.
const MAX_WAITING: f64 = 0.7;
/// The history bridges writes of this duration, until the capture is found to lag.
const QUICK_WRITE: Duration = Duration::from_millis(25);
/// The size of the first direct write, and the least that a later one may have.
const SMALL_WRITE_BYTES: usize = 256 << 10;
/// A disk that was too slow is tried again after so many times the duration of its last write.
const RETRY_FACTOR: u32 = 30;
/// Writes count half as much with so many later bytes.
const HALF_LIFE_BYTES: f64 = 8e6;

/// How bytes reach the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteMethod {
    Cached,
    Direct,
}

/// A finished write.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedWrite {
    pub method: WriteMethod,
    pub bytes: usize,
    pub began: Instant,
    pub ended: Instant,
}

/// A moving average of bytes per second.
#[derive(Clone, Copy, Debug, Default)]
struct Rate {
    bytes: f64,
    seconds: f64,
}

impl Rate {
    fn add(&mut self, bytes: usize, time: Duration) {
        // Time fades the past too, so that one pause does not hide the burst that follows it.
        let kept = 0.5f64.powf(bytes as f64 / HALF_LIFE_BYTES + time.as_secs_f64());
        self.bytes = self.bytes * kept + bytes as f64;
        self.seconds = self.seconds * kept + time.as_secs_f64();
    }

    /// Infinite while nothing is known.
    fn per_second(self) -> f64 {
        if self.seconds > 0.0 {
            self.bytes / self.seconds
        } else {
            f64::INFINITY
        }
    }
}

/// What the writes to one file have shown.
#[derive(Debug, Default)]
pub(super) struct WriteChoice {
    written: u64,
    /// The rate at which the file grows.
    growth: Rate,
    /// The rates within the calls that write.
    cached: Rate,
    direct: Rate,
    last_ended: Option<Instant>,
    /// How long the last direct write took. Absent before the first.
    last_direct: Option<Duration>,
    /// What the disk takes in a quick write, going by the last one.
    quick_bytes: usize,
    /// When the rate of direct writes is outdated.
    retry_at: Option<Instant>,
}

impl WriteChoice {
    pub fn record(&mut self, write: TimedWrite) {
        let took = write.ended - write.began;
        let since = self.last_ended.replace(write.ended).unwrap_or(write.began);
        self.growth.add(write.bytes, write.ended - since);
        self.written += write.bytes as u64;
        match write.method {
            WriteMethod::Direct => {
                self.direct.add(write.bytes, took);
                self.last_direct = Some(took);
                self.quick_bytes = (write.bytes as f64 * QUICK_WRITE.div_duration_f64(took)) as usize;
                self.retry_at = Some(write.ended + took * RETRY_FACTOR);
            }
            WriteMethod::Cached => {
                self.cached.add(write.bytes, took);
                if self.retry_at.take_if(|at| *at <= write.ended).is_some() {
                    self.direct = Rate::default();
                }
            }
        }
    }

    /// The limit for the next direct write, so that a slow disk does not hold the writer up for long.
    #[inline]
    pub fn max_direct_bytes(&self) -> usize {
        self.quick_bytes.max(SMALL_WRITE_BYTES)
    }

    /// `is_lagging`: the capture is so far behind that the history will soon recycle its packets.
    pub fn method(&self, is_lagging: bool) -> WriteMethod {
        let (growth, direct) = (self.growth.per_second(), self.direct.per_second());
        let is_worthwhile = self.written >= FIRST_BYTES && growth >= MIN_RATE;
        // Where the CPU is short, the page cache is slower than a disk that lags.
        let is_faster = self.last_direct.is_some() && direct >= self.cached.per_second();
        let keeps_up = growth < MAX_WAITING * direct || self.last_direct <= Some(QUICK_WRITE);
        if is_worthwhile && (is_faster || keeps_up && !is_lagging) {
            WriteMethod::Direct
        } else {
            WriteMethod::Cached
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// Speeds in MiB per second.
    #[derive(Clone, Copy, Debug)]
    struct Speeds {
        traffic: f64,
        disk: f64,
        cache: f64,
    }

    struct Simulation {
        choice: WriteChoice,
        now: Instant,
    }

    impl Simulation {
        fn new() -> Self {
            Self {
                choice: WriteChoice::default(),
                now: Instant::now(),
            }
        }

        /// Writes so many MiB. Returns how many went directly, and the share of the traffic's speed that was reached.
        fn write(&mut self, mebibytes: usize, speeds: Speeds) -> (usize, f64) {
            let (start, mut direct) = (self.now, 0);
            for number in 1..=mebibytes {
                let arrived = start + Duration::from_secs_f64(number as f64 / speeds.traffic);
                let behind = self.now.saturating_duration_since(arrived).as_secs_f64() * speeds.traffic;
                let method = self.choice.method(behind > 32.0);
                direct += usize::from(method == WriteMethod::Direct);
                let speed = match method {
                    WriteMethod::Direct => speeds.disk,
                    WriteMethod::Cached => speeds.cache,
                };
                let began = self.now.max(arrived);
                self.now = began + Duration::from_secs_f64(1.0 / speed);
                self.choice.record(TimedWrite {
                    method,
                    bytes: MIB,
                    began,
                    ended: self.now,
                });
            }
            let reached = mebibytes as f64 / (self.now - start).as_secs_f64();
            (direct, reached / speeds.traffic)
        }
    }

    fn speeds(traffic: f64, disk: f64, cache: f64) -> Speeds {
        Speeds { traffic, disk, cache }
    }

    #[test]
    fn a_disk_that_keeps_up_gets_all_but_the_beginning() {
        assert_eq!(
            Simulation::new().write(1000, speeds(400.0, 1000.0, 2000.0)).0,
            996
        );
    }

    #[test]
    fn small_and_slow_captures_stay_in_the_page_cache() {
        assert_eq!(Simulation::new().write(4, speeds(400.0, 1000.0, 2000.0)).0, 0);
        assert_eq!(Simulation::new().write(1000, speeds(5.0, 1000.0, 2000.0)).0, 0);
    }

    #[test]
    fn a_slow_disk_does_not_slow_the_capture() {
        for disk in [5.0, 50.0, 200.0, 390.0] {
            let (_, reached) = Simulation::new().write(1000, speeds(400.0, disk, 2000.0));
            assert!(reached > 0.95, "{disk} MiB/s: {reached}");
        }
    }

    #[test]
    fn a_disk_that_lags_is_kept_when_the_page_cache_is_slower() {
        assert_eq!(Simulation::new().write(1000, speeds(900.0, 600.0, 300.0)).0, 996);
    }

    #[test]
    fn a_capture_that_begins_at_the_oldest_frames_does_not_try_the_disk() {
        assert_eq!(Simulation::new().write(100, speeds(1e9, 1000.0, 2000.0)).0, 0);
    }

    #[test]
    fn writes_to_an_unknown_or_slow_disk_are_small() {
        let mut file = Simulation::new();
        assert_eq!(file.choice.max_direct_bytes(), SMALL_WRITE_BYTES);
        file.write(10, speeds(400.0, 5.0, 2000.0));
        assert_eq!(file.choice.max_direct_bytes(), SMALL_WRITE_BYTES);
        file.write(5000, speeds(400.0, 1000.0, 2000.0));
        assert!(file.choice.max_direct_bytes() > 4 * MIB);
    }

    #[test]
    fn the_choice_follows_the_disk_and_the_traffic() {
        let (mut file, fast) = (Simulation::new(), speeds(400.0, 1000.0, 2000.0));
        file.write(100, fast);
        assert!(file.write(100, speeds(400.0, 20.0, 2000.0)).0 <= 6);
        assert!(file.write(1000, fast).0 > 300);
        assert!(file.write(100, speeds(1.0, 1000.0, 2000.0)).0 <= 2);
        assert!(file.write(1000, fast).0 > 950);
    }
}

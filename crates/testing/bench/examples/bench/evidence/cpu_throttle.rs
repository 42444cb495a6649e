//! Takes a fixed share of the receiving core, so that a sender on one core can overload any contender.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use trawl_traffic::test_support::run;

use crate::Outcome;
use crate::network::{RECEIVING_CORE, set_core};

/// Far shorter than any ring of a contender lasts.
const PERIOD: Duration = Duration::from_millis(4);

/// Ends when it is dropped.
pub struct CpuThrottle {
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl CpuThrottle {
    /// Leaves `core_share` of the core. Only the kernel's receive threads go before the throttle.
    pub fn start(core_share: f64) -> Outcome<Self> {
        let (is_over, (tell_id, id)) = (Arc::<AtomicBool>::default(), channel());
        let must_end = Arc::clone(&is_over);
        let thread = std::thread::spawn(move || {
            let _ = tell_id.send(rustix::thread::gettid());
            let began = Instant::now();
            while !must_end.load(Ordering::Relaxed) {
                let due = began.elapsed().mul_f64(1.0 - core_share);
                while own_time() < due {
                    std::hint::spin_loop();
                }
                std::thread::sleep(PERIOD.mul_f64(core_share));
            }
        });
        let throttle = Self {
            is_over,
            thread: Some(thread),
        };
        let id = id.recv()?;
        set_core(Some(id), RECEIVING_CORE)?;
        run(&["chrt", "--fifo", "--pid", "1", &id.as_raw_nonzero().to_string()]);
        Ok(throttle)
    }
}

impl Drop for CpuThrottle {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn own_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

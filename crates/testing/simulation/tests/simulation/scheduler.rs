//! The virtual clock, and the turns of the product's threads.
//!
//! Only one thread runs at a time, from one of its waits to the next, and the threads get their turns in the order of their
//! creation. So a seed always gives the same run.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use trawl_dataplane::threads::{self, Job};

enum TurnEnd {
    /// The thread has found nothing to do.
    Idle,
    Worked,
    Ended,
    Panicked,
}

/// The scheduler's ends of the channels to one thread.
struct Turns {
    begin: Sender<()>,
    ended: Receiver<TurnEnd>,
}

pub struct Scheduler {
    start: (u64, Instant),
    now_ns: AtomicU64,
    /// `None` for a thread that has ended, or has its turn now.
    threads: Mutex<Vec<Option<Turns>>>,
}

impl Scheduler {
    /// Makes the calling thread the one that moves the clock and gives the turns.
    pub fn start(now_ns: u64) -> Arc<Self> {
        let scheduler = Arc::new(Self {
            start: (now_ns, Instant::now()),
            now_ns: now_ns.into(),
            threads: Mutex::default(),
        });
        threads::simulate(Box::new(SimulatedThread {
            scheduler: Arc::clone(&scheduler),
            turns: None,
            has_worked: false.into(),
        }));
        scheduler
    }

    pub fn set_clock(&self, now_ns: u64) {
        self.now_ns.store(now_ns, Ordering::Relaxed);
    }

    /// The number that the next new thread gets.
    pub fn next_thread(&self) -> usize {
        self.threads.lock().unwrap().len()
    }

    pub fn has_threads(&self) -> bool {
        self.threads.lock().unwrap().iter().any(Option::is_some)
    }

    /// Gives one turn to each thread from the number `first` on. Returns whether a thread has done anything.
    pub fn run_threads(&self, first: usize) -> bool {
        let (mut number, mut has_worked) = (first, false);
        while number < self.next_thread() {
            let turns = self.threads.lock().unwrap()[number].take();
            if let Some(turns) = turns {
                turns.begin.send(()).unwrap();
                let end = turns.ended.recv_timeout(Duration::from_secs(600));
                let end = end.expect("a thread blocks outside of `threads`");
                has_worked |= !matches!(end, TurnEnd::Idle);
                match end {
                    TurnEnd::Idle | TurnEnd::Worked => self.threads.lock().unwrap()[number] = Some(turns),
                    TurnEnd::Ended => {}
                    TurnEnd::Panicked => panic!("a thread of the product has panicked"),
                }
            }
            number += 1;
        }
        has_worked
    }
}

struct SimulatedThread {
    scheduler: Arc<Scheduler>,
    /// `None` for the thread that gives the turns.
    turns: Option<(Receiver<()>, Sender<TurnEnd>)>,
    has_worked: Cell<bool>,
}

impl threads::Scheduler for SimulatedThread {
    fn now(&self) -> (u64, Instant) {
        let (start_ns, start) = self.scheduler.start;
        let now_ns = self.scheduler.now_ns.load(Ordering::Relaxed);
        (now_ns, start + Duration::from_nanos(now_ns - start_ns))
    }

    fn adopt(&self, job: Job) -> Job {
        let ((begin, begun), (end, ended)) = (channel(), channel());
        let scheduler = Arc::clone(&self.scheduler);
        scheduler
            .threads
            .lock()
            .unwrap()
            .push(Some(Turns { begin, ended }));
        Box::new(move || {
            begun.recv().unwrap();
            threads::simulate(Box::new(Self {
                scheduler,
                turns: Some((begun, end.clone())),
                has_worked: true.into(),
            }));
            let result = catch_unwind(AssertUnwindSafe(job));
            let _ = end.send(result.map_or(TurnEnd::Panicked, |()| TurnEnd::Ended));
        })
    }

    fn wait(&self, timeout: Duration, is_ready: &mut dyn FnMut() -> bool) {
        let began = self.now().1;
        while !is_ready() {
            let Some((begun, end)) = self.turns.as_ref().filter(|_| self.now().1 - began < timeout) else {
                return;
            };
            let turn = if self.has_worked.take() {
                TurnEnd::Worked
            } else {
                TurnEnd::Idle
            };
            end.send(turn).unwrap();
            begun.recv().unwrap();
        }
        self.has_worked.set(true);
    }
}

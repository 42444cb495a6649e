//! Sends numbered frames to the port of every running capture.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use trawl_testbed::traffic::{Sender, frame};

const GAP: Duration = Duration::from_millis(10);

/// The frames to one port.
struct Stream {
    last: u64,
    /// Bytes of a frame, and how many are sent between two gaps.
    size: usize,
    per_gap: u64,
}

impl Stream {
    /// A large one fills more than a part of an upload, 8 MiB, within the four seconds of a capture.
    fn new(large: bool) -> Self {
        let (size, per_gap) = if large { (1500, 25) } else { (300, 1) };
        Self {
            last: 0,
            size,
            per_gap,
        }
    }
}

/// A sender that runs until the process ends.
pub struct Traffic {
    ports: Arc<Mutex<BTreeMap<u16, Stream>>>,
    next: Mutex<u16>,
}

impl Traffic {
    pub fn start(interface: &str) -> Result<Self> {
        let mut sender = Sender::open(interface)?;
        let ports: Arc<Mutex<BTreeMap<u16, Stream>>> = Arc::default();
        let active = Arc::clone(&ports);
        std::thread::spawn(move || {
            loop {
                let frames: Vec<_> = {
                    let mut ports = active.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
                    ports
                        .iter_mut()
                        .flat_map(|(port, stream)| {
                            let numbers = stream.last + 1..=stream.last + stream.per_gap;
                            stream.last = *numbers.end();
                            numbers.map(|number| frame(number, *port, stream.size))
                        })
                        .collect()
                };
                for frame in frames {
                    // A full queue is no news: what counts is that the file has no gap in what captured saw.
                    let _ = sender.send(&frame);
                }
                std::thread::sleep(GAP);
            }
        });
        Ok(Self {
            ports,
            next: Mutex::new(20_000),
        })
    }

    /// Starts to send frames to a new port.
    pub fn open(&self, large: bool) -> u16 {
        let mut next = self
            .next
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        *next += 1;
        self.ports
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
            .insert(*next, Stream::new(large));
        *next
    }

    pub fn close(&self, port: u16) {
        self.ports
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
            .remove(&port);
    }
}

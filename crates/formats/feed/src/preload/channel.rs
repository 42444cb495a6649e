//! The way from the relay to one ring, and the waiting for its packets. It outlasts any number of feeds.
//!
//! One epoll descriptor stands for the doorbell, the connection and a timer. They are read only when the ring is empty, so
//! a program that sleeps on the descriptor between two packets is woken at once, or by the timer.

use super::sys::{Fd, Mapping, Received};
use crate::format::{ANY_RING, Grant, Ring};
use crate::reader::{Packet, Reader};

const TIMER: u64 = 1;
const DOORBELL: u64 = 2;
const RELAY: u64 = 4;
/// Under load the reader sleeps until so many bytes are waiting, or for so long. Waking it costs more than many packets.
const BATCH_BYTES: u64 = 256 << 10;
const BATCH_NS: u32 = 16_000_000;
const RECONNECT_NS: u32 = 100_000_000;
const GRANT_WAIT_MS: i32 = 1000;

/// The epoll instance on which a reader waits, and its timer. Both stay the same for the life of a handle.
pub struct Poller {
    epoll: Fd,
    timer: Fd,
}

impl Poller {
    pub fn new() -> Option<Self> {
        let (epoll, timer) = (Fd::epoll()?, Fd::timer()?);
        epoll.watch(&timer, TIMER)?;
        Some(Self { epoll, timer })
    }

    pub fn descriptor(&self) -> core::ffi::c_int {
        self.epoll.raw()
    }

    /// Makes the descriptor readable. Any thread and any signal handler may call this.
    pub fn wake(&self) {
        self.timer.set_timer(1);
    }

    /// Returns false when the time has passed, or a signal has arrived.
    pub fn wait(&self, timeout_ms: i32) -> bool {
        self.epoll.ready(timeout_ms) != 0
    }
}

struct Attachment {
    reader: Reader,
    /// The ring's count of dropped packets that the program has been told of, or that precedes it.
    dropped: u64,
    _mappings: [Mapping; 2],
}

pub struct Channel {
    /// The path of the socket, padded with zeros.
    socket: [u8; 107],
    relay: Option<Fd>,
    doorbell: Option<Fd>,
    attachment: Option<Attachment>,
    ring: u32,
    had_packets: bool,
}

impl Channel {
    /// `None` when the path is too long for a socket.
    pub fn new(path: &[u8]) -> Option<Self> {
        let mut socket = [0; 107];
        socket.get_mut(..path.len())?.copy_from_slice(path);
        Some(Self {
            socket,
            relay: None,
            doorbell: None,
            attachment: None,
            ring: ANY_RING,
            had_packets: false,
        })
    }

    #[inline]
    pub fn take(&mut self) -> Option<Packet> {
        let packet = self.attachment.as_mut()?.reader.take()?;
        self.had_packets = true;
        Some(packet)
    }

    pub fn count_discarded(&mut self) {
        if let Some(attachment) = &self.attachment {
            attachment.reader.count_discarded();
        }
    }

    /// Packets for which the ring has had no room since the last call.
    pub fn new_drops(&mut self) -> u64 {
        self.attachment.as_mut().map_or(0, |attachment| {
            let dropped = attachment.reader.dropped();
            dropped.wrapping_sub(core::mem::replace(&mut attachment.dropped, dropped))
        })
    }

    /// Must be called when the ring is empty. Afterwards the poller is not readable until there is something to do.
    pub fn prepare_to_sleep(&mut self, poller: &Poller) {
        let ready = poller.epoll.ready(0);
        if ready == 0 && !self.had_packets {
            return;
        }
        if ready & DOORBELL != 0 {
            self.silence_doorbell(poller);
        }
        if ready & RELAY != 0 {
            self.read_relay(poller);
        } else if self.relay.is_none() {
            self.connect(poller);
        }
        let (bytes, timeout_ns) = match (core::mem::take(&mut self.had_packets), &self.relay) {
            (true, _) => (BATCH_BYTES, BATCH_NS),
            (false, None) => (1, RECONNECT_NS),
            (false, Some(_)) => (1, 0),
        };
        poller.timer.set_timer(timeout_ns);
        let reader = self.attachment.as_ref().map(|attachment| &attachment.reader);
        if reader.is_some_and(|reader| !reader.wake_after(bytes)) {
            poller.wake();
        }
    }

    /// Waits briefly for the first ring. After an empty read Zeek follows the wall clock, and would expire the
    /// connections whose packets have waited for it.
    pub fn open(&mut self, poller: &Poller) {
        self.connect(poller);
        if self.relay.is_some() && poller.wait(GRANT_WAIT_MS) {
            self.read_relay(poller);
        }
    }

    /// Asks the relay for a ring. Without a relay, a later call of [`Self::prepare_to_sleep`] asks again.
    fn connect(&mut self, poller: &Poller) {
        let relay = Fd::connect(&self.socket, &self.ring.to_ne_bytes());
        self.relay = relay.filter(|relay| poller.epoll.watch(relay, RELAY).is_some());
    }

    fn silence_doorbell(&mut self, poller: &Poller) {
        let received = self
            .doorbell
            .as_ref()
            .map(|doorbell| doorbell.receive(&mut [0; 256]));
        if let Some(Received::Closed) = received {
            poller.epoll.unwatch_and_close(self.doorbell.take());
        }
    }

    fn read_relay(&mut self, poller: &Poller) {
        let mut words = [0; 4];
        let is_open = match self.relay.as_ref().map(|relay| relay.receive(&mut words)) {
            None | Some(Received::Nothing) => true,
            Some(Received::Bytes(16, [Some(data), Some(cursors), Some(doorbell), None])) => {
                let [version, ring, rings, blocks] = words;
                let grant = Grant {
                    version,
                    ring,
                    rings,
                    blocks,
                };
                self.attach(poller, grant, [data, cursors], doorbell).is_some()
            }
            Some(Received::Bytes(..) | Received::Closed) => false,
        };
        if !is_open {
            poller.epoll.unwatch_and_close(self.relay.take());
        }
    }

    fn attach(
        &mut self,
        poller: &Poller,
        grant: Grant,
        [data, cursors]: [Fd; 2],
        doorbell: Fd,
    ) -> Option<()> {
        let geometry = grant.geometry()?;
        let data = Mapping::of(&data, geometry.data_bytes(), false)?;
        let cursors = Mapping::of(&cursors, geometry.cursor_bytes(), true)?;
        poller.epoll.watch(&doorbell, DOORBELL)?;
        poller.epoll.unwatch_and_close(self.doorbell.replace(doorbell));
        // SAFETY: the grant is valid, and the attachment keeps the mappings for as long as the reader.
        let reader = Reader::resume(unsafe { Ring::at(data.start, cursors.start, geometry, grant.ring) });
        self.ring = grant.ring;
        self.attachment = Some(Attachment {
            dropped: reader.dropped(),
            reader,
            _mappings: [data, cursors],
        });
        Some(())
    }
}

//! Where the writer puts packets: into the file, or into a reservation until it gets the file.

use std::sync::atomic::Ordering;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use super::destination::Destination;
use super::reservation::ReservationBuffer;
use super::window::Window;
use crate::buffers::packet_blocks::PacketSummary;

/// Interval at which the writer of a reservation checks whether it is claimed or has expired.
const CLAIM_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) enum Output {
    File(Box<Destination>),
    Reservation(ReservationBuffer),
    /// A reservation that has its file. New packets queue behind the others, so that the receive threads need not wait until all
    /// of those are written.
    CatchingUp(Box<Destination>, ReservationBuffer),
    /// A reservation that no capture has claimed in time.
    Expired,
}

impl Output {
    /// Begins the file, or writes packets that wait for it. A reservation waits up to `timeout` for its file.
    pub fn advance(&mut self, timeout: Duration) {
        *self = match std::mem::replace(self, Self::Expired) {
            Self::File(mut destination) => {
                destination.write_header();
                destination.flush_if_due();
                Self::File(destination)
            }
            Self::Reservation(reservation) => match reservation.wait_for_claim(timeout) {
                Ok(destination) => Self::catch_up(Box::new(destination), reservation),
                Err(RecvTimeoutError::Disconnected) => Self::Expired,
                Err(RecvTimeoutError::Timeout) => Self::Reservation(reservation),
            },
            Self::CatchingUp(destination, reservation) => Self::catch_up(destination, reservation),
            Self::Expired => Self::Expired,
        };
    }

    fn catch_up(mut destination: Box<Destination>, mut reservation: ReservationBuffer) -> Self {
        destination.write_header();
        // Two for each that is added.
        for _ in 0..2 {
            if !reservation.pop_into(&mut destination) {
                return Self::File(destination);
            }
        }
        Self::CatchingUp(destination, reservation)
    }

    /// How long the writer may wait for packets before it must call [`Self::advance`].
    pub fn idle_timeout(&self) -> Duration {
        match self {
            Self::Reservation(_) => CLAIM_INTERVAL,
            Self::CatchingUp(..) => Duration::ZERO,
            Self::File(destination) => destination.until_flush(),
            Self::Expired => Duration::MAX,
        }
    }

    /// Appends whole packet blocks. A reservation without room blocks as a slow disk does: the capture continues from the
    /// history, and counts what was recycled meanwhile.
    pub fn append(&mut self, blocks: &[u8], packets: PacketSummary, window: &Window) {
        while let Self::Reservation(reservation) | Self::CatchingUp(_, reservation) = self {
            let has_room = reservation.push(blocks, packets);
            window.is_reservation_full.store(!has_room, Ordering::Relaxed);
            if has_room {
                return self.advance(Duration::ZERO);
            }
            self.advance(CLAIM_INTERVAL);
        }
        if let Self::File(destination) = self {
            destination.append(blocks, packets);
        }
    }

    /// Keeps whole packet blocks for a direct write. Returns false when they must be appended instead.
    #[inline]
    pub fn gather(&mut self, blocks: &[u8], packets: PacketSummary) -> bool {
        match self {
            Self::File(destination) => destination.gather(blocks, packets),
            _ => false,
        }
    }

    /// Waits for the file, and takes it. `None` when the reservation expires first.
    pub fn take_destination(&mut self) -> Option<Box<Destination>> {
        while matches!(self, Self::Reservation(_) | Self::CatchingUp(..)) {
            self.advance(CLAIM_INTERVAL);
        }
        match std::mem::replace(self, Self::Expired) {
            Self::File(destination) => Some(destination),
            _ => None,
        }
    }
}

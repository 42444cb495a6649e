//! Size and layout of the frame memory (UMEM) of a queue.

use std::time::Duration;

use trawl_control::CaptureMode;

use super::program::STAMP_BYTES;
use crate::sys::available_memory::HUGE_PAGE;

/// Headroom that the kernel reserves in each buffer (`XDP_PACKET_HEADROOM`), into which the stamp is written. We add none:
/// i40e and ice round the rest of a buffer up to a multiple of [`UNIT`], and would let the NIC write past its end.
pub(super) const KERNEL_HEADROOM: usize = 256;
/// Ethernet header and two VLAN tags.
const LINK_BYTES: usize = 14 + 8;
/// Larger frames do not fit into a page together with the driver's own data. veth, for one, then refuses a program
/// without multi-buffer support.
const MAX_SINGLE_BUFFER_FRAME: usize = 3500;
/// Drivers of NICs that count buffer sizes in KiB and round them down. They split longer frames, and in zero-copy
/// mode pass the halves on as two frames (seen with igb on Linux 7.3).
const KIB_DRIVERS: [&str; 3] = ["igb", "igc", "ixgbe"];
const KIB: usize = 1024;
/// The coarsest unit of other drivers.
const UNIT: usize = 128;
/// Memory that the queues of an interface share for the kernel to receive into.
const SHARED_BYTES: usize = 32 << 20;
/// Buffers that each queue should have, as many as common NICs have descriptors. Many queues take up to twice the shared
/// memory for it.
const WANTED_BUFFERS: usize = 1024;
/// Buffers below which a queue loses frames at any rate. More than 64 queues may take more memory for it.
const MIN_BUFFERS: usize = 256;
/// Limit of the memory that the queues of an interface take to fill the rings of the NIC.
const MAX_ZERO_COPY_BYTES: usize = 256 << 20;
/// Maximum number of buffers received per call.
const MAX_BATCH: usize = 512;
/// A longer sleep saves little more, and delays feeds.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(4);

/// The layout of one queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UmemLayout {
    /// Bytes per buffer: 2048 or 4096.
    pub bytes: usize,
    /// Whether a frame can need several buffers.
    pub multi_buffer: bool,
    /// Number of buffers. A power of two, as the size of the rings.
    pub buffers: usize,
    /// Buffers received per call. The kernel lacks them until the call ends.
    pub batch: usize,
}

impl UmemLayout {
    /// Computes the layout of one of `queues` queues. `driver` is empty when it is unknown.
    pub fn new(mtu: u32, driver: &str, queues: u32) -> Self {
        let frame = mtu as usize + LINK_BYTES;
        let unit = if KIB_DRIVERS.contains(&driver) { KIB } else { UNIT };
        let room = |bytes| (bytes - STAMP_BYTES - KERNEL_HEADROOM) / unit * unit;
        let bytes = if frame <= room(2048) { 2048 } else { 4096 };
        let share = SHARED_BYTES / bytes / queues.max(1) as usize;
        let buffers = power_of_two_up_to(share.max(WANTED_BUFFERS.min(2 * share)).max(MIN_BUFFERS));
        Self {
            bytes,
            multi_buffer: frame > MAX_SINGLE_BUFFER_FRAME.min(room(4096)),
            buffers,
            batch: MAX_BATCH.min(buffers / 4),
        }
    }

    /// Adds the buffers that NIC rings of so many descriptors need in zero-copy mode, as far as the limit allows and the
    /// larger layout `fits` into the memory.
    pub fn for_nic_ring(mut self, descriptors: u32, queues: u32, fits: impl Fn(&Self) -> bool) -> Self {
        while self.largest_nic_ring() < descriptors {
            let larger = self.with_buffers(2 * self.buffers);
            if larger.byte_length() * u64::from(queues) > MAX_ZERO_COPY_BYTES as u64 || !fits(&larger) {
                break;
            }
            self = larger;
        }
        self
    }

    /// The same layout with so many buffers.
    pub fn with_buffers(self, buffers: usize) -> Self {
        Self {
            buffers,
            batch: MAX_BATCH.min(buffers / 4),
            ..self
        }
    }

    /// Descriptors of the largest NIC ring that stays filled in zero-copy mode: one half of the buffers is in that ring while
    /// the other waits for the receive thread.
    pub fn largest_nic_ring(&self) -> u32 {
        (self.buffers / 2) as u32
    }

    /// Entries of the fill ring: twice the buffers. The kernel publishes received frames before it frees the fill
    /// entries that it used for them, so there must be more entries than buffers.
    pub fn fill_entries(&self) -> usize {
        2 * self.buffers
    }

    /// How long the receive thread can sleep without the buffers running out: a NIC fills up to 30 million buffers a second,
    /// and a CPU that copies frames up to 4 million.
    pub fn batch_delay(&self, mode: CaptureMode) -> Duration {
        let ns_per_buffer = if mode == CaptureMode::ZeroCopy { 30 } else { 250 };
        Duration::from_nanos(ns_per_buffer * self.buffers as u64).min(MAX_BATCH_DELAY)
    }

    /// Whether the buffers fill whole huge pages, and so can use them.
    pub fn fills_huge_pages(&self) -> bool {
        self.byte_length().is_multiple_of(HUGE_PAGE)
    }

    /// Bytes of all buffers.
    pub fn byte_length(&self) -> u64 {
        (self.buffers * self.bytes) as u64
    }
}

/// The largest power of two that is not greater than `n`, which is not 0.
fn power_of_two_up_to(n: usize) -> usize {
    1 << n.ilog2()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_double_tagged_frame_of_the_mtu_fits_its_buffers() {
        for (mtu, bytes, several) in [
            (1500, 2048, false),
            (1642, 2048, false),
            (1643, 4096, false),
            (3478, 4096, false),
            (3479, 4096, true),
            (9000, 4096, true),
        ] {
            let layout = UmemLayout::new(mtu, "veth", 1);
            assert_eq!((layout.bytes, layout.multi_buffer), (bytes, several), "{mtu}");
        }
    }

    #[test]
    fn nics_with_kib_buffer_sizes_get_buffers_for_whole_frames() {
        for driver in ["igb", "igc", "ixgbe"] {
            assert_eq!(UmemLayout::new(1500, driver, 1).bytes, 4096, "{driver}");
            assert_eq!(UmemLayout::new(1002, driver, 1).bytes, 2048, "{driver}");
            assert!(!UmemLayout::new(3050, driver, 1).multi_buffer, "{driver}");
            assert!(UmemLayout::new(3051, driver, 1).multi_buffer, "{driver}");
        }
    }

    #[test]
    fn a_driver_that_rounds_up_stays_inside_its_buffer() {
        for mtu in [1500, 3000] {
            let room = UmemLayout::new(mtu, "ice", 1).bytes - KERNEL_HEADROOM;
            assert_eq!(room.next_multiple_of(UNIT), room);
        }
    }

    #[test]
    fn zero_copy_queues_get_twice_the_ring_of_the_nic() {
        for (driver, queues, ring, buffers) in [
            ("ice", 1, 2048, 16_384),
            ("ice", 32, 2048, 4096),
            ("ice", 8, 8160, 16_384),
            ("ixgbe", 40, 512, 1024),
            ("mlx5_core", 63, 1024, 2048),
            ("", 64, 0, 512),
        ] {
            let layout = UmemLayout::new(1500, driver, queues).for_nic_ring(ring, queues, |_| true);
            assert_eq!(layout.buffers, buffers, "{driver} {queues} {ring}");
        }
    }

    #[test]
    fn buffers_for_the_nic_stay_within_the_limit_and_the_memory() {
        let ice = UmemLayout::new(1500, "ice", 96);
        assert_eq!(ice.for_nic_ring(u32::MAX, 96, |_| true).buffers, 1024);
        assert_eq!(
            ice.for_nic_ring(2048, 96, |larger| larger.buffers <= 512).buffers,
            512
        );
        assert_eq!(ice.for_nic_ring(2048, 96, |_| false), ice);
    }

    #[test]
    fn queues_share_the_memory_and_each_keeps_enough_buffers() {
        for (mtu, queues, buffers, mebibytes) in [
            (1500, 1, 16_384, 32),
            (1500, 7, 2048, 28),
            (1500, 16, 1024, 32),
            (1500, 32, 1024, 64),
            (1500, 64, 512, 64),
            (9000, 8, 1024, 32),
            (9000, 64, 256, 64),
            (9000, 512, 256, 512),
        ] {
            let layout = UmemLayout::new(mtu, "", queues);
            let all = (layout.byte_length() * u64::from(queues)) >> 20;
            assert_eq!((layout.buffers, all), (buffers, mebibytes), "{mtu} {queues}");
        }
    }
}

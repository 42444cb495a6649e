//! Size and layout of the frame memory (UMEM) of a queue.

use std::time::Duration;

use trawl_control::CaptureMode;

use super::program::STAMP_BYTES;

/// Headroom that the kernel reserves in each buffer (`XDP_PACKET_HEADROOM`).
pub(super) const KERNEL_HEADROOM: usize = 256;
/// Additional headroom, so that the stamp and the beginning of a frame share a cache line, whether the driver copies
/// the frame with its stamp or the stamp is written before a frame in place.
pub(super) const HEADROOM: usize = STAMP_BYTES;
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
/// Memory that an interface takes beside the history, for the kernel to receive into. All queues share it, so that the
/// memory of an interface does not depend on the number of its queues.
const RESERVE_BYTES: usize = 32 << 20;
/// Buffers that the kernel should have for each queue, as many as common NICs have descriptors. With many queues a part
/// of the history is used for them.
const WANTED_RESERVE: usize = 1024;
/// Buffers below which a queue loses frames at any rate. More than 64 queues with large frames take more memory for it.
const MIN_BUFFERS: usize = 384;
/// Maximum number of buffers received per call.
const MAX_BATCH: usize = 2048;
/// A longer sleep saves little more, and delays feeds.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(1);

/// The layout of one queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UmemLayout {
    /// Bytes per buffer: 2048 or 4096.
    pub bytes: usize,
    /// Whether a frame can need several buffers.
    pub multi_buffer: bool,
    /// Buffers that stay with the kernel. A power of two, as the size of the rings.
    pub reserve: usize,
    /// Buffers of the history.
    pub history: usize,
    /// Buffers received per call. They must survive until the visits that follow it, while as many are held.
    pub batch: usize,
}

impl UmemLayout {
    /// Computes the layout of one of `queues` queues, which share the bytes of the history. `driver` is empty when it
    /// is unknown.
    pub fn new(mtu: u32, driver: &str, history_bytes: u64, queues: u32) -> Self {
        let frame = mtu as usize + LINK_BYTES;
        let unit = if KIB_DRIVERS.contains(&driver) { KIB } else { UNIT };
        let room = |bytes| (bytes - STAMP_BYTES - HEADROOM - KERNEL_HEADROOM) / unit * unit;
        let bytes = if frame <= room(2048) { 2048 } else { 4096 };
        let queues = queues.max(1) as usize;
        let history_bytes = usize::try_from(history_bytes).unwrap_or(usize::MAX);
        let all = history_bytes.saturating_add(RESERVE_BYTES) / bytes;
        let buffers = (all / queues).clamp(MIN_BUFFERS, u32::MAX as usize / 2);
        let reserve = (RESERVE_BYTES / bytes / queues).max(WANTED_RESERVE);
        let reserve = power_of_two_up_to(reserve.min(buffers * 2 / 3));
        let history = buffers - reserve;
        Self {
            bytes,
            multi_buffer: frame > MAX_SINGLE_BUFFER_FRAME.min(room(4096)),
            reserve,
            history,
            batch: MAX_BATCH.min(history / 2),
        }
    }

    /// Entries of the fill ring: twice the reserve. The kernel publishes received frames before it frees the fill
    /// entries that it used for them, so there must be more entries than buffers.
    pub fn fill_entries(&self) -> usize {
        2 * self.reserve
    }

    /// How long the receive thread can sleep without the reserve running out: a NIC fills up to 30 million buffers a second,
    /// and a CPU that copies frames up to 4 million.
    pub fn batch_delay(&self, mode: CaptureMode) -> Duration {
        let ns_per_buffer = if mode == CaptureMode::ZeroCopy { 30 } else { 250 };
        Duration::from_nanos(ns_per_buffer * self.reserve as u64).min(MAX_BATCH_DELAY)
    }

    /// Total number of buffers.
    pub fn buffers(&self) -> usize {
        self.reserve + self.history
    }

    /// Bytes of all buffers.
    pub fn byte_length(&self) -> u64 {
        (self.buffers() * self.bytes) as u64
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
            let layout = UmemLayout::new(mtu, "veth", 64 << 20, 1);
            assert_eq!((layout.bytes, layout.multi_buffer), (bytes, several), "{mtu}");
        }
    }

    #[test]
    fn nics_with_kib_buffer_sizes_get_buffers_for_whole_frames() {
        for driver in ["igb", "igc", "ixgbe"] {
            assert_eq!(UmemLayout::new(1500, driver, 64 << 20, 1).bytes, 4096, "{driver}");
            assert_eq!(UmemLayout::new(1002, driver, 64 << 20, 1).bytes, 2048, "{driver}");
            assert!(
                !UmemLayout::new(3050, driver, 64 << 20, 1).multi_buffer,
                "{driver}"
            );
            assert!(
                UmemLayout::new(3051, driver, 64 << 20, 1).multi_buffer,
                "{driver}"
            );
        }
    }

    #[test]
    fn memory_does_not_depend_on_the_number_of_queues() {
        for (mtu, history) in [
            (1500, 64 << 20),
            (1500, 1 << 30),
            (9000, 64 << 20),
            (1500, 16 << 20),
        ] {
            for queues in [1, 2, 7, 8, 63, 64] {
                let layout = UmemLayout::new(mtu, "", history, queues);
                let all = layout.buffers() * layout.bytes * queues as usize;
                let asked = (history + (32 << 20)) as usize;
                assert!(
                    all <= asked && all > asked - (1 << 20),
                    "{mtu} {history} {queues}: {all}"
                );
                assert!(layout.reserve.is_power_of_two() && layout.batch <= layout.history / 2);
            }
        }
    }

    #[test]
    fn each_queue_keeps_buffers_to_receive_into() {
        let shares = |mtu, history, queues| {
            let layout = UmemLayout::new(mtu, "", history, queues);
            (layout.history, layout.reserve, layout.batch)
        };
        assert_eq!(shares(1500, 256 << 20, 1), (131_072, 16_384, 2048));
        assert_eq!(shares(1500, 256 << 20, 4), (32_768, 4_096, 2048));
        assert_eq!(shares(1500, 64 << 20, 64), (256, 512, 128));
        assert_eq!(shares(9000, 64 << 20, 64), (128, 256, 64));
        assert_eq!(shares(1500, 0, 1), (8_192, 8_192, 2048));
        assert_eq!(shares(9000, 0, 512), (128, 256, 64));
    }
}

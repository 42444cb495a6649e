//! Where each driver counts the frames that it loses. `docs/operate/nic-check.md` is this table for users.
//!
//! Derived from the sources of Linux 6.1, 6.12 and 7.3. A row is chosen by the counters that the driver has, not by the
//! kernel's version: stable and vendor kernels take changes over, and drivers are also built out of tree.
//!
//! The link's `rx_dropped` is avoided where the driver has a counter of its own, because the network stack adds the
//! frames that no protocol wanted to it, after they were captured.

use std::time::Duration;

use crate::sys::netlink::rtnetlink::LinkCounter::{self, Crc, Dropped, Fifo, Length, Missed};

/// Where a counter is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The statistics of the link: `ip -s -s link`.
    Link(LinkCounter),
    /// `ethtool -S`: every counter of this name. `*` stands for the number of a queue.
    Ethtool(&'static str),
    /// `rx-hw-drop-overruns` of the standard queue statistics (Linux 6.10), summed by the kernel.
    QueueOverruns,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Counter {
    pub source: Source,
    /// It wraps at this width.
    pub bits: u32,
    /// It counts frames that another counter of its list includes, and that are counted elsewhere.
    pub is_subtracted: bool,
}

/// Where the frames above the MTU are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Oversize {
    /// In `oversize`, or nowhere if that is empty.
    Separate,
    /// Those that `oversize` lacks are in `mixed`.
    WithFullRing,
    /// Those that `oversize` lacks are counted nowhere.
    Partial,
}

/// The counters of a driver in some kernels. Each list is a sum. Its first counter must exist, or the list is not
/// measured. The others are added where they exist, as virtual functions lack the counters of the port.
#[derive(Debug)]
pub(super) struct Row {
    /// As `ethtool -i` reports it.
    pub driver: &'static str,
    pub is_for_mirrors_only: bool,
    /// The ring or the buffer of the port had no room.
    pub full_ring: &'static [Counter],
    /// In place of `full_ring`, where the driver counts other causes in the same counter.
    pub mixed: &'static [Counter],
    pub oversize: &'static [Counter],
    pub oversize_count: Oversize,
    pub crc: &'static [Counter],
    /// Whether its losses may include the frames that an XDP program drops.
    pub counts_xdp_drops: bool,
    /// The longest time until a loss shows in the counters. Zero when reading them refreshes them.
    pub refresh: Duration,
    /// How often a thread reads them. `None` for software devices, which the receive thread reads itself.
    pub poll: Option<Duration>,
}

/// The name of the row for other drivers that report the standard queue statistics.
pub(super) const ANY_DRIVER: &str = "*";
/// The loopback interface reports no driver.
pub(super) const LOOPBACK: &str = "loopback";

const fn counter(source: Source) -> Counter {
    Counter {
        source,
        bits: 64,
        is_subtracted: false,
    }
}

const fn link(field: LinkCounter) -> Counter {
    counter(Source::Link(field))
}

const fn named(name: &'static str) -> Counter {
    counter(Source::Ethtool(name))
}

impl Counter {
    const fn bits(self, bits: u32) -> Self {
        Self { bits, ..self }
    }

    const fn subtracted(self) -> Self {
        Self {
            is_subtracted: true,
            ..self
        }
    }
}

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

const HARDWARE: Row = Row {
    driver: "",
    is_for_mirrors_only: false,
    full_ring: &[],
    mixed: &[],
    oversize: &[],
    oversize_count: Oversize::Separate,
    crc: &[],
    counts_xdp_drops: false,
    refresh: Duration::ZERO,
    poll: Some(ms(200)),
};

/// No NIC, so no frame is missed.
const SOFTWARE: Row = Row {
    full_ring: &[link(Missed)],
    poll: None,
    ..HARDWARE
};

/// `rx_fifo_errors` is the drops of the queues plus `rx_missed_errors`, which must not be added again.
const IGB: Row = Row {
    driver: "igb",
    full_ring: &[link(Fifo)],
    oversize: &[link(Length)],
    crc: &[link(Crc)],
    ..HARDWARE
};

/// The first row of a driver whose first counter exists applies.
pub(super) const ROWS: &[Row] = &[
    // The link's `rx_missed_errors` is always 0. `rx_oversize.nic` is a counter of the port, whose limit is always the
    // largest frame. The MTU limits the queues, and the driver reads no counter for that.
    Row {
        driver: "ice",
        full_ring: &[named("rx_dropped"), named("rx_dropped.nic")],
        oversize: &[named("rx_oversize.nic")],
        oversize_count: Oversize::Partial,
        crc: &[named("rx_crc_errors.nic")],
        ..HARDWARE
    },
    // Since Linux 6.7 and 6.1.148. `rx_dropped` is the frames that were too long for their queue.
    Row {
        driver: "i40e",
        full_ring: &[
            named("rx_missed_errors").bits(32),
            named("port.rx_discards").bits(32),
        ],
        oversize: &[named("rx_dropped"), named("port.rx_oversize").bits(32)],
        crc: &[named("port.rx_crc_errors").bits(32)],
        ..HARDWARE
    },
    // Before that, `rx_dropped` has both.
    Row {
        driver: "i40e",
        mixed: &[
            named("rx_dropped").bits(32),
            named("port.rx_dropped").bits(32),
            named("port.rx_discards").bits(32),
        ],
        oversize: &[named("port.rx_oversize").bits(32)],
        oversize_count: Oversize::WithFullRing,
        crc: &[named("port.rx_crc_errors").bits(32)],
        ..HARDWARE
    },
    // The driver asks the physical function every 2 s, and after each reading.
    Row {
        driver: "iavf",
        full_ring: &[named("rx_discards").bits(32)],
        refresh: ms(2500),
        poll: Some(ms(1000)),
        ..HARDWARE
    },
    Row {
        driver: "ixgbe",
        full_ring: &[named("rx_no_dma_resources"), named("rx_missed_errors")],
        oversize: &[named("rx_long_length_errors")],
        crc: &[named("rx_crc_errors")],
        ..HARDWARE
    },
    IGB,
    Row { driver: "igc", ..IGB },
    // `rx_no_buffer_count` is no loss: those frames wait in the buffer of the port.
    Row {
        driver: "e1000e",
        full_ring: &[link(Missed)],
        ..IGB
    },
    // The link's statistics lag, and have moved between fields. Each reading runs firmware commands.
    Row {
        driver: "mlx5_core",
        full_ring: &[named("rx_out_of_buffer").bits(32), named("rx_discards_phy")],
        oversize: &[
            named("rx_oversize_pkts_phy"),
            named("rx_oversize_pkts_buffer").bits(32),
            named("rx_oversize_pkts_sw_drop"),
            named("rx_xsk_oversize_pkts_sw_drop"),
        ],
        crc: &[named("rx_crc_errors_phy")],
        poll: Some(ms(1000)),
        ..HARDWARE
    },
    // The NIC writes its counters every second, and the driver collects them every second. The link's counter keeps the
    // drops of former queues.
    Row {
        driver: "bnxt_en",
        full_ring: &[link(Missed), named("rx_total_oom_discards")],
        oversize: &[named("rx_ovrsz_frames")],
        crc: &[named("rx_fcs_err_frames")],
        refresh: ms(2500),
        ..HARDWARE
    },
    Row {
        driver: "tg3",
        full_ring: &[link(Missed)],
        refresh: ms(1500),
        ..IGB
    },
    // At 1 Gbit/s the counter can wrap in 44 ms. The driver sees CRC errors only with `rx-all`.
    Row {
        driver: "r8169",
        full_ring: &[link(Missed).bits(16)],
        oversize: &[link(Length)],
        poll: Some(ms(25)),
        ..HARDWARE
    },
    // The device reports its drops every second. Newer drivers add those of XDP_DROP, so shunted frames count twice.
    Row {
        driver: "ena",
        counts_xdp_drops: true,
        mixed: &[link(Dropped)],
        refresh: ms(1500),
        ..HARDWARE
    },
    // Each queue has counters of the same names.
    Row {
        driver: "vmxnet3",
        full_ring: &[named("pkts rx OOB")],
        crc: &[named("fcs")],
        ..HARDWARE
    },
    // Only with VIRTIO_NET_F_DEVICE_STATS. The link's `rx_dropped` has the frames that our full rings refused, and none
    // of those that the host drops.
    Row {
        driver: "virtio_net",
        full_ring: &[counter(Source::QueueOverruns)],
        poll: Some(ms(1000)),
        ..HARDWARE
    },
    // The drops of the queues are the frames that our full rings refused, which the rings count themselves, and
    // the rare ones for which the kernel had no memory.
    Row {
        driver: "veth",
        is_for_mirrors_only: true,
        full_ring: &[],
        mixed: &[link(Dropped), named("rx_queue_*_drops").subtracted()],
        oversize_count: Oversize::WithFullRing,
        ..SOFTWARE
    },
    Row {
        driver: "veth",
        ..SOFTWARE
    },
    Row {
        driver: "tun",
        ..SOFTWARE
    },
    Row {
        driver: "dummy",
        ..SOFTWARE
    },
    Row {
        driver: LOOPBACK,
        ..SOFTWARE
    },
    // The kernel defines what the counter means, but not how old it may be.
    Row {
        driver: ANY_DRIVER,
        full_ring: &[counter(Source::QueueOverruns)],
        refresh: ms(2500),
        poll: Some(ms(1000)),
        ..HARDWARE
    },
];

/// The rows that may apply to a driver, in the order in which they are tried.
pub(super) fn rows_of(driver: &str, is_mirror: bool) -> impl Iterator<Item = &'static Row> {
    let driver = if is_known(driver) { driver } else { ANY_DRIVER };
    ROWS.iter()
        .filter(move |row| row.driver == driver && (is_mirror || !row.is_for_mirrors_only))
}

pub(crate) fn counts_xdp_drops(driver: &str) -> bool {
    rows_of(driver, true).any(|row| row.counts_xdp_drops)
}

pub(super) fn is_known(driver: &str) -> bool {
    ROWS.iter().any(|row| row.driver == driver)
}

impl Row {
    pub fn counters(&self) -> impl Iterator<Item = &'static Counter> {
        [self.full_ring, self.mixed, self.oversize, self.crc]
            .into_iter()
            .flatten()
    }

    /// The longest time from a loss to the reading that has it.
    pub fn lag(&self) -> Duration {
        self.refresh + self.poll.unwrap_or_default()
    }
}

impl Source {
    /// The name under which users find the counter.
    pub fn name(self) -> &'static str {
        match self {
            Self::Link(Dropped) => "rx_dropped",
            Self::Link(Length) => "rx_length_errors",
            Self::Link(Crc) => "rx_crc_errors",
            Self::Link(Fifo) => "rx_fifo_errors",
            Self::Link(Missed) => "rx_missed_errors",
            Self::Ethtool(name) => name,
            Self::QueueOverruns => "rx-hw-drop-overruns",
        }
    }
}

/// Whether the name of an ethtool counter is the one of [`Source::Ethtool`]. vmxnet3 indents its names.
pub(super) fn matches(pattern: &str, name: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else {
        return name.trim() == pattern;
    };
    let queue = name
        .strip_prefix(before)
        .and_then(|rest| rest.strip_suffix(after));
    queue.is_some_and(|queue| queue.parse::<u32>().is_ok())
}

//! Finds the row of an interface's driver, and reads its counters from the kernel.

use std::io;
use std::time::Instant;

use super::drivers::{self, LOOPBACK, Row, Source};
use super::tally::{Statistics, Tally};
use super::{Coverage, NicReading, NotMeasured};
use crate::interface::InterfaceName;
use crate::sys::ethtool::Ethtool;
use crate::sys::ethtool_statistics::EthtoolStatistics;
use crate::sys::netlink::rtnetlink::{self, LinkFacts};
use crate::sys::netlink::{Netlink, NetlinkError, netdev};

/// The sockets that a row needs. They keep their network namespace.
#[derive(Debug)]
struct Sockets {
    index: u32,
    route: Netlink,
    ethtool: Option<EthtoolStatistics>,
    generic: Option<Netlink>,
    carrier_changes: Option<u32>,
}

impl Sockets {
    fn open(index: u32, row: &Row) -> Result<Self, NetlinkError> {
        let uses_ethtool = row.counters().any(|c| matches!(c.source, Source::Ethtool(_)));
        let uses_queues = row.counters().any(|c| c.source == Source::QueueOverruns);
        Ok(Self {
            index,
            route: Netlink::route()?,
            ethtool: uses_ethtool.then(EthtoolStatistics::open).transpose()?,
            generic: uses_queues.then(Netlink::generic).transpose()?,
            carrier_changes: None,
        })
    }

    /// Reads the link first: it has the present name, and subtracted counters must be read after the others.
    fn read(&mut self) -> Result<Statistics, NetlinkError> {
        let link = rtnetlink::by_index(&mut self.route, self.index)?;
        let mut statistics = Statistics {
            carrier_changes: link.has_carrier().then_some(link.carrier_changes.unwrap_or(0)),
            ..Statistics::default()
        };
        if let Some(ethtool) = &mut self.ethtool {
            // A driver resets the link when it rearranges its queues, and with them its counters.
            if std::mem::replace(&mut self.carrier_changes, link.carrier_changes) != link.carrier_changes {
                ethtool.forget_names();
            }
            statistics.values = ethtool.read(&name_of(&link)?)?;
            statistics.names = ethtool.names().clone();
        }
        if let Some(generic) = &mut self.generic {
            statistics.queue_overruns = netdev::queue_overruns(generic, self.index).ok().flatten();
        }
        statistics.link = link.statistics;
        Ok(statistics)
    }
}

fn name_of(link: &LinkFacts) -> io::Result<InterfaceName> {
    link.name.parse().map_err(|_| io::ErrorKind::InvalidData.into())
}

fn driver_of(link: &LinkFacts) -> io::Result<String> {
    if link.flags & libc::IFF_LOOPBACK as u32 != 0 {
        return Ok(LOOPBACK.into());
    }
    Ok(Ethtool::open()?.driver(&name_of(link)?)?.name)
}

/// Counts the losses of an interface since it was opened.
#[derive(Debug)]
pub(super) struct Reader {
    sockets: Sockets,
    tally: Tally,
    pub coverage: Coverage,
    /// When the last successful reading began.
    pub read_at: Instant,
}

impl Reader {
    pub fn open(index: u32, is_mirror: bool) -> Result<Self, NotMeasured> {
        let link = rtnetlink::by_index(&mut Netlink::route()?, index)?;
        let driver = driver_of(&link).map_err(NetlinkError::from)?;
        let mut counter = "";
        for row in drivers::rows_of(&driver, is_mirror) {
            let (read_at, mut sockets) = (Instant::now(), Sockets::open(index, row)?);
            let first = sockets.read()?;
            if let Some(tally) = Tally::start(row, &first) {
                return Ok(Self {
                    coverage: Coverage::new(&tally, &first),
                    sockets,
                    tally,
                    read_at,
                });
            }
            counter = row.counters().next().map_or("", |first| first.source.name());
        }
        Err(match link.kind {
            _ if drivers::is_known(&driver) => NotMeasured::NoCounter { driver, counter },
            Some(kind) => NotMeasured::Virtual { kind },
            None => NotMeasured::UnknownDriver { driver },
        })
    }

    pub fn row(&self) -> &'static Row {
        self.tally.row
    }

    /// The result of the last successful reading.
    pub fn last(&self) -> NicReading {
        self.tally.reading()
    }

    pub fn read(&mut self) -> NicReading {
        let now = Instant::now();
        let Ok(statistics) = self.sockets.read() else {
            return self.last().unmeasured();
        };
        let before = std::mem::replace(&mut self.read_at, now);
        self.tally.add(&statistics, before.elapsed());
        self.last()
    }
}

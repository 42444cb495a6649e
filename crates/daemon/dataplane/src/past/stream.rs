//! Writes the flow history and the archive into a stream, for a hunt.

use std::io::{self, BufWriter, Write};
use std::ops::{ControlFlow, Range};

use trawl_control::{OmissionCause, PastFrame, PastRead};
use trawl_filter::Exclusion;
use trawl_history::archive::Gap;
use trawl_history::{Keys, Packet};
use trawl_proof::Periods;

use super::{ArchiveTarget, Limits, Past, Recorded, Selector, Stores};
use crate::gaps;

const BUFFER_BYTES: usize = 128 << 10;
const LOWEST_PRIORITY: i32 = 19;
/// Beyond this, the periods of losses that are closest to each other become one.
const MAX_LOSSES: usize = 32;

struct Writer<W: Write> {
    stream: BufWriter<W>,
    exclusion: Option<Exclusion>,
    excluded: u64,
    result: io::Result<()>,
    has_yielded: bool,
}

impl<W: Write> Selector for Writer<W> {
    fn may_match(&self, _: &Range<u64>, _: Keys<'_>) -> bool {
        true
    }

    fn add(&mut self, packet: &Packet<'_>) -> ControlFlow<()> {
        let is_excluded = |filter: &mut Exclusion| filter.excludes(packet.bytes, packet.wire_length);
        if self.exclusion.as_mut().is_some_and(is_excluded) {
            self.excluded += 1;
            return ControlFlow::Continue(());
        }
        let frame = PastFrame {
            stamp_ns: packet.stamp_ns,
            wire_length: packet.wire_length,
        };
        self.result = frame.write(packet.bytes, &mut self.stream);
        match self.result {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    }

    fn go_on(&mut self, _: &Recorded) -> ControlFlow<()> {
        // Not earlier, because the start of a read takes a lock that the receive threads need.
        if !std::mem::replace(&mut self.has_yielded, true) {
            let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), LOWEST_PRIORITY);
        }
        ControlFlow::Continue(())
    }
}

impl Past {
    /// Writes each frame once, the oldest first, in the format of [`PastFrame`]. Leaves out what `exclusion` matches. Blocks,
    /// and lowers the priority of its thread for good.
    ///
    /// # Errors
    /// The stream cannot be written.
    pub fn stream(
        &self,
        period: Range<u64>,
        archive: ArchiveTarget,
        exclusion: Option<Exclusion>,
        stream: impl Write,
    ) -> io::Result<PastRead> {
        self.archive.get_or_init(|| archive);
        let history_from_ns = self.flows_from_ns(&period);
        let of_history = history_from_ns.unwrap_or(period.end)..period.end;
        let mut writer = Writer {
            stream: BufWriter::with_capacity(BUFFER_BYTES, stream),
            exclusion,
            excluded: 0,
            result: Ok(()),
            has_yielded: false,
        };
        writer.stream.write_all(&of_history.start.to_le_bytes())?;
        let recorded = self.read(
            period,
            Stores::FlowHistoryAndArchive,
            &mut writer,
            Limits::default(),
        );
        writer.result?;
        writer.stream.flush()?;
        let mut missing = recorded.gaps(&of_history, &Periods::default());
        missing.extend(gaps::within(&self.outages(&of_history), &of_history));
        let counted = recorded
            .losses
            .iter()
            .filter(|loss| loss.packets.is_some_and(|lost| lost > 0));
        let lost = counted.filter_map(|loss| gaps::overlap(&loss.period(), &of_history));
        let lost = lost.map(|period| Gap::new(OmissionCause::NotRecorded, period));
        let lost = gaps::at_most(lost.collect(), MAX_LOSSES).into_iter();
        Ok(PastRead {
            history_from_ns,
            archive_from_ns: recorded.archived_from_ns.filter(|ns| *ns < of_history.start),
            omissions: gaps::omissions(missing),
            losses: lost.map(|gap| [gap.period.start, gap.period.end]).collect(),
            excluded: writer.excluded,
            problem: (recorded.archive_is_damaged)
                .then(|| "a file of the archive is damaged, or has another key".into()),
            ..PastRead::default()
        })
    }
}

//! Decides which frames a feed delivers: those that match its filter, up to the cut-off of their flow. Frames in TZSP
//! are unwrapped first.

use trawl_filter::flow_table::{Encryption, FlowMark};
use trawl_filter::{Filter, TzspUnwrapper};
use trawl_inspection::{Cut, Reader};

use super::SendReport;
use crate::ring::queue::Frame;

const FIRST_FRAGMENTS: usize = 32;

/// The part of the traffic that a feed delivers. The default is all of it.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Only frames that match are delivered.
    pub filter: Option<Filter>,
    /// Bytes of payload after which only the end of a flow is delivered.
    pub cut_off_bytes: Option<u32>,
    /// Whether TLS, QUIC and SSH are cut soon after their handshake.
    pub cut_encrypted: bool,
    /// The program for which the frames are prepared.
    pub reader: Reader,
}

impl Selection {
    /// Whether a frame is cut, and so need not be copied for a sender. It is then counted in the report.
    #[inline]
    pub(super) fn cuts_before_copy(
        &self,
        frame: &Frame<'_>,
        mark: FlowMark,
        report: &mut SendReport,
    ) -> bool {
        self.counter_of_cut(mark, report).is_some()
            && !TzspUnwrapper::may_change(frame.bytes)
            && !self.admits(self.filter.as_ref(), frame, mark, report)
    }

    /// Where a frame that it admits lies.
    #[inline]
    pub(super) fn cut_of(&self, mark: FlowMark, wire_length: u32) -> Cut {
        let by_encryption = match mark.encryption {
            _ if !self.cut_encrypted => Cut::Before,
            Encryption::Absent => Cut::Before,
            Encryption::BeforeBulk => Cut::Ciphertext,
            Encryption::ReachesBulk => Cut::Reached,
            Encryption::Bulk => Cut::Beyond,
        };
        let by_size = match self.cut_off_bytes {
            Some(bytes) if mark.own_offset >= bytes => Cut::Beyond,
            Some(bytes) if mark.own_offset > 0 && bytes - mark.own_offset <= wire_length => Cut::Reached,
            _ => Cut::Before,
        };
        by_encryption.max(by_size)
    }

    /// `None` when the frame is not cut.
    #[inline]
    fn counter_of_cut<'r>(&self, mark: FlowMark, report: &'r mut SendReport) -> Option<&'r mut u64> {
        if mark.is_fragment {
            None
        } else if self.cut_encrypted && mark.is_encrypted_bulk {
            Some(&mut report.encrypted)
        } else {
            (mark.payload_offset >= self.cut_off_bytes?).then_some(&mut report.cut_off)
        }
    }

    #[inline]
    fn admits(
        &self,
        filter: Option<&Filter>,
        frame: &Frame<'_>,
        mark: FlowMark,
        report: &mut SendReport,
    ) -> bool {
        if filter.is_some_and(|filter| !filter.matches(frame.bytes, frame.wire_length)) {
            report.filtered += 1;
            return false;
        }
        let Some(counter) = self.counter_of_cut(mark, report) else {
            return true;
        };
        *counter += 1;
        false
    }
}

/// Applies a [`Selection`] to the frames of a feed.
#[derive(Debug)]
pub(super) struct Selector {
    selection: Selection,
    tzsp: TzspUnwrapper,
    /// The marks of recent first fragments, by their route. The fragment that completes a mirrored frame has none.
    first_fragments: [FlowMark; FIRST_FRAGMENTS],
}

impl Selector {
    pub fn new(selection: &Selection) -> Self {
        Self {
            selection: selection.clone(),
            tzsp: TzspUnwrapper::default(),
            first_fragments: Default::default(),
        }
    }

    /// Whether a frame that is no TZSP is delivered. One that is not is counted in the report.
    #[inline]
    pub fn admits(&self, frame: &Frame<'_>, mark: FlowMark, report: &mut SendReport) -> bool {
        self.selection
            .admits(self.selection.filter.as_ref(), frame, mark, report)
    }

    /// What is delivered for any frame: the frame itself, and the one that it carries in TZSP.
    pub fn unwrap_tzsp<'a>(
        &'a mut self,
        frame: &Frame<'a>,
        mark: FlowMark,
        report: &mut SendReport,
    ) -> [Option<(Frame<'a>, FlowMark)>; 2] {
        let (before, after) = match self.selection.filter.as_ref() {
            Some(filter) if filter.tests_carriers() => (Some(filter), None),
            filter => (None, filter),
        };
        if !self.selection.admits(before, frame, FlowMark::default(), report) {
            return [None, None];
        }
        if mark.payload_offset > 0 && mark.is_fragment {
            self.first_fragments[mark.route as usize % FIRST_FRAGMENTS] = mark;
        }
        let unwrapped = self.tzsp.push(frame.bytes, frame.stamp_ns);
        let mirrored = unwrapped.mirrored.map(|mirrored| {
            let own = FlowMark::of(mirrored.bytes);
            let carrier = match mark.is_fragment {
                true => std::mem::take(&mut self.first_fragments[own.route as usize % FIRST_FRAGMENTS]),
                false => mark,
            };
            let known = if carrier.route == own.route { carrier } else { own };
            let frame = Frame {
                bytes: mirrored.bytes,
                wire_length: mirrored.wire_length,
                stamp_ns: frame.stamp_ns,
                unfinished_checksum: false,
            };
            (
                frame,
                FlowMark {
                    is_fragment: own.is_fragment,
                    ..known
                },
            )
        });
        [unwrapped.keeps_original.then_some((*frame, mark)), mirrored]
            .map(|frame| frame.filter(|(frame, mark)| self.selection.admits(after, frame, *mark, report)))
    }

    /// See [`TzspUnwrapper::take_errors`].
    pub fn take_tzsp_errors(&mut self, now_ns: u64) -> u64 {
        self.tzsp.take_errors(now_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_judges_the_mirrored_frame_unless_it_tests_the_carrier() {
        let bytes = &trawl_fixtures::evidence::frames("tzsp.pcap")[0];
        let frame = Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns: 1,
            unfinished_checksum: false,
        };
        for (text, is_delivered) in [
            ("tcp port 80", true),
            ("not port 80", false),
            ("udp port 37008", true),
            ("not udp port 37008", false),
        ] {
            let mut selector = Selector::new(&Selection {
                filter: trawl_filter::compile(text).ok(),
                ..Selection::default()
            });
            let [_, mirrored] = selector.unwrap_tzsp(&frame, FlowMark::of(bytes), &mut SendReport::default());
            assert_eq!(mirrored.is_some(), is_delivered, "{text}");
        }
    }

    #[test]
    fn cut_off_applies_to_the_frames_in_fragmented_tzsp() {
        use trawl_filter::flow_table::{FlowTable, TrackingOptions};
        use trawl_traffic::conversation::{Connection, Side, ethernet, fragments};

        let mut selector = Selector::new(&Selection {
            cut_off_bytes: Some(4000),
            ..Selection::default()
        });
        let (mut table, mut report, mut delivered) = (FlowTable::new(0), SendReport::default(), 0);
        table.prepare(TrackingOptions {
            routes: true,
            streams: true,
            verdicts: false,
        });
        let (mut flow, mut router) = (
            Connection::new(0),
            Connection::to("192.0.2.1:37008".parse().unwrap(), 1),
        );
        for _ in 0..20 {
            let tzsp = [
                &[1, 0, 0, 1, 1],
                &ethernet(&flow.send(Side::Server, &[0; 1460]).1)[..],
            ]
            .concat();
            let mut packets = fragments(&router.datagram(Side::Client, &tzsp).1, 1480);
            packets.insert(1, Connection::new(2).acknowledge(Side::Client).1);
            for bytes in packets.iter().map(|packet| ethernet(packet)) {
                let frame = Frame {
                    bytes: &bytes,
                    wire_length: bytes.len() as u32,
                    stamp_ns: 1,
                    unfinished_checksum: false,
                };
                let mark = table.track(&table.decode(&bytes, frame.wire_length, 1), 0).mark;
                delivered += u32::from(selector.unwrap_tzsp(&frame, mark, &mut report)[1].is_some());
            }
        }
        assert_eq!((delivered, report.cut_off), (3, 17));
    }
}

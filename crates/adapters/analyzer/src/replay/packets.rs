//! Writes frames as pcapng for Suricata, after the same steps as on their way to a sensor's Suricata.
//!
//! The output is not pcap, because libpcap reads the seconds of that format as signed, so that times end in 2038.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use pcap_file::DataLink;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionBlock;
use pcap_file::pcapng::{PcapNgWriteError, PcapNgWriter};
use trawl_filter::TzspUnwrapper;
use trawl_inspection::bridge::Cut;
use trawl_inspection::gaps::GapCounter;
use trawl_inspection::{Frame, Pipeline, is_invented};

/// What a [`Replay`] writes before its first frame.
pub const HEADER_BYTES: u64 = 48;
/// The longest packet that libpcap reads.
const SNAPLEN: u32 = 262_144;

/// The reader of the alerts may ask it while frames are written.
pub type SharedGaps = Arc<Mutex<GapCounter>>;

pub struct Replay<W: Write> {
    tzsp: TzspUnwrapper,
    pipeline: Pipeline<()>,
    output: Output<W>,
}

struct Output<W: Write> {
    pcap: PcapNgWriter<W>,
    gaps: SharedGaps,
    frames: u64,
    result: Result<(), PcapNgWriteError>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Replayed {
    /// The frames that Suricata gets, also those that were unwrapped from a tunnel or invented to bridge a gap.
    pub frames: u64,
    pub wrong_checksums: u64,
    /// Of TZSP and of the tunnels that Suricata does not decode.
    pub tunnel_errors: u64,
}

impl<W: Write> Output<W> {
    fn write(&mut self, frame: Frame<'_>) -> bool {
        if !is_invented(frame.bytes) {
            self.gaps.lock().push(frame);
        }
        if self.result.is_ok() {
            self.result = self.pcap.write_pcapng_block(packet_block(frame)).map(drop);
            self.frames += 1;
        }
        true
    }

    fn take_result(&mut self) -> io::Result<()> {
        std::mem::replace(&mut self.result, Ok(())).map_err(io_error)
    }
}

impl<W: Write> Replay<W> {
    /// # Errors
    /// The output cannot be written, here and in the other methods.
    pub fn new(output: W, gaps: SharedGaps) -> io::Result<Self> {
        let mut pcap = PcapNgWriter::new(output).map_err(io_error)?;
        let interface = InterfaceDescriptionBlock {
            linktype: DataLink::ETHERNET,
            snaplen: SNAPLEN,
            options: Vec::new(),
        };
        pcap.write_pcapng_block(interface).map_err(io_error)?;
        Ok(Self {
            tzsp: TzspUnwrapper::default(),
            pipeline: Pipeline::for_file(),
            output: Output {
                pcap,
                gaps,
                frames: 0,
                result: Ok(()),
            },
        })
    }

    /// Takes an Ethernet frame. `inspect` gets it, or the frame that it carries in TZSP.
    pub fn push(&mut self, frame: Frame<'_>, mut inspect: impl FnMut(Frame<'_>)) -> io::Result<()> {
        // An alert at the time 0 would be invalid.
        let stamp_ns = (frame.stamp_ns / 1000).max(1) * 1000;
        let mut deliver = |frame: Frame<'_>, ()| self.output.write(frame);
        self.pipeline.expire(stamp_ns, &mut deliver);
        let unwrapped = self.tzsp.push(frame.bytes, stamp_ns);
        let original = unwrapped
            .keeps_original
            .then_some((frame.bytes, frame.wire_length));
        let mirrored = unwrapped.mirrored.map(|frame| (frame.bytes, frame.wire_length));
        for (bytes, wire_length) in original.into_iter().chain(mirrored) {
            let frame = Frame {
                bytes,
                wire_length,
                stamp_ns,
            };
            inspect(frame);
            self.pipeline.push(frame, Cut::Before, (), &mut deliver);
        }
        self.output.take_result()
    }

    pub fn finish(mut self) -> io::Result<(W, Replayed)> {
        self.pipeline.finish(&mut |frame, ()| self.output.write(frame));
        self.output.take_result()?;
        let counts = self.pipeline.take_counts(u64::MAX);
        let replayed = Replayed {
            frames: self.output.frames,
            wrong_checksums: counts.wrong_checksums,
            tunnel_errors: self.tzsp.take_errors(u64::MAX) + counts.tunnel_errors,
        };
        Ok((self.output.pcap.into_inner(), replayed))
    }
}

fn packet_block(frame: Frame<'_>) -> EnhancedPacketBlock<'_> {
    let kept = (frame.bytes.len() as u32).min(SNAPLEN);
    EnhancedPacketBlock {
        interface_id: 0,
        timestamp: Duration::from_micros(frame.stamp_ns / 1000),
        original_len: frame.wire_length.max(kept),
        data: frame.bytes[..kept as usize].into(),
        options: Vec::new(),
    }
}

/// The message of `pcap-file` lacks the cause, such as a full disk.
fn io_error(error: PcapNgWriteError) -> io::Error {
    match error {
        PcapNgWriteError::Io(cause) => cause,
        other => io::Error::other(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_has_its_stated_length() {
        let replay = Replay::new(Vec::new(), SharedGaps::default()).unwrap();
        assert_eq!(replay.finish().unwrap().0.len() as u64, HEADER_BYTES);
    }
}

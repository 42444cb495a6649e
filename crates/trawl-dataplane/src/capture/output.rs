//! Where the writer puts packets: into the file, or into the memory of a hold until a capture claims it.

use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use super::OnEnd;
use super::hold::HoldBuffer;
use super::output_file::OutputFile;
use crate::buffers::packet_blocks::PacketSummary;

/// Interval at which the writer of a hold checks whether it is claimed or has expired.
pub(super) const CLAIM_INTERVAL: Duration = Duration::from_millis(50);

/// The file of a capture, and the receiver of its summary.
pub(crate) struct Destination {
    pub file: OutputFile,
    /// Written by the writer thread, since a write may block.
    header: Option<Vec<u8>>,
    /// Statistics of the packets in the file.
    pub packets: PacketSummary,
    pub on_end: OnEnd,
}

impl Destination {
    pub fn new(file: OutputFile, header: Vec<u8>, on_end: OnEnd) -> Self {
        Self {
            file,
            header: Some(header),
            packets: PacketSummary::default(),
            on_end,
        }
    }

    fn write_header(&mut self) {
        if let Some(header) = self.header.take() {
            self.file.append(&header);
        }
    }

    fn append(&mut self, blocks: &[u8], packets: PacketSummary) {
        if self.file.append(blocks) {
            self.packets.add(packets);
        }
    }
}

pub(crate) enum Output {
    File(Box<Destination>),
    Hold(HoldBuffer),
    /// A hold that no capture has claimed in time.
    Expired,
}

impl Output {
    /// Begins the file if there is one. A hold waits up to `timeout` for it.
    pub fn open(&mut self, timeout: Duration) {
        match self {
            Self::File(destination) => destination.write_header(),
            Self::Hold(hold) => match hold.wait_for_claim(timeout) {
                Ok(mut destination) => {
                    destination.write_header();
                    for (blocks, packets) in hold.chunks() {
                        destination.append(blocks, *packets);
                    }
                    *self = Self::File(Box::new(destination));
                }
                Err(RecvTimeoutError::Disconnected) => *self = Self::Expired,
                Err(RecvTimeoutError::Timeout) => {}
            },
            Self::Expired => {}
        }
    }

    /// Appends whole packet blocks. A hold without memory blocks as a slow disk does: the capture continues from the
    /// history, and counts what was recycled meanwhile.
    pub fn append(&mut self, blocks: &[u8], packets: PacketSummary) {
        while let Self::Hold(hold) = self {
            if hold.push(blocks, packets) {
                return;
            }
            self.open(CLAIM_INTERVAL);
        }
        if let Self::File(destination) = self {
            destination.append(blocks, packets);
        }
    }

    /// Waits for the file, and takes it. `None` when the hold expires first.
    pub fn take_destination(&mut self) -> Option<Box<Destination>> {
        while matches!(self, Self::Hold(_)) {
            self.open(CLAIM_INTERVAL);
        }
        match std::mem::replace(self, Self::Expired) {
            Self::File(destination) => Some(destination),
            _ => None,
        }
    }
}

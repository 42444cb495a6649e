//! The read of a tap's stored frames, for a hunt.
//!
//! The frames go to a stream socket of the client. The stream begins with the time from which the flow history has the
//! period. Each frame follows its stamp, its length on the wire and its own length. The numbers have 64, 64, 32 and 32 bits,
//! and are little-endian.

use std::io::{self, BufRead, Write};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{ExcludedPeriod, Omission, OmissionCause, TapIdentity};

const MAX_FRAME_BYTES: usize = 1 << 24;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReadPast {
    pub tap: TapIdentity,
    pub from_ns: u64,
    pub until_ns: u64,
}

/// What a read has covered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PastRead {
    /// Absent if the flow history has nothing of the period.
    pub history_from_ns: Option<u64>,
    /// The oldest frame of the archive.
    pub archive_from_ns: Option<u64>,
    /// What the flow history lacks from its start on.
    pub omissions: Vec<Omission>,
    /// The periods in which frames were lost before the daemon got them, as first and last time.
    pub losses: Vec<[u64; 2]>,
    pub never_record: Vec<ExcludedPeriod>,
    /// Stored frames that were left out because the tap's present `neverRecord` matches them.
    pub excluded: u64,
    /// Why a store could not be read.
    pub problem: Option<String>,
}

impl PastRead {
    /// When some or all packets were not stored, and why. The oldest comes first.
    #[must_use]
    pub fn blind_times(&self) -> Vec<(Range<u64>, String)> {
        let omitted = self
            .omissions
            .iter()
            .map(|gap| (gap.from_ns..gap.until_ns, cause(gap)));
        let lost = self.losses.iter();
        let lost =
            lost.map(|[from_ns, until_ns]| (*from_ns..*until_ns, "the sensor lost some packets".into()));
        let excluded = self.never_record.iter();
        let excluded = excluded.map(|period| {
            (
                period.from_ns..period.until_ns,
                "neverRecord left out some traffic".into(),
            )
        });
        let mut all = Vec::from_iter(omitted.chain(lost).chain(excluded));
        all.sort_by_key(|(period, _)| period.start);
        all
    }
}

fn cause(gap: &Omission) -> String {
    let interface = gap.interface.as_deref().unwrap_or("the link");
    match gap.cause {
        OmissionCause::LinkDown | OmissionCause::InterfaceDown => format!("{interface} was down"),
        OmissionCause::InterfaceSilent => format!("{interface} received nothing"),
        OmissionCause::GaveWay => "the flow history was at its limit, and left out some flows".into(),
        OmissionCause::OnlyFlowStarts => "the flow history has only some flows".into(),
        _ => "nothing was recorded".into(),
    }
}

/// The header of a frame in the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PastFrame {
    pub stamp_ns: u64,
    pub wire_length: u32,
}

impl PastFrame {
    /// # Errors
    /// The stream cannot be written.
    pub fn write(self, bytes: &[u8], stream: &mut impl Write) -> io::Result<()> {
        stream.write_all(&self.stamp_ns.to_le_bytes())?;
        stream.write_all(&self.wire_length.to_le_bytes())?;
        stream.write_all(&(bytes.len() as u32).to_le_bytes())?;
        stream.write_all(bytes)
    }

    /// Replaces `bytes` with the next frame. `None` at the end of the stream.
    ///
    /// # Errors
    /// The stream ends within a frame.
    pub fn read(stream: &mut impl BufRead, bytes: &mut Vec<u8>) -> io::Result<Option<Self>> {
        if stream.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let (mut stamp, mut wire_length, mut length) = ([0; 8], [0; 4], [0; 4]);
        stream.read_exact(&mut stamp)?;
        stream.read_exact(&mut wire_length)?;
        stream.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length > MAX_FRAME_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        bytes.resize(length, 0);
        stream.read_exact(bytes)?;
        Ok(Some(Self {
            stamp_ns: u64::from_le_bytes(stamp),
            wire_length: u32::from_le_bytes(wire_length),
        }))
    }
}

//! `trawl.capture-annex/v1`: what the switch lost of a capture. The operator stores it beside the manifest, unsigned.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

const SCHEMA: &str = "trawl.capture-annex/v1";
/// Largest annex that a reader accepts, in bytes.
pub const MAX_ANNEX_BYTES: u64 = 16 * 1024;

/// What the sensor could not know when it signed the manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Annex {
    schema: String,
    /// Of the capture file.
    sha256: String,
    /// Name of the PortMirror that the tap names.
    pub port_mirror: String,
    pub mirror_loss: MirrorLoss,
}

/// What the counters of a switch say of the window of a capture.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "result")]
pub enum MirrorLoss {
    Complete(FrameCounts),
    Oversubscribed(FrameCounts),
    NotMeasured { reason: String },
}

/// Frames between two samples that enclose the window, whatever the filter of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FrameCounts {
    pub from: Timestamp,
    pub until: Timestamp,
    /// At the source ports, in the mirrored directions.
    pub source_frames: u64,
    /// Sent by the target port.
    pub target_frames: u64,
    /// Frames by which the two can differ because ports are not read at the same instant.
    pub tolerance: u64,
}

/// Why an annex was refused.
#[derive(Debug, thiserror::Error)]
pub enum AnnexError {
    #[error("the annex is not JSON of schema {SCHEMA} with at most {MAX_ANNEX_BYTES} bytes")]
    Format,
    #[error("the annex belongs to another capture")]
    OtherCapture,
}

impl Annex {
    pub fn new(sha256: &str, port_mirror: &str, mirror_loss: MirrorLoss) -> Self {
        Self {
            schema: SCHEMA.into(),
            sha256: sha256.into(),
            port_mirror: port_mirror.into(),
            mirror_loss,
        }
    }

    /// Parses the annex of the capture file with this SHA-256. Ignores unknown fields.
    pub fn from_json(bytes: &[u8], sha256: &str) -> Result<Self, AnnexError> {
        let annex = Some(bytes)
            .filter(|bytes| bytes.len() as u64 <= MAX_ANNEX_BYTES)
            .and_then(|bytes| serde_json::from_slice::<Self>(bytes).ok())
            .filter(|annex| annex.schema == SCHEMA)
            .ok_or(AnnexError::Format)?;
        (annex.sha256 == sha256)
            .then_some(annex)
            .ok_or(AnnexError::OtherCapture)
    }

    pub fn to_json(&self) -> Vec<u8> {
        format!("{:#}\n", serde_json::json!(self)).into()
    }
}

impl FrameCounts {
    pub fn missing(&self) -> u64 {
        self.source_frames.saturating_sub(self.target_frames)
    }

    /// The missing share, never rounded to none or to all.
    fn missing_percent(&self) -> String {
        match self.missing() as f64 * 100.0 / self.source_frames.max(1) as f64 {
            ..0.1 => "less than 0.1".into(),
            share @ ..9.95 => format!("{share:.1}"),
            99.5..100.0 => "more than 99".into(),
            share => format!("{share:.0}"),
        }
    }
}

impl fmt::Display for FrameCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            from,
            until,
            source_frames,
            target_frames,
            tolerance,
        } = self;
        let (from, until) = (from.strftime("%T"), until.strftime("%T"));
        write!(
            f,
            "{source_frames} frames to copy, {target_frames} sent, tolerance {tolerance}, {from} to {until} UTC"
        )
    }
}

impl fmt::Display for MirrorLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Complete(counts) => write!(f, "the switch counted no loss ({counts})"),
            Self::Oversubscribed(counts) => {
                let percent = counts.missing_percent();
                write!(
                    f,
                    "the mirror port was oversubscribed: {percent} % of the frames never left the switch ({counts})"
                )
            }
            Self::NotMeasured { reason } => write!(f, "not measured: {reason}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent_of_a_million(target_frames: u64) -> MirrorLoss {
        let (from, until) = (Timestamp::UNIX_EPOCH, Timestamp::UNIX_EPOCH);
        MirrorLoss::Oversubscribed(FrameCounts {
            from,
            until,
            source_frames: 1_000_000,
            target_frames,
            tolerance: 0,
        })
    }

    #[test]
    fn loss_is_never_rounded_to_none_or_all() {
        for (sent, percent) in [
            (999_999, "less than 0.1"),
            (975_000, "2.5"),
            (880_000, "12"),
            (1, "more than 99"),
            (0, "100"),
        ] {
            let text = sent_of_a_million(sent).to_string();
            assert!(text.contains(&format!(": {percent} % of")), "{text}");
        }
    }

    #[test]
    fn unknown_fields_are_ignored() {
        let annex = Annex::new("aa", "span", sent_of_a_million(5));
        let text = String::from_utf8(annex.to_json()).expect("text");
        let later = text.replace('{', "{\"later\": 1,");
        assert_eq!(Annex::from_json(later.as_bytes(), "aa").expect("annex"), annex);
    }

    #[test]
    fn annex_is_read_only_for_its_own_capture() {
        let annex = Annex::new("aa", "span", sent_of_a_million(5));
        assert_eq!(Annex::from_json(&annex.to_json(), "aa").expect("annex"), annex);
        assert!(matches!(
            Annex::from_json(&annex.to_json(), "bb"),
            Err(AnnexError::OtherCapture)
        ));
        assert!(matches!(Annex::from_json(b"{}", "aa"), Err(AnnexError::Format)));
    }
}

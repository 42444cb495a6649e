//! `trawl.capture-manifest/v1`: what an artifact claims to hold, stored beside it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::archive::ArchivePart;
use crate::context::ContextPart;
use crate::omission::Omission;
use crate::outcome::{Outcome, StopReason};

/// The only accepted value of [`Manifest::schema`].
pub const MANIFEST_SCHEMA: &str = "trawl.capture-manifest/v1";
/// Largest manifest that a reader accepts, in bytes.
pub const MAX_MANIFEST_BYTES: u64 = 256 * 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    pub schema: String,
    pub job: ObjectIdentity,
    pub tap: ObjectIdentity,
    pub node: String,
    pub interface: String,
    /// zero-copy, copy, generic or af-packet.
    pub mode: String,
    /// As requested; absent when everything was captured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// How the filter was expanded; absent without a filter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expansion: Option<FilterExpansion>,
    pub snaplen: u32,
    /// Requested bounds.
    pub bounds: Bounds,
    pub requested_from: Timestamp,
    pub covered_from: Timestamp,
    pub started_at: Timestamp,
    pub ended_at: Timestamp,
    pub outcome: Outcome,
    pub stop_reason: StopReason,
    pub packet_count: u64,
    pub size_bytes: u64,
    /// Lower-case hex of the capture file.
    pub sha256: String,
    /// True when the writer did not finish the file and whole packets were salvaged from it.
    pub truncated: bool,
    pub truncated_packets: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_packet: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_packet: Option<Timestamp>,
    /// Absent when captured could not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_balance: Option<LossBalance>,
    /// Absent when no part of the window was read from the history on disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskPart>,
    /// Present for a flow from the archive. Its window is the flow's, whatever the times in `bounds` say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchivePart>,
    /// Present if such a file also has the context of its alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<ContextPart>,
    /// When a link was down, and what had no room before the event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omissions: Vec<Omission>,
    /// The `neverRecord` filters that the tap had in the window. No count of the manifest includes their packets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub never_record: Vec<ExcludedPeriod>,
    /// Whether some of a capture's past is from files that the archive's key did not authenticate. An archived flow says
    /// that in `archive`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unauthenticated: bool,
    pub clock_source: String,
    pub versions: Versions,
    /// Signature of all other fields; see [`crate::signature`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<Signature>,
    /// Keeps unknown fields for the signature and for [`Manifest::to_json`].
    #[serde(skip)]
    pub stored: StoredText,
}

/// A part of the window in which the tap recorded nothing that this filter matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExcludedPeriod {
    pub filter: String,
    pub from: Timestamp,
    pub until: Timestamp,
}

/// The JSON of a manifest whose fields do not reproduce it, because a later version has added some. Else empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredText(Option<Box<[u8]>>);

/// Signature of a manifest. Unknown fields are refused here, because nothing would cover them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Signature {
    /// The public key, 32 bytes in base64. It only selects one of the trusted keys.
    pub public_key: String,
    /// Ed25519, 64 bytes in base64.
    pub value: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectIdentity {
    pub namespace: String,
    pub name: String,
    pub uid: String,
}

/// How a filter was expanded: explains why a packet is missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FilterExpansion {
    /// The filter with every test written out in full.
    pub normalized: String,
    /// Most VLAN tags that were skipped.
    pub vlan_tags: u8,
    /// Whether tests of ports accepted later fragments, which carry none.
    pub later_fragments: bool,
    /// Whether IPv6 extension headers were skipped.
    pub ip6_extension_headers: bool,
    /// Whether packets inside tunnels were matched.
    pub tunnels: bool,
    /// Expansions that were left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<LeftOut>,
}

impl FilterExpansion {
    /// What the filter matches beyond its text, as parts of a sentence.
    pub fn additions(&self) -> Vec<String> {
        let mut added = Vec::new();
        if self.vlan_tags > 0 {
            added.push(format!("up to {} VLAN tags", self.vlan_tags));
        }
        for (holds, words) in [
            (self.later_fragments, "later fragments"),
            (self.ip6_extension_headers, "IPv6 extension headers"),
            (self.tunnels, "tunnels"),
        ] {
            if holds {
                added.push(words.into());
            }
        }
        added
    }
}

/// A usual expansion that was left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeftOut {
    /// vlanTags, laterFragments, ip6ExtensionHeaders, erspan or tunnels.
    pub layer: String,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bounds {
    pub duration_ms: u64,
    pub max_size_bytes: u64,
    pub pre_trigger_ms: u64,
    /// The window begins this many milliseconds earlier than `pre_trigger_ms` says: the time between a manual request and
    /// the start, at most two minutes, or the time by which the stamp of an event may follow that of its packet.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lead_ms: u64,
    /// Other flows than the event's begin only this long before the event. Absent when all flows have one window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_flows_pre_trigger_ms: Option<u64>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// `seen = matched + filtered + lostHistory`, `matched = written + duplicates + lostWriter`. `None` is "not measured".
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LossBalance {
    pub seen: u64,
    pub matched: u64,
    pub filtered: u64,
    pub written: u64,
    /// Packets that were dropped because they had arrived just before. `None` when duplicates were kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicates: Option<u64>,
    pub lost_writer: u64,
    /// Packets of the window whose memory was reused before the capture read them.
    #[serde(default)]
    pub lost_history: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_ring: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_nic: Option<u64>,
}

impl LossBalance {
    /// Whether the counters account for every packet that was seen. An overflow counts as no.
    pub fn adds_up(&self) -> bool {
        let sum = |parts: &[u64]| parts.iter().try_fold(0u64, |all, part| all.checked_add(*part));
        sum(&[self.matched, self.filtered, self.lost_history]) == Some(self.seen)
            && sum(&[self.written, self.duplicates.unwrap_or(0), self.lost_writer]) == Some(self.matched)
    }
}

/// The part of the window that was read from disk. Its losses are of all flows, and are included in `lostHistory`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskPart {
    /// The seam: earlier packets are from disk, the others from memory.
    pub until: Timestamp,
    pub packets: u64,
    /// Frames that were not stored, or could not be read.
    pub lost: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off: Option<CutOff>,
    /// Frames that were left out as encrypted bulk. Absent if the history did not cut it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<u64>,
    /// Times of which nothing is known, not even how many frames arrived.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CutOff {
    /// The number of bytes that were stored of each flow.
    pub flow_bytes: u64,
    /// Frames beyond that.
    pub packets: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gap {
    pub from: Timestamp,
    pub until: Timestamp,
}

impl DiskPart {
    /// The cut of encrypted bulk leaves at least this many bytes of a flow, so a smaller flow is whole.
    pub const MIN_ENCRYPTED_FLOW_BYTES: u64 = 1024;

    /// The frames that the history left out on purpose. `lostHistory` includes them.
    fn left_out(&self) -> u64 {
        let cut_off = self.cut_off.map_or(0, |cut_off| cut_off.packets);
        cut_off.saturating_add(self.encrypted.unwrap_or(0))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Versions {
    pub runner: String,
    pub captured: String,
}

/// Why a manifest was refused.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    #[error("the manifest has {0} bytes; the limit is {MAX_MANIFEST_BYTES}")]
    TooLarge(u64),
    #[error("the manifest is not valid JSON of schema {MANIFEST_SCHEMA}: {0}")]
    Json(#[from] serde_json::Error),
    #[error("schema: only {MANIFEST_SCHEMA} is understood")]
    Schema,
    #[error("{field}: {problem}")]
    Field {
        field: &'static str,
        problem: &'static str,
    },
}

impl Manifest {
    /// Parses a manifest. Keeps unknown fields. Refuses repeated fields, contradictions, and more than [`MAX_MANIFEST_BYTES`].
    pub fn from_json(bytes: &[u8]) -> Result<Self, ManifestError> {
        let length = bytes.len() as u64;
        if length > MAX_MANIFEST_BYTES {
            return Err(ManifestError::TooLarge(length));
        }
        let mut manifest: Self = serde_json::from_slice(bytes)?;
        manifest.check()?;
        if serde_json::from_slice::<serde_json::Value>(bytes)? != serde_json::to_value(&manifest)? {
            manifest.stored = StoredText(Some(bytes.into()));
        }
        Ok(manifest)
    }

    /// The JSON that this was parsed from, if it has unknown fields and no field was changed since.
    pub(crate) fn stored_text(&self) -> Option<&[u8]> {
        let text = self.stored.0.as_deref()?;
        (Self::from_json(text).ok()? == *self).then_some(text)
    }

    /// The JSON to store, after the checks of [`Manifest::from_json`]. It has the unknown fields of a parsed manifest
    /// unless that was changed.
    pub fn to_json(&self) -> Result<Vec<u8>, ManifestError> {
        if let Some(text) = self.stored_text() {
            return Ok(text.into());
        }
        self.check()?;
        let mut bytes = serde_json::to_vec_pretty(self)?;
        bytes.push(b'\n');
        match bytes.len() as u64 {
            length if length > MAX_MANIFEST_BYTES => Err(ManifestError::TooLarge(length)),
            _ => Ok(bytes),
        }
    }

    /// The packets that were lost while writing, without the one that exceeded the size and so ended the capture.
    pub fn lost_writing(&self) -> Option<u64> {
        let last = u64::from(self.stop_reason == StopReason::Size);
        Some(self.loss_balance?.lost_writer.saturating_sub(last))
    }

    /// The packets that were lost in the history, without those that it left out on purpose.
    pub fn lost_in_history(&self) -> Option<u64> {
        let left_out = self.disk.as_ref().map_or(0, DiskPart::left_out);
        Some(self.loss_balance?.lost_history.saturating_sub(left_out))
    }

    /// The losses of all stages that were measured.
    pub fn lost(&self) -> Option<u64> {
        let balance = self.loss_balance?;
        let stages = [
            self.lost_writing(),
            self.lost_in_history(),
            balance.lost_ring,
            balance.lost_nic,
        ];
        Some(stages.into_iter().flatten().fold(0, u64::saturating_add))
    }

    /// The time of the last packet, if the file has reached its size.
    pub(crate) fn full_at(&self) -> Option<Timestamp> {
        self.last_packet.filter(|_| self.stop_reason == StopReason::Size)
    }

    /// The start of the covered time, without the context of an archived flow.
    pub fn flow_from(&self) -> Timestamp {
        self.context
            .as_ref()
            .map_or(self.covered_from, |context| context.flow_from)
    }

    /// The packets of the file, without those of a context.
    pub fn flow_packets(&self) -> u64 {
        self.packet_count
            .saturating_sub(self.context.as_ref().map_or(0, |context| context.packets))
    }

    /// The end of the requested window.
    pub fn requested_until(&self) -> Timestamp {
        if let Some(archive) = self.archive {
            return archive.until;
        }
        let Bounds {
            pre_trigger_ms,
            lead_ms,
            duration_ms,
            ..
        } = self.bounds;
        let length = std::time::Duration::from_millis(
            pre_trigger_ms.saturating_add(lead_ms).saturating_add(duration_ms),
        );
        self.requested_from.checked_add(length).unwrap_or(Timestamp::MAX)
    }

    /// The end of the time that the file covers. A capture of the past ends later than its window.
    pub fn covered_until(&self) -> Timestamp {
        // The end of a salvaged file is known only by its last packet.
        let salvaged = self
            .truncated
            .then(|| self.last_packet.unwrap_or(self.covered_from));
        self.full_at()
            .or(salvaged)
            .unwrap_or(self.ended_at)
            .min(self.requested_until())
    }

    /// Whether the capture window ended before the start of the packet history. The file then says nothing
    /// about the traffic.
    pub fn covers_nothing(&self) -> bool {
        self.covered_from >= self.requested_until()
    }

    /// Whether this is the manifest of the job with this namespace and UID.
    pub fn belongs_to(&self, namespace: &str, uid: &str) -> bool {
        self.job.namespace == namespace && self.job.uid == uid
    }

    fn check(&self) -> Result<(), ManifestError> {
        if self.schema != MANIFEST_SCHEMA {
            return Err(ManifestError::Schema);
        }
        let refuse = |field, problem| Err(ManifestError::Field { field, problem });
        let named = |id: &ObjectIdentity| ![&id.namespace, &id.name, &id.uid].iter().any(|s| s.is_empty());
        if !named(&self.job) {
            return refuse("job", "namespace, name and uid must not be empty");
        }
        if !named(&self.tap) {
            return refuse("tap", "namespace, name and uid must not be empty");
        }
        if !trawl_text::is_sha256(&self.sha256) {
            return refuse("sha256", "must be 64 lower-case hex digits");
        }
        if self.ended_at < self.started_at {
            return refuse("endedAt", "must not lie before startedAt");
        }
        if self.truncated_packets > self.packet_count {
            return refuse("truncatedPackets", "must not exceed packetCount");
        }
        if self.packet_count == 0 && (self.first_packet.is_some() || self.last_packet.is_some()) {
            return refuse("firstPacket", "must be absent when packetCount is 0");
        }
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn manifest() -> Manifest {
        let id = |name: &str| ObjectIdentity {
            namespace: "ns".into(),
            name: name.into(),
            uid: format!("{name}-uid"),
        };
        Manifest {
            schema: MANIFEST_SCHEMA.into(),
            job: id("job"),
            tap: id("tap"),
            node: "node-1".into(),
            interface: "mirror0".into(),
            mode: "zero-copy".into(),
            filter: None,
            expansion: None,
            snaplen: 0,
            bounds: Bounds {
                duration_ms: 1000,
                max_size_bytes: 1 << 20,
                pre_trigger_ms: 0,
                lead_ms: 0,
                other_flows_pre_trigger_ms: None,
            },
            requested_from: Timestamp::UNIX_EPOCH,
            covered_from: Timestamp::UNIX_EPOCH,
            started_at: Timestamp::UNIX_EPOCH,
            ended_at: Timestamp::UNIX_EPOCH,
            outcome: Outcome::Succeeded,
            stop_reason: StopReason::Duration,
            packet_count: 0,
            size_bytes: 100,
            sha256: "a".repeat(64),
            truncated: false,
            truncated_packets: 0,
            first_packet: None,
            last_packet: None,
            loss_balance: None,
            disk: None,
            clock_source: "kernel-realtime".into(),
            versions: Versions {
                runner: "0.1.0".into(),
                captured: "0.1.0".into(),
            },
            signature: None,
            stored: StoredText::default(),
            archive: None,
            context: None,
            omissions: Vec::new(),
            never_record: Vec::new(),
            unauthenticated: false,
        }
    }

    #[test]
    fn survives_a_round_trip_with_absent_counters() {
        let balance = LossBalance {
            seen: 3,
            matched: 2,
            filtered: 1,
            written: 2,
            duplicates: None,
            lost_writer: 0,
            lost_history: 0,
            lost_ring: Some(0),
            lost_nic: None,
        };
        let manifest = Manifest {
            loss_balance: Some(balance),
            ..manifest()
        };
        let bytes = manifest.to_json().unwrap();
        assert_eq!(Manifest::from_json(&bytes).unwrap(), manifest);
        let text = String::from_utf8(bytes).unwrap();
        assert!(
            text.contains("\"lostRing\": 0") && !text.contains("lostNic"),
            "{text}"
        );
    }

    #[test]
    fn refuses_contradictions_when_writing_and_reading() {
        type Change = fn(&mut Manifest);
        let table: [(Change, &str); 7] = [
            (|m| m.schema = "trawl.capture-manifest/v2".into(), "schema"),
            (|m| m.job.uid.clear(), "job"),
            (|m| m.tap.name.clear(), "tap"),
            (|m| m.sha256 = "A".repeat(64), "sha256"),
            (|m| m.started_at = Timestamp::MAX, "endedAt"),
            (|m| m.truncated_packets = 1, "truncatedPackets"),
            (|m| m.last_packet = Some(Timestamp::UNIX_EPOCH), "firstPacket"),
        ];
        for (change, field) in table {
            let mut wrong = manifest();
            change(&mut wrong);
            assert!(wrong.to_json().unwrap_err().to_string().starts_with(field));
            let bytes = serde_json::to_vec(&wrong).unwrap();
            assert!(
                Manifest::from_json(&bytes)
                    .unwrap_err()
                    .to_string()
                    .starts_with(field)
            );
        }
    }

    #[test]
    fn refuses_malformed_json_and_excess_size() {
        let text = String::from_utf8(manifest().to_json().unwrap()).unwrap();
        let huge = text.clone() + &" ".repeat(MAX_MANIFEST_BYTES as usize);
        assert!(matches!(
            Manifest::from_json(huge.as_bytes()),
            Err(ManifestError::TooLarge(_))
        ));
        for wrong in [
            text.replacen('{', "{\"node\": \"other\",", 1),
            text.replace("  \"node\": \"node-1\",\n", ""),
            text.clone() + "{}",
            text.replace("\"packetCount\": 0", "\"packetCount\": -1"),
            String::new(),
        ] {
            assert!(
                matches!(Manifest::from_json(wrong.as_bytes()), Err(ManifestError::Json(_))),
                "{wrong}"
            );
        }
    }

    #[test]
    fn belongs_to_a_job_by_uid_not_by_name() {
        assert!(manifest().belongs_to("ns", "job-uid"));
        assert!(!manifest().belongs_to("ns", "job") && !manifest().belongs_to("other", "job-uid"));
    }
}

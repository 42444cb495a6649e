//! Keys of the objects in the bucket, and the claims that reserve them.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::content;
use crate::{Entry, Record, SCHEMA, encoding};

/// Prefix of every record.
pub const RECORDS: &str = "audit/v1/records";
/// Prefix of the claims, one for every stable key.
pub const INDEX: &str = "audit/v1/index";
/// A key that never exists, with which the health of the store is checked.
pub const READINESS: &str = "audit/v1/index/readiness";
/// Value of [`Claim::schema`].
pub const CLAIM_SCHEMA: &str = "trawl.audit-claim/v1";
/// Hex digits of the hash in the key of a record.
const SHORT_HASH: usize = 32;

/// Reserves a record's key for a stable key, and is written first. It contains the entry, so that any operator can
/// write the record when the first one died. Unknown fields beside the entry are refused, because no hash covers them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Claim {
    pub schema: String,
    /// Key of the record, which may not exist yet.
    pub ledger_key: String,
    /// [`content_hash`] of the entry.
    pub content: String,
    pub entry: Entry,
}

impl Claim {
    /// A claim that is made at `now`.
    pub fn new(entry: Entry, now: Timestamp) -> Self {
        Self {
            schema: CLAIM_SCHEMA.into(),
            ledger_key: record_key(now, &entry.stable_key),
            content: content_hash(&entry),
            entry,
        }
    }

    /// Parses the claim that was read from `key`.
    pub fn parse(key: &str, bytes: &[u8]) -> Result<Self, String> {
        let claim: Self = serde_json::from_slice(bytes).map_err(|e| format!("is no claim: {e}"))?;
        let consistent = claim.schema == CLAIM_SCHEMA
            && claim_key(&claim.entry.stable_key) == key
            && content::of_claim(bytes).as_ref() == Some(&claim.content)
            && is_record_key(&claim.ledger_key, &claim.entry.stable_key);
        consistent
            .then_some(claim)
            .ok_or_else(|| "is a claim that contradicts itself".into())
    }
}

/// Parses the record that was read from `key`.
pub fn parse_record(key: &str, bytes: &[u8]) -> Result<Record, String> {
    let record = encoding::parse_record(bytes)?;
    if record.ledger_key != key || !is_record_key(key, &record.entry.stable_key) {
        return Err("is the record of another key".into());
    }
    debug_assert_eq!(record.schema, SCHEMA);
    Ok(record)
}

/// Key of the claim for a stable key.
pub fn claim_key(stable_key: &str) -> String {
    format!("{INDEX}/{}", encoding::sha256_hex(stable_key.as_bytes()))
}

/// SHA-256 in hex of everything in an entry except the time of the decision, which differs between retries.
pub fn content_hash(entry: &Entry) -> String {
    let timeless = Entry {
        recorded_at: Timestamp::UNIX_EPOCH,
        ..entry.clone()
    };
    let mut hash = Sha256::new();
    // Serializing a plain structure to JSON cannot fail.
    hash.update(serde_json::to_vec(&timeless).unwrap_or_default());
    hex::encode(hash.finalize())
}

/// Sorts before the key of every record that was claimed at `time` or later: keys sort by time.
pub fn start_after(time: Timestamp) -> String {
    format!("{RECORDS}/{}", stamp(time))
}

/// The time of the claim, from the key of a record.
pub fn time_of(key: &str) -> Option<Timestamp> {
    let name = key.strip_prefix(RECORDS)?.strip_prefix('/')?;
    let (stamp, _) = name.split_once('-')?;
    jiff::civil::DateTime::strptime("%Y%m%dT%H%M%S%.fZ", stamp)
        .ok()?
        .to_zoned(jiff::tz::TimeZone::UTC)
        .ok()
        .map(|zoned| zoned.timestamp())
}

/// The part of the hash that the keys of a claim and of its record have in common: half a SHA-256.
pub fn short_hash(key: &str) -> Option<u128> {
    let name = key.rsplit('/').next()?;
    let hash = match name.split_once('-') {
        Some((_, rest)) => rest.strip_suffix(".json")?,
        None => name.get(..SHORT_HASH)?,
    };
    u128::from_str_radix(hash, 16).ok()
}

/// Key of the record for a stable key that is claimed at `time`.
pub fn record_key(time: Timestamp, stable_key: &str) -> String {
    let hash = encoding::sha256_hex(stable_key.as_bytes());
    format!("{RECORDS}/{}-{}.json", stamp(time), &hash[..SHORT_HASH])
}

fn is_record_key(key: &str, stable_key: &str) -> bool {
    time_of(key).is_some_and(|time| record_key(time, stable_key) == key)
}

fn stamp(time: Timestamp) -> String {
    time.strftime("%Y%m%dT%H%M%S%.9fZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::entry;

    #[test]
    fn record_keys_sort_by_time() {
        let times = [
            "2026-01-01T00:00:00Z",
            "2026-01-01T00:00:00.000000001Z",
            "2026-11-30T17:00:09.5Z",
        ];
        let times = times.map(|t| t.parse::<Timestamp>().unwrap());
        let keys = times.map(|t| record_key(t, "a"));
        assert!(keys.is_sorted(), "{keys:?}");
        for (time, key) in times.iter().zip(&keys) {
            assert_eq!(time_of(key), Some(*time));
            assert!(is_record_key(key, "a") && !is_record_key(key, "b"));
            assert!(start_after(*time) < *key);
        }
        assert_eq!(time_of("audit/v1/records/x-y.json"), None);
    }

    #[test]
    fn content_hash_ignores_the_time_of_the_decision() {
        let (first, mut later) = (entry("a"), entry("a"));
        later.recorded_at += std::time::Duration::from_secs(60);
        assert_eq!(content_hash(&first), content_hash(&later));
        later.reason.push('x');
        assert_ne!(content_hash(&first), content_hash(&later));
    }

    #[test]
    fn claim_may_have_unknown_content_that_its_hash_covers() {
        let mut claim = Claim::new(entry("a"), Timestamp::now());
        let key = claim_key(&claim.entry.stable_key);
        let extend = |json: String| json.replace("\"actor\":{", "\"later\":1,\"actor\":{\"later\":2,");
        let parse = |json: String| Claim::parse(&key, json.as_bytes());
        let unhashed = extend(serde_json::to_string(&claim).unwrap());
        let timeless = Entry {
            recorded_at: Timestamp::UNIX_EPOCH,
            ..claim.entry.clone()
        };
        claim.content = encoding::sha256_hex(extend(serde_json::to_string(&timeless).unwrap()).as_bytes());
        let later = extend(serde_json::to_string(&claim).unwrap());
        assert_eq!(parse(later.clone()), Ok(claim));
        assert!(parse(unhashed).is_err());
        assert!(parse(later.replace("\"later\":2", "\"later\":3")).is_err());
        assert!(parse(later.replacen('{', "{\"later\":1,", 1)).is_err());
    }

    #[test]
    fn a_claim_that_contradicts_itself_is_rejected() {
        let claim = Claim::new(entry("a"), Timestamp::now());
        let key = claim_key(&claim.entry.stable_key);
        let parse = |claim: &Claim| Claim::parse(&key, &serde_json::to_vec(claim).unwrap());
        assert_eq!(parse(&claim).as_ref(), Ok(&claim));
        let mut others = vec![claim.clone(); 4];
        others[0].schema = "x".into();
        others[1].content = "0".repeat(64);
        others[2].ledger_key = record_key(Timestamp::now(), "b");
        others[3].entry.stable_key = "b".into();
        for other in &others {
            assert!(parse(other).is_err(), "{other:?}");
        }
        assert!(Claim::parse(&claim_key("b"), &serde_json::to_vec(&claim).unwrap()).is_err());
    }
}

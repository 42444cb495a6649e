//! Recognises the same request in the calls to two webhooks.

use sha2::{Digest, Sha256};

/// The API server writes `request.uid` before every other field of that name.
const UID_FIELD: &[u8] = br#""uid":""#;
/// The API server sends UUIDs.
const MAX_UID_BYTES: usize = 128;

/// The identity of an AdmissionReview. The bodies that validating webhooks get for one request differ only in
/// `request.uid`.
#[derive(Debug)]
pub struct Fingerprint {
    /// SHA-256 in hex of every byte except the UID.
    pub digest: String,
    pub uid: String,
}

impl Fingerprint {
    /// `None` if the body has no UID of letters, digits and `-`. The body is not parsed, because parsed JSON takes
    /// much memory and the caller is still unknown.
    pub fn of(body: &[u8]) -> Option<Self> {
        let field = body
            .windows(UID_FIELD.len())
            .position(|bytes| bytes == UID_FIELD)?;
        let (before, rest) = body.split_at(field + UID_FIELD.len());
        let length = rest
            .iter()
            .position(|&b| !b.is_ascii_alphanumeric() && b != b'-')?;
        let (uid, after) = rest.split_at(length);
        if !(1..=MAX_UID_BYTES).contains(&length) || !after.starts_with(b"\"") {
            return None;
        }
        let digest = Sha256::new().chain_update(before).chain_update(after).finalize();
        Some(Self {
            digest: hex::encode(digest),
            uid: String::from_utf8_lossy(uid).into_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn digest(uid: &str, user: &str, object_uid: &str) -> Option<String> {
        let body =
            format!(r#"{{"request":{{"uid":"{uid}","user":"{user}","object":{{"uid":"{object_uid}"}}}}}}"#);
        Fingerprint::of(body.as_bytes()).map(|request| request.digest)
    }

    #[test]
    fn covers_everything_except_the_uid_of_the_call() {
        let genuine = digest("1", "alice", "a");
        assert!(genuine.is_some());
        assert_eq!(digest("2-b", "alice", "a"), genuine);
        assert_ne!(digest("1", "ada", "a"), genuine);
        assert_ne!(digest("1", "alice", "b"), genuine);
        assert_ne!(digest(r#"1","dryRun":"x"#, "alice", "a"), genuine);
        for uid in ["", "a\\", "a b", &"a".repeat(129)] {
            assert_eq!(digest(uid, "alice", "a"), None, "{uid}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_give_a_valid_uid_or_none(rest in prop::collection::vec(any::<u8>(), 0..8)) {
            if let Some(request) = Fingerprint::of(&[UID_FIELD, b"a", &rest].concat()) {
                prop_assert_eq!(rest[request.uid.len() - 1], b'"');
            }
        }
    }
}

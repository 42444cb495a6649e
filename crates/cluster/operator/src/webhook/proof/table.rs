//! The recent proofs of all replicas, and what is to be written to their ConfigMap.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::{Fingerprint, LOCAL_DELAY};

/// How long a proof counts after this replica first saw it, so that the clocks of replicas need not agree. No call of
/// the API server lasts longer.
const LIFETIME: Duration = Duration::from_secs(15);

/// Proofs by `DIGEST.UID`. Equal requests have one digest, and a proof each.
#[derive(Default)]
pub struct ProofTable(BTreeMap<String, Proof>);

struct Proof {
    first_seen: Instant,
    is_used: bool,
    /// Whether the ConfigMap has it.
    is_shared: bool,
}

impl Proof {
    fn new(now: Instant) -> Self {
        Self {
            first_seen: now,
            is_used: false,
            is_shared: false,
        }
    }

    fn is_expired(&self, now: Instant) -> bool {
        now >= self.first_seen + LIFETIME
    }
}

impl ProofTable {
    pub fn add(&mut self, request: &Fingerprint, now: Instant) {
        let key = format!("{}.{}", request.digest, request.uid);
        self.0.entry(key).or_insert(Proof::new(now));
    }

    /// Uses up one proof of the request; false if there is none.
    pub fn take(&mut self, request: &Fingerprint, now: Instant) -> bool {
        let same = self.0.range_mut(request.digest.clone()..);
        let same = same.take_while(|(key, _)| key.starts_with(&request.digest));
        let usable = same.filter(|(_, proof)| !proof.is_used && !proof.is_expired(now));
        // An older one is more likely to belong to a call that another replica has answered.
        let newest = usable.max_by_key(|(_, proof)| proof.first_seen);
        newest.map(|(_, proof)| proof.is_used = true).is_some()
    }

    /// The `data` of a merge patch for the ConfigMap: adds the proofs that no call to this replica has used, and removes
    /// expired ones.
    pub fn changes(&mut self, now: Instant) -> BTreeMap<String, Option<&'static str>> {
        // A shared proof is remembered until the ConfigMap has lost it. It would count as new otherwise.
        self.0
            .retain(|_, proof| proof.is_shared || !proof.is_expired(now));
        let change = |proof: &Proof| match proof.is_shared {
            true => proof.is_expired(now).then_some(None),
            false => (!proof.is_used && now >= proof.first_seen + LOCAL_DELAY).then_some(Some("")),
        };
        let changes = self
            .0
            .iter()
            .filter_map(|(key, proof)| Some((key.clone(), change(proof)?)));
        changes.collect()
    }

    /// Takes over the data of the ConfigMap.
    pub fn merge(&mut self, shared: BTreeMap<String, String>, now: Instant) {
        self.0
            .retain(|key, proof| !proof.is_shared || shared.contains_key(key));
        for key in shared.into_keys() {
            self.0.entry(key).or_insert(Proof::new(now)).is_shared = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(user: &str, uid: &str) -> Fingerprint {
        Fingerprint::of(format!(r#"{{"uid":"{uid}","user":"{user}"}}"#).as_bytes()).unwrap()
    }

    #[test]
    fn each_proof_admits_one_call_with_the_same_content() {
        let (mut table, now) = (ProofTable::default(), Instant::now());
        table.add(&request("alice", "1"), now);
        table.add(&request("alice", "2"), now);
        assert!(!table.take(&request("ada", "1"), now));
        assert!(!table.take(&request("alice", "3"), now + LIFETIME));
        let taken = ["3", "4", "5"].map(|uid| table.take(&request("alice", uid), now));
        assert_eq!(taken, [true, true, false]);
    }

    #[test]
    fn shares_only_proofs_that_stay_unused() {
        let (mut table, now) = (ProofTable::default(), Instant::now());
        table.add(&request("alice", "1"), now);
        table.add(&request("ada", "2"), now);
        assert!(table.changes(now).is_empty());
        assert!(table.take(&request("alice", "3"), now));
        let key = format!("{}.2", request("ada", "2").digest);
        assert_eq!(table.changes(now + LOCAL_DELAY), [(key, Some(""))].into());
        assert!(table.changes(now + LIFETIME).is_empty());
        assert!(table.0.is_empty());
    }

    #[test]
    fn shared_proof_counts_once_and_is_removed_when_it_expires() {
        let (mut table, now) = (ProofTable::default(), Instant::now());
        let key = format!("{}.1", request("alice", "1").digest);
        let shared = BTreeMap::from([(key.clone(), String::new())]);
        table.merge(shared.clone(), now);
        assert!(table.take(&request("alice", "2"), now));
        for later in [now, now + LIFETIME] {
            table.changes(later);
            table.merge(shared.clone(), later);
            assert!(!table.take(&request("alice", "3"), later));
        }
        assert_eq!(table.changes(now + LIFETIME), [(key, None)].into());
        table.merge(BTreeMap::new(), now + LIFETIME);
        assert!(table.0.is_empty());
    }
}

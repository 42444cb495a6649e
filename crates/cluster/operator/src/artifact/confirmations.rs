//! A result that ends a capture without its artifact counts only after a second read, some time later, confirms it.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trawl_lifecycle::capture::ArtifactFact;

/// Results that wait for their confirmation, by the UID of the CaptureJob. After a restart they are read once more.
#[derive(Debug, Default)]
pub struct Confirmations(Mutex<HashMap<String, (ArtifactFact, Instant)>>);

impl Confirmations {
    /// The result until `interval` has passed since the first read; `None` when it is time for the next read.
    pub fn pending(&self, uid: &str, now: Instant, interval: Duration) -> Option<ArtifactFact> {
        let waiting = self.0.lock();
        let (found, since) = waiting.get(uid)?;
        (now.saturating_duration_since(*since) < interval).then(|| unconfirmed(found))
    }

    /// Returns `found` when it needs no confirmation or the previous read found the same, else an inconclusive result.
    pub fn confirm(&self, uid: &str, found: ArtifactFact, now: Instant) -> ArtifactFact {
        let mut waiting = self.0.lock();
        match &found {
            ArtifactFact::Inconclusive(_) => found,
            ArtifactFact::NotChecked | ArtifactFact::Verified(_) => {
                waiting.remove(uid);
                found
            }
            ArtifactFact::Absent | ArtifactFact::Incomplete(_) | ArtifactFact::Mismatch(_) => {
                if waiting.remove(uid).is_some_and(|(before, _)| before == found) {
                    return found;
                }
                let result = unconfirmed(&found);
                waiting.insert(uid.into(), (found, now));
                result
            }
        }
    }

    /// Drops the result of a capture that is not read any more.
    pub fn forget(&self, uid: &str) {
        self.0.lock().remove(uid);
    }
}

fn unconfirmed(found: &ArtifactFact) -> ArtifactFact {
    let what = match found {
        ArtifactFact::Mismatch(what) | ArtifactFact::Incomplete(what) => what,
        _ => "the store contains no artifact of this capture",
    };
    ArtifactFact::Inconclusive(format!("{what}; reading it once more to confirm"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(15);

    fn wrong(what: &str) -> ArtifactFact {
        ArtifactFact::Mismatch(what.into())
    }

    fn is_unconfirmed(fact: &ArtifactFact) -> bool {
        matches!(fact, ArtifactFact::Inconclusive(message) if message.contains("once more"))
    }

    #[test]
    fn bad_result_counts_after_a_second_read() {
        let (confirmations, begun) = (Confirmations::default(), Instant::now());
        let incomplete = ArtifactFact::Incomplete("half".into());
        for result in [wrong("sha256"), incomplete, ArtifactFact::Absent] {
            assert_eq!(confirmations.pending("a", begun, INTERVAL), None);
            let first = confirmations.confirm("a", result.clone(), begun);
            assert!(is_unconfirmed(&first), "{result:?}");
            let soon = begun + INTERVAL - Duration::from_millis(1);
            let pending = confirmations.pending("a", soon, INTERVAL);
            assert!(pending.is_some_and(|f| is_unconfirmed(&f)));
            assert_eq!(confirmations.pending("b", soon, INTERVAL), None);
            assert_eq!(confirmations.pending("a", begun + INTERVAL, INTERVAL), None);
            let second = confirmations.confirm("a", result.clone(), begun + INTERVAL);
            assert_eq!(second, result);
        }
    }

    #[test]
    fn only_the_same_result_confirms_a_bad_one() {
        let (confirmations, now) = (Confirmations::default(), Instant::now());
        let unavailable = ArtifactFact::Inconclusive("unavailable".into());
        let confirm = |found| confirmations.confirm("a", found, now);
        confirm(wrong("sha256"));
        assert!(is_unconfirmed(&confirm(wrong("sizeBytes"))), "not the same");
        assert_eq!(confirm(unavailable.clone()), unavailable);
        assert_eq!(confirm(wrong("sizeBytes")), wrong("sizeBytes"));
        confirm(wrong("sha256"));
        confirm(ArtifactFact::NotChecked);
        assert!(
            is_unconfirmed(&confirm(wrong("sha256"))),
            "a good read came between"
        );
    }
}

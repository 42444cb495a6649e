//! Claims of several objects to the same resource: the oldest holds it.

use k8s_openapi::jiff::Timestamp;

/// An object that needs the resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub name: String,
    pub uid: String,
    pub created_at: Timestamp,
}

impl Claim {
    /// Whether `other` has precedence: it is older, or as old with a smaller UID. Its phase does not matter.
    pub fn yields_to(&self, other: &Self) -> bool {
        (other.created_at, other.uid.as_str()) < (self.created_at, self.uid.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(uid: &str, second: i64) -> Claim {
        Claim {
            name: uid.into(),
            uid: uid.into(),
            created_at: Timestamp::from_second(second).unwrap(),
        }
    }

    #[test]
    fn younger_claim_yields_and_smaller_uid_wins_a_tie() {
        assert!(claim("a", 2).yields_to(&claim("b", 1)));
        assert!(!claim("b", 1).yields_to(&claim("a", 2)));
        assert!(claim("b", 1).yields_to(&claim("a", 1)));
        assert!(!claim("a", 1).yields_to(&claim("b", 1)));
        assert!(!claim("a", 1).yields_to(&claim("a", 1)), "not to itself");
    }
}

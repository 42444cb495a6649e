//! Whether a sensor runs on a cluster or on one machine. Messages and pages choose their words by it.

use crate::{Kind, Problem};

/// A namespace does not tell the platform, because a cluster can have a namespace `local` too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    Cluster,
    Machine,
}

impl Platform {
    pub fn is_cluster(self) -> bool {
        self == Self::Cluster
    }

    /// What to do about a problem. One machine has no nodes, pods, operator or search engine to check.
    pub fn remedy(self, kind: Kind) -> &'static str {
        match (self, kind) {
            (Self::Machine, Kind::TapFailed) => "start the sensor, and read its log if it stops again",
            (Self::Machine, Kind::TapNotReady) => "if this lasts, read the log of the sensor",
            (Self::Machine, Kind::SearchDelayed) => "check the disk, and the log of the sensor",
            (Self::Machine, Kind::ObservationsLost) => "remove the cause that the message names",
            _ => kind.remedy(),
        }
    }

    /// What the user loses by a problem.
    pub fn effect(self, kind: Kind) -> &'static str {
        match (self, kind) {
            (Self::Machine, Kind::TapNotReady) => "the sensor may see no traffic",
            _ => kind.effect(),
        }
    }

    /// The effect of a problem, and then its remedy.
    pub fn advice(self, problem: &Problem) -> String {
        format!("{}; {}", self.effect(problem.kind), self.remedy(problem.kind))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_on_one_machine_names_no_part_of_a_cluster() {
        // Only the sensors of a cluster name pods.
        for kind in Kind::ALL.iter().filter(|kind| **kind != Kind::PodNamesMissing) {
            let advice = Platform::Machine.advice(&Problem::new(*kind, ""));
            for word in ["node", "pod", "operator", "worker", "engine", "cluster"] {
                assert!(!advice.contains(word), "{kind}: {advice}");
            }
        }
    }
}

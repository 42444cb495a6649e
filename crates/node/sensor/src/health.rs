//! The state of the interface, from the answers of captured.

use std::fmt;

use trawl_config::pods::{SensorProblem, SensorProblemKind, SensorSource, SensorSpec};
use trawl_control::client::ClientError;
use trawl_control::{
    Attach, AttachmentStatus, ErrorCode, InterfaceSpec, NicState, NicVerdict, Source, TapIdentity,
};
use trawl_coverage::mirror;

/// State of the interface.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// The interface was not attached yet.
    #[default]
    Starting,
    /// Frames can arrive.
    Attached {
        mode: String,
        refusals: Vec<String>,
        /// Wrong settings of the NIC.
        nic: Vec<String>,
        /// Whether frames arrive in ERSPAN.
        erspan: bool,
    },
    Failed(SensorProblem),
}

impl Health {
    /// The state of an attachment.
    pub fn from_status(status: &AttachmentStatus) -> Self {
        match &status.problem {
            Some(message) if status.closed => Self::failed(SensorProblemKind::InterfaceMissing, message),
            Some(message) if !status.is_partial() => Self::failed(SensorProblemKind::Other, message),
            // Captures go on with the interfaces that work. The status of the tap names the others.
            _ => Self::Attached {
                mode: status.mode.as_str().into(),
                refusals: status.mode_refusals.clone(),
                nic: status.nic.iter().filter_map(describe_wrong).collect(),
                erspan: status.traffic.as_ref().is_some_and(mirror::is_erspan),
            },
        }
    }

    /// The state after a failed request.
    pub fn from_error(error: &ClientError) -> Self {
        let kind = match error {
            ClientError::Refused(refusal) if refusal.code == ErrorCode::InterfaceUnavailable => {
                SensorProblemKind::InterfaceMissing
            }
            ClientError::Refused(_) | ClientError::Unexpected => SensorProblemKind::Other,
            _ => SensorProblemKind::Unreachable,
        };
        Self::failed(kind, &error.to_string())
    }

    /// The state when captured has no attachment for this tap any more.
    pub fn detached() -> Self {
        Self::failed(SensorProblemKind::Other, trawl_tap::DETACHED)
    }

    fn failed(kind: SensorProblemKind, message: &str) -> Self {
        Self::Failed(SensorProblem {
            kind,
            message: trawl_api::clean(message, 400),
        })
    }

    /// Whether the pod is ready, or the problem.
    pub fn readiness(&self) -> Result<(), String> {
        match self {
            Self::Attached { .. } => Ok(()),
            Self::Starting => Err("not attached yet".into()),
            Self::Failed(problem) => Err(problem.message.clone()),
        }
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starting => f.write_str("not attached yet"),
            Self::Attached { mode, nic, .. } if nic.is_empty() => write!(f, "attached in {mode} mode"),
            Self::Attached { mode, nic, .. } => {
                write!(
                    f,
                    "attached in {mode} mode, wrong settings of the NIC: {}",
                    nic.join(", ")
                )
            }
            Self::Failed(problem) => f.write_str(&problem.message),
        }
    }
}

/// Describes a wrong setting. Settings that could not be read are left out.
fn describe_wrong(verdict: &NicVerdict) -> Option<String> {
    if verdict.state != NicState::Wrong {
        return None;
    }
    let found = verdict.found.as_deref().unwrap_or("not known");
    let wanted = verdict.wanted.as_ref().map(|w| format!(" (right: {w})"));
    let words = format!("{} {found}{}", verdict.item, wanted.unwrap_or_default());
    Some(trawl_api::clean(&words, 120))
}

/// The identity of the tap in requests to captured.
pub fn identity(spec: &SensorSpec) -> TapIdentity {
    TapIdentity {
        namespace: spec.tap.namespace.clone(),
        name: spec.tap.name.clone(),
        uid: spec.tap.uid.clone(),
    }
}

/// The interface stays attached for so long without a sensor, which covers a new pod that pulls its images.
const LINGER_MS: u64 = 300_000;

/// The request that attaches the interface.
pub fn attach_request(spec: &SensorSpec) -> Attach {
    let interface = InterfaceSpec {
        interface: spec.interface.clone(),
        promiscuous: spec.promiscuous,
    };
    let source = match spec.source {
        SensorSource::MirrorInterface => Source::MirrorInterface(interface),
        SensorSource::NodeInterface => Source::NodeInterface(interface),
    };
    Attach {
        additional_interfaces: spec.additional_interfaces.clone(),
        max_silence_ms: spec.max_silence_seconds.map(|seconds| seconds * 1000),
        linger_ms: Some(LINGER_MS),
        never_record: Some(spec.never_record.clone().unwrap_or_default()),
        ..Attach::new(identity(spec), source)
    }
}

#[cfg(test)]
mod tests {
    use trawl_control::ErrorReply;

    use super::*;

    #[test]
    fn a_missing_interface_is_not_a_missing_daemon() {
        let refused = ClientError::Refused(ErrorReply {
            code: ErrorCode::InterfaceUnavailable,
            field: Some("source.value.interface".into()),
            message: "interface mirror0 does not exist".into(),
        });
        let kind = |health| match health {
            Health::Failed(problem) => problem.kind,
            other => panic!("{other:?} is no failure"),
        };
        assert_eq!(
            kind(Health::from_error(&refused)),
            SensorProblemKind::InterfaceMissing
        );
        assert_eq!(
            kind(Health::from_error(&ClientError::Closed)),
            SensorProblemKind::Unreachable
        );
        assert_eq!(
            kind(Health::from_error(&ClientError::Unexpected)),
            SensorProblemKind::Other
        );
    }

    #[test]
    fn an_interface_that_captured_has_closed_is_missing() {
        let kind = |closed: bool| {
            let status = serde_json::from_value(serde_json::json!({
                "tap": {"namespace": "n", "name": "t", "uid": "u"},
                "source": {"type": "MirrorInterface", "value": {"interface": "mirror0", "promiscuous": true}},
                "ifindex": 3, "mode": "copy", "modeProved": true, "modeRefusals": [], "linkUp": false,
                "attachedAtNs": 1, "activeCaptures": 0, "problem": "mirror0 is gone", "closed": closed,
                "counters": {"packets": 9, "bytes": 900, "droppedRing": 1, "droppedNic": null},
            }));
            match Health::from_status(&status.unwrap()) {
                Health::Failed(problem) => problem.kind,
                other => panic!("{other:?} is no failure"),
            }
        };
        assert_eq!(kind(true), SensorProblemKind::InterfaceMissing);
        assert_eq!(kind(false), SensorProblemKind::Other);
    }

    #[test]
    fn sensor_stays_ready_while_one_of_its_interfaces_receives() {
        let is_ready = |problems: [Option<&str>; 2]| {
            let counters = trawl_control::Counters::default();
            let interfaces = problems.map(|problem| {
                serde_json::json!({"name": "a", "ifindex": 3, "mode": "copy", "linkUp": true, "counters": counters, "problem": problem})
            });
            let status = serde_json::from_value(serde_json::json!({
                "tap": {"namespace": "n", "name": "t", "uid": "u"},
                "source": {"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}},
                "ifindex": 3, "mode": "copy", "modeProved": true, "modeRefusals": [], "linkUp": false,
                "attachedAtNs": 1, "activeCaptures": 0, "problem": "down", "counters": counters, "interfaces": interfaces,
            }));
            Health::from_status(&status.unwrap()).readiness().is_ok()
        };
        assert!(is_ready([None, Some("down")]));
        assert!(!is_ready([Some("down"), Some("down")]));
    }

    #[test]
    fn only_wrong_nic_settings_are_described() {
        let verdict = |state| NicVerdict {
            item: "gro".into(),
            found: Some("on".into()),
            wanted: Some("off".into()),
            state,
            consequence: "It merges packets.".into(),
        };
        assert_eq!(
            describe_wrong(&verdict(NicState::Wrong)).as_deref(),
            Some("gro on (right: off)")
        );
        for quiet in [NicState::Good, NicState::Repaired, NicState::Unknown] {
            assert_eq!(describe_wrong(&verdict(quiet)), None);
        }
    }

    #[test]
    fn only_an_attached_sensor_is_ready() {
        assert!(
            Health::Attached {
                mode: "copy".into(),
                refusals: vec![],
                nic: vec![],
                erspan: false,
            }
            .readiness()
            .is_ok()
        );
        assert_eq!(Health::Starting.readiness().unwrap_err(), "not attached yet");
        assert!(
            Health::from_error(&ClientError::Closed)
                .readiness()
                .unwrap_err()
                .contains("closed")
        );
    }
}

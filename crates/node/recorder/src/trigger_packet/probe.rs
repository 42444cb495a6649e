//! Tests the filter of a capture on made-up packets of the event's flow.

use trawl_config::pods::{RecordingSpec, TriggerFlow};

/// Which packets of one direction a filter rejects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Rejected {
    #[default]
    None,
    Some,
    All,
}

/// What the filter rejects in the direction of the event, and in the other direction.
pub(super) fn rejected(spec: &RecordingSpec) -> [Rejected; 2] {
    let probe = || {
        let wanted = spec.trigger_packet.as_ref()?;
        let filter = super::compile(spec.filter.as_deref()?, spec.filter_tunnels, wanted)?;
        let rejected = |flow: TriggerFlow| {
            let frames = flow.frames(&wanted.details.vlans).unwrap_or_default();
            let rejected = frames
                .iter()
                .filter(|frame| !filter.matches(frame, frame.len() as u32));
            match rejected.count() {
                0 => Rejected::None,
                count if count < frames.len() => Rejected::Some,
                _ => Rejected::All,
            }
        };
        let flow = wanted.details.flow?;
        Some([flow, flow.reversed()].map(rejected))
    };
    probe().unwrap_or_default()
}

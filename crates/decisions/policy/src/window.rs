//! How long before its event a capture begins.

use std::time::Duration;

use trawl_api::limits::PRE_TRIGGER;
use trawl_api::{CaptureBounds, GoDuration};
use trawl_events::event::{Event, EventKind};

/// An analyzer stamps the first packet of a flow later than captured does.
const BEFORE_FLOW: Duration = Duration::from_millis(500);

/// The policy's `preTrigger`, lengthened to the start of the alert's flow. Without `wholeFlow`, only a late alert gets that.
///
/// It depends on no clock, so that the sensor's reservation and the worker's job have the same window.
pub(super) fn pre_trigger(event: &Event, bounds: &CaptureBounds) -> GoDuration {
    let own = bounds.effective_pre_trigger();
    let EventKind::Alert { signature, .. } = &event.kind else {
        return own;
    };
    let wants_flow = signature.late == Some(true) || bounds.whole_flow != Some(false);
    let start = signature.flow_start.filter(|_| wants_flow);
    start
        .and_then(|start| Duration::try_from(event.time.duration_since(start)).ok())
        .map(|age| (age + BEFORE_FLOW).min(PRE_TRIGGER.max))
        .filter(|needed| *needed > own.get())
        .and_then(|needed| GoDuration::parse(&format!("{}s", needed.as_millis().div_ceil(1000))).ok())
        .unwrap_or(own)
}

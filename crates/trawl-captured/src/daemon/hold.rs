//! Serves hold requests: starts a capture whose file comes later.

use std::time::Duration;

use trawl_control::validation::{validate_hold, validate_trigger};
use trawl_control::{ErrorCode, ErrorReply, Hold};
use trawl_dataplane::{HoldLimits, clock};

use crate::attachment::open;
use crate::daemon::capture::capture_spec;
use crate::daemon::registry::Registry;
use crate::filter;

/// Places a hold.
pub(crate) async fn place(registry: &Registry, hold: Hold) -> Result<(), ErrorReply> {
    validate_hold(&hold)?;
    let request = hold.capture;
    validate_trigger(&request, clock::realtime_ns())?;
    let filter = request.filter.clone().unwrap_or_default();
    let compiled = filter::compile_off_thread(filter, request.filter_tunnels).await?;
    let (attachment, _kept_open) = registry.available(&request.tap).await?;
    let spec = capture_spec(&attachment, &request, &compiled);
    let limits = HoldLimits::new(
        Duration::from_millis(hold.lifetime_ms),
        attachment.ring.history_bytes,
    );
    let placed = tokio::task::spawn_blocking(move || attachment.engine.hold(&spec, limits)).await;
    placed
        .map_err(|_| ErrorReply::new(ErrorCode::Internal, "placing the hold failed unexpectedly"))?
        .map_err(|error| open::engine_error(&error))
}

//! Serves reservation requests: starts a capture whose file comes later.

use std::time::Duration;

use trawl_control::validation::{validate_reservation, validate_trigger};
use trawl_control::{ErrorCode, ErrorReply, Reservation};
use trawl_dataplane::{ReservationLimits, clock};

use crate::attachment::open;
use crate::daemon::capture::request::CompiledRequest;
use crate::daemon::registry::Registry;

/// Places a reservation.
pub(crate) async fn place(registry: &Registry, reservation: Reservation) -> Result<(), ErrorReply> {
    validate_reservation(&reservation)?;
    let request = reservation.capture;
    validate_trigger(&request, clock::realtime_ns())?;
    reserve(
        registry,
        &CompiledRequest::new(request).await?,
        reservation.lifetime_ms,
    )
    .await
}

pub(super) async fn reserve(
    registry: &Registry,
    compiled: &CompiledRequest,
    lifetime_ms: u64,
) -> Result<(), ErrorReply> {
    let (attachment, _kept_open) = registry.available(&compiled.request.tap).await?;
    let spec = compiled.spec(&attachment, registry.pod_names);
    let limits = ReservationLimits::new(Duration::from_millis(lifetime_ms), attachment.ring.history_bytes);
    let placed = tokio::task::spawn_blocking(move || attachment.engine.reserve(&spec, limits)).await;
    placed
        .map_err(|_| ErrorReply::new(ErrorCode::Internal, "placing the reservation failed unexpectedly"))?
        .map_err(|error| open::engine_error(&error))
}

//! Serves reservation requests: starts a capture whose file comes later.

use std::time::Duration;

use trawl_control::validation::{validate_reservation, validate_trigger};
use trawl_control::{ErrorCode, ErrorReply, Reservation};
use trawl_dataplane::{ReservationLimits, clock};

use crate::attachment::open;
use crate::daemon::capture::capture_spec;
use crate::daemon::registry::Registry;
use crate::filter;

/// Places a reservation.
pub(crate) async fn place(registry: &Registry, reservation: Reservation) -> Result<(), ErrorReply> {
    validate_reservation(&reservation)?;
    let request = reservation.capture;
    validate_trigger(&request, clock::realtime_ns())?;
    let filter = request.filter.clone().unwrap_or_default();
    let compiled = filter::compile_off_thread(filter, request.filter_tunnels).await?;
    let (attachment, _kept_open) = registry.available(&request.tap).await?;
    let spec = capture_spec(&attachment, &request, &compiled);
    let limits = ReservationLimits::new(
        Duration::from_millis(reservation.lifetime_ms),
        attachment.ring.history_bytes,
    );
    let placed = tokio::task::spawn_blocking(move || attachment.engine.reserve(&spec, limits)).await;
    placed
        .map_err(|_| ErrorReply::new(ErrorCode::Internal, "placing the reservation failed unexpectedly"))?
        .map_err(|error| open::engine_error(&error))
}

//! Turns the request for a capture or a reservation into what the engine takes.

use trawl_control::validation::{JOINED_ROOM_BYTES, TOP_PRIORITY};
use trawl_control::{Capture, ErrorReply, Source};
use trawl_dataplane::{CaptureSpec, EventSpec, clock};
use trawl_filter::{Compiled, Options};

use crate::attachment::Attachment;
use crate::{APPLICATION, filter};

/// Enough for about 500 names.
const POD_NAMES_ROOM_BYTES: u64 = 32 << 10;

/// A valid request with its filters compiled.
pub(crate) struct CompiledRequest {
    pub request: Capture,
    pub filter: Compiled,
    event: Option<EventSpec>,
}

impl CompiledRequest {
    pub async fn new(mut request: Capture) -> Result<Self, ErrorReply> {
        // The sender's clock may be ahead by as much as `validate_trigger` allows; the engine takes no future trigger.
        request.trigger_ns = request.trigger_ns.map(|ns| ns.min(clock::realtime_ns()));
        let options = Options {
            tunnels: request.filter_tunnels,
            tunnel_port: request.tunnel_port,
            ..Options::default()
        };
        let filter = filter::compile_off_thread(request.filter.clone().unwrap_or_default(), options).await?;
        let event = match &request.event {
            Some(event) => Some(EventSpec {
                capture: event.capture.clone(),
                flow: filter::compile_off_thread(event.filter.clone(), options)
                    .await?
                    .filter,
                vlans: event.vlans.clone(),
                others_pre_trigger_ns: event.others_pre_trigger_ms.unwrap_or(request.pre_trigger_ms)
                    * 1_000_000,
                has_top_priority: request.priority == Some(TOP_PRIORITY),
            }),
            None => None,
        };
        Ok(Self {
            request,
            filter,
            event,
        })
    }

    /// The daemon leaves the room for pod names, because a reservation and its capture must have the same limit.
    pub fn spec(&self, attachment: &Attachment, pod_names: bool) -> CaptureSpec {
        let mut spec = self.spec_on(attachment.interfaces.to_string(), attachment.interfaces.speed());
        if pod_names && matches!(attachment.interfaces.source, Source::NodeInterface(_)) {
            spec.max_size -= POD_NAMES_ROOM_BYTES;
        }
        spec
    }

    /// The same for an interface that need not be attached.
    pub fn spec_on(&self, interface: String, speed: Option<u64>) -> CaptureSpec {
        let request = &self.request;
        CaptureSpec {
            filter: self.filter.filter.clone(),
            filter_text: request.filter.clone().unwrap_or_default(),
            duration_ns: request.duration_ms * 1_000_000,
            max_size: request.max_size_bytes - self.event.as_ref().map_or(0, |_| JOINED_ROOM_BYTES),
            snaplen: request.snaplen,
            drop_duplicates: request.drop_duplicates,
            comments: request.comments.clone(),
            interface,
            application: APPLICATION.into(),
            speed,
            trigger_ns: request.trigger_ns,
            pre_trigger_ns: request.pre_trigger_ms * 1_000_000,
            checksum: request.checksum,
            event: self.event.clone(),
            flow_starts: request.flow_starts,
        }
    }
}

//! Continues the flow history of an attachment on disk, while its client wants that.

use std::sync::Arc;

use trawl_control::FlowsOnDiskStatus;
use trawl_dataplane::clock;
use trawl_history::{Directory, DiskRing, RingOwner};

use super::Attachment;

/// Shared by all reopenings of an attachment.
#[derive(Debug, Default)]
pub(super) struct FlowsOnDisk {
    is_wanted: bool,
    /// Settings that rule it out are no problem.
    is_optional: bool,
    is_writing: bool,
    /// It is also read while it is not written.
    pub ring: Option<Arc<DiskRing>>,
}

impl Attachment {
    pub fn set_flows_on_disk(&self, is_wanted: bool, is_optional: bool) {
        let mut flows = self.flows_on_disk.lock();
        (flows.is_wanted, flows.is_optional) = (is_wanted, is_optional);
    }

    pub fn wants_flows_on_disk(&self) -> bool {
        self.flows_on_disk.lock().is_wanted
    }

    /// Starts or ends the writer. Call it once a second.
    pub fn continue_flows(&self, directory: &Directory, owner: RingOwner) {
        let mut flows = self.flows_on_disk.lock();
        if flows.is_wanted && !flows.is_writing {
            flows.ring = Some(directory.ring(owner));
        } else if flows.ring.is_none() {
            flows.ring = directory.existing_ring(&owner);
        }
        flows.is_writing = flows.is_wanted;
        let (Some(ring), is_on) = (flows.ring.clone(), flows.is_writing) else {
            return;
        };
        drop(flows);
        if let Err(error) = self.engine.ensure_flow_writer(&ring, is_on) {
            tracing::warn!(interface = %self.interfaces, %error, "cannot start the flow history on disk; retrying");
        }
    }

    /// `unusable` says why the daemon has no directory for it.
    pub fn flows_on_disk_status(
        &self,
        unusable: Option<String>,
        is_archive_off: bool,
    ) -> Option<FlowsOnDiskStatus> {
        let is_off = self
            .engine
            .history()
            .is_some_and(|history| history.flows.is_none());
        let flows = self.flows_on_disk.lock();
        let is_waived = flows.is_optional && (is_off || is_archive_off);
        let (ring, is_wanted, is_writing) = (
            flows.ring.clone(),
            flows.is_wanted && !is_waived,
            flows.is_writing,
        );
        drop(flows);
        if !is_wanted {
            // Its payload stays until it expires.
            let left = ring?.flows_status(clock::realtime_ns());
            return (left.bytes > 0).then_some(FlowsOnDiskStatus {
                from_ns: None,
                expected_reach_seconds: None,
                problem: None,
                gave_way: None,
                ..left
            });
        }
        let mut status = ring
            .filter(|_| is_writing)
            .map(|ring| ring.flows_status(clock::realtime_ns()))
            .unwrap_or_default();
        let off = "the flow history on disk: it needs the flow history in memory; raise the history's size or --flow-history";
        status.problem = is_off.then(|| off.into()).or(unusable).or(status.problem);
        Some(status)
    }
}

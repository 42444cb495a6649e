//! Checks of the capture settings that CapturePolicies and CaptureJobs share.

use std::time::Duration;

use trawl_api::limits;
use trawl_text::format_duration;

use crate::findings::Findings;
use crate::{Rules, TapReference};

/// Longest usual headers of a packet, in bytes: Ethernet, two tags, IPv6, and TCP with all its options.
const HEADERS: i32 = 128;

/// Checks that the retention is within the limits of the API and the ceiling of the installation.
pub fn retention(rules: &Rules, retention: Duration, findings: &mut Findings) {
    let ceiling = rules.retention_ceiling.min(limits::RETENTION.max);
    if !(limits::RETENTION.min..=ceiling).contains(&retention) {
        let (min, max) = (limits::RETENTION.min_text, format_duration(ceiling));
        findings.replace(
            "spec.retention",
            format!("must be from {min} to {max}, the retention ceiling of this installation"),
        );
    }
}

/// Warns when the tap does not exist. It need not yet: manifests are applied in any order.
pub fn tap(tap: TapReference, findings: &mut Findings) {
    if tap == TapReference::Missing {
        findings.warn(
            "spec.tapRef.name",
            "there is no NetworkTap of this name in the namespace; captures fail until there is one",
        );
    }
}

/// Warns of a snaplen that truncates headers.
pub fn snaplen(field: &str, snaplen: i32, findings: &mut Findings) {
    if (limits::MIN_SNAPLEN..HEADERS).contains(&snaplen) {
        findings.warn(
            field,
            &format!(
                "fewer than {HEADERS} bytes cut the headers of packets with VLAN tags, IPv6 or TCP options; use 0 for \
                 whole packets or at least {HEADERS}"
            ),
        );
    }
}

/// Warns that packets before the trigger come from the packet history only.
pub fn pre_trigger(field: &str, before: Duration, findings: &mut Findings) {
    if before > Duration::ZERO {
        findings.warn(
            field,
            "a capture reaches back only as far as the packet history of its node; if the node keeps no history, \
             the capture begins at the request. The manifest records the time that was covered",
        );
    }
}

/// Warns that an empty filter captures every packet.
pub fn empty_filter(field: &str, findings: &mut Findings) {
    findings.warn(
        field,
        "is empty: every packet on the interface is captured, until the duration or maxSize is reached",
    );
}

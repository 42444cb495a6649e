//! The flows that the kernel has cut within the reach of the history in memory. None is forgotten earlier.

use std::ops::Range;
use std::sync::Arc;

use trawl_control::OmissionCause;
use trawl_filter::{Conversation, Filter, decode};
use trawl_history::archive::Gap;

use crate::flow_tag::{FlowTag, TagMap};
use crate::gaps;
use crate::host_filter::HostFilter;
use crate::ring::flow_history::whole_second;
use crate::ring::queue::Frame;

/// Further flows, and further VLANs of a flow, are not cut.
pub(super) const MAX_FLOWS: usize = 16_384;
const MAX_HEADS: usize = 8;
/// All that a filter can test of a flow.
const HEAD_BYTES: usize = 128;

#[derive(Debug)]
struct CutFlow {
    /// From the beginning of its first cut to the end of its last.
    period: Range<u64>,
    /// The start of a frame for each direction and VLAN.
    heads: Arc<Vec<Vec<u8>>>,
}

impl CutFlow {
    fn has_head_of(&self, frame: &[u8]) -> bool {
        let side = Conversation::of(frame).side();
        let is_alike = |head: &Vec<u8>| {
            Conversation::of(head).side() == side && decode::vlans(head).eq(decode::vlans(frame))
        };
        self.heads.iter().any(is_alike)
    }
}

#[derive(Debug, Default)]
pub(crate) struct CutLog(TagMap<CutFlow>);

impl CutLog {
    /// Notes that the kernel drops the flow of a frame until the end of its second. Returns false if there is no room.
    pub fn add(&mut self, tag: FlowTag, frame: &Frame<'_>) -> bool {
        if self.0.len() >= MAX_FLOWS && !self.0.contains_key(&tag) {
            return false;
        }
        let flow = self.0.entry(tag).or_insert_with(|| CutFlow {
            period: frame.stamp_ns..frame.stamp_ns,
            heads: Arc::default(),
        });
        let head = &frame.bytes[..frame.bytes.len().min(HEAD_BYTES)];
        if !flow.has_head_of(head) {
            if flow.heads.len() == MAX_HEADS {
                return false;
            }
            Arc::make_mut(&mut flow.heads).push(head.to_vec());
        }
        flow.period.end = whole_second(frame.stamp_ns).end;
        true
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn forget_before(&mut self, ns: u64) {
        self.0.retain(|_, flow| flow.period.end >= ns);
    }

    /// When the last cut ends.
    pub fn end_ns(&self) -> u64 {
        self.0.values().map(|flow| flow.period.end).max().unwrap_or(0)
    }

    pub fn gap_of_flow(&self, tag: FlowTag) -> Option<Gap> {
        let flow = self.0.get(&tag)?;
        Some(Gap::new(OmissionCause::BulkCut, flow.period.clone()))
    }

    /// The cuts within a window. Copies no frame and applies no filter, because a receive thread calls it.
    pub fn within(&self, window: &Range<u64>) -> Cuts {
        let parts = self.0.values().filter_map(|flow| {
            Some(CutFlow {
                period: gaps::overlap(&flow.period, window)?,
                heads: Arc::clone(&flow.heads),
            })
        });
        Cuts(parts.collect())
    }
}

/// A part of a [`CutLog`], for another thread.
#[derive(Debug)]
pub(crate) struct Cuts(Vec<CutFlow>);

impl Cuts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The period from `from_ns` on in which flows were cut that a filter may match.
    pub fn gap_matching(&self, filter: &Filter, from_ns: u64) -> Option<Gap> {
        let (hosts, mut found) = (HostFilter::of_filters([filter].into_iter()), None::<Gap>);
        let is_wanted =
            |head: &Vec<u8>| hosts.may_match(head) && filter.may_match_flow_of(head, head.len() as u32);
        for flow in &self.0 {
            let Some(period) = gaps::overlap(&flow.period, &(from_ns..u64::MAX)) else {
                continue;
            };
            let is_known = |gap: &Gap| gap.period.start <= period.start && period.end <= gap.period.end;
            if !found.as_ref().is_some_and(is_known) && flow.heads.iter().any(is_wanted) {
                let gap = Gap::new(OmissionCause::BulkCut, period);
                gaps::widen(found.get_or_insert_with(|| gap.clone()), &gap);
            }
        }
        found
    }
}

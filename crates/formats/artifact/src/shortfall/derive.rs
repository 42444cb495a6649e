//! Finds the shortfalls in a manifest.

use std::ops::Range;

use jiff::Timestamp;
use trawl_text::clean;

use super::cause::of_omission;
use super::{Cause, Scope, Shape, Shortfall, Shortfalls};
use crate::archive::{ArchivePart, Authentication, Unfollowed};
use crate::context::ContextPart;
use crate::manifest::{DiskPart, Manifest};
use crate::outcome::Outcome;

/// Longest text of a manifest that a sentence repeats, in bytes.
const MAX_DETAIL: usize = 120;

impl Manifest {
    /// Everything that the file lacks or may lack of what was requested, including what is no fault.
    pub fn shortfalls(&self) -> Shortfalls {
        let mut found = Shortfalls::default();
        found.add_ends(self);
        found.add_losses(self);
        for omission in &self.omissions {
            let added = found.add(Cause::Omitted(omission.cause), of_omission(omission.cause).2);
            added.during(omission.from..omission.until).packets = omission.packets;
            added.naming(omission.interface.as_deref().unwrap_or("an interface"));
        }
        if let Some(disk) = &self.disk {
            found.add_disk(disk, self.covered_from);
        }
        if let Some(archive) = self.archive {
            found.add_archive(archive);
        }
        if let Some(context) = &self.context {
            found.add_context(context);
        }
        if self.unauthenticated {
            found
                .add(Cause::Unauthenticated, Scope::AllFlows)
                .naming("the capture's past");
        }
        for excluded in &self.never_record {
            found
                .add(Cause::NeverRecorded, Scope::AllFlows)
                .during(excluded.from..excluded.until);
        }
        if self.truncated_packets > 0 {
            found.add(Cause::Snaplen, Scope::AllFlows).packets = Some(self.truncated_packets);
        }
        found
    }

    /// Whether no store has recorded any moment of the window. The empty file then says nothing about the traffic.
    pub fn is_window_unrecorded(&self) -> bool {
        let unrecorded = self.shortfalls().filter(|found| {
            found.scope == Scope::AllFlows && matches!(found.shape(), Shape::Start | Shape::Unrecorded)
        });
        let mut periods = Vec::from_iter(unrecorded.0.into_iter().filter_map(|found| found.period));
        periods.sort_by_key(|period| period.start);
        let first_recorded = periods.iter().fold(self.requested_from, |time, period| {
            if period.contains(&time) { period.end } else { time }
        });
        self.packet_count == 0 && first_recorded >= self.requested_until()
    }

    /// What the file lacks of the event's flow. `start` is when the analyzer first saw that flow, if the event says so.
    pub fn shortfalls_of_flow(&self, start: Option<Timestamp>) -> Shortfalls {
        // The archive looks further back than the analyzer, and its whole window is the flow's.
        let from = start.filter(|_| self.archive.is_none());
        let mut found = self
            .shortfalls()
            .of_flow_during(from.unwrap_or(Timestamp::MIN)..=Timestamp::MAX);
        if let Some(start) = start.filter(|start| *start < self.covered_from) {
            let starts = found.0.extract_if(.., |found| found.shape() == Shape::Start);
            let limit = match starts.count() {
                0 => "the window does not reach that far",
                _ => "the history reached no further",
            };
            let added = found.add(Cause::FlowBeganEarlier, Scope::EventFlow);
            added.during(start..self.covered_from).naming(limit);
        }
        found
    }
}

impl ContextPart {
    /// The sentences of the shortfalls of this context.
    pub fn shortfalls(&self) -> Vec<String> {
        let mut found = Shortfalls::default();
        found.add_context(self);
        found.sentences()
    }
}

impl Shortfall {
    fn during(&mut self, period: Range<Timestamp>) -> &mut Self {
        self.period = Some(period);
        self
    }

    fn naming(&mut self, detail: impl ToString) {
        self.detail = clean(&detail.to_string(), MAX_DETAIL);
    }
}

impl Shortfalls {
    fn add(&mut self, cause: Cause, scope: Scope) -> &mut Shortfall {
        let index = self.0.len();
        self.0.push(Shortfall {
            cause,
            scope,
            period: None,
            packets: None,
            detail: String::new(),
        });
        &mut self.0[index]
    }

    fn add_ends(&mut self, manifest: &Manifest) {
        let (from, until) = (manifest.requested_from, manifest.requested_until());
        if manifest.covered_from > from {
            let part = match manifest.covers_nothing() && manifest.packet_count == 0 {
                true => "any of the",
                false => "the first",
            };
            self.add(Cause::BeganLate, Scope::AllFlows)
                .during(from..manifest.covered_from.min(until))
                .naming(part);
        }
        let full = manifest.full_at().map(|at| match at < manifest.started_at {
            true => Cause::FullBeforeStart,
            false => Cause::Full,
        });
        let failed = (manifest.outcome == Outcome::Failed).then_some(Cause::Failed);
        let salvaged = manifest.truncated.then_some(Cause::Salvaged);
        for cause in [full, salvaged, failed].into_iter().flatten() {
            self.add(cause, Scope::AllFlows)
                .during(manifest.covered_until()..until);
        }
    }

    fn add_losses(&mut self, manifest: &Manifest) {
        match manifest.lost() {
            Some(0) => {}
            Some(lost) => self.add(Cause::Lost, Scope::AllFlows).packets = Some(lost),
            None => _ = self.add(Cause::LossesUnknown, Scope::AllFlows),
        }
    }

    fn add_disk(&mut self, disk: &DiskPart, from: Timestamp) {
        for gap in &disk.gaps {
            self.add(Cause::DiskGap, Scope::AllFlows)
                .during(gap.from..gap.until);
        }
        if let Some(cut) = disk.cut_off.filter(|cut| cut.packets > 0) {
            let added = self.add(Cause::CutOff, Scope::LargeFlows(cut.flow_bytes));
            added.packets = Some(cut.packets);
            added.during(from..disk.until).naming(cut.flow_bytes);
        }
        if disk.encrypted > Some(0) {
            let added = self.add(Cause::EncryptedBulk, Scope::EncryptedFlows);
            added.during(from..disk.until).packets = disk.encrypted;
        }
    }

    fn add_archive(&mut self, archive: ArchivePart) {
        if archive.cut_bytes > 0 {
            self.add(Cause::BytesCut, Scope::EventFlow)
                .naming(archive.cut_bytes);
        }
        let open = match (archive.flow_ended, archive.unfollowed) {
            (true, _) | (false, Some(Unfollowed::Idle)) => None,
            (false, Some(Unfollowed::Unclosed)) => Some(Cause::FlowNotFollowed),
            (false, None) => Some(Cause::FlowNotEnded),
        };
        if let Some(cause) = open {
            self.add(cause, Scope::EventFlow)
                .naming(archive.until.strftime("%T"));
        }
        if archive.authentication == Some(Authentication::NotAuthenticated) {
            self.add(Cause::Unauthenticated, Scope::EventFlow)
                .naming("the flow");
        }
    }

    fn add_context(&mut self, context: &ContextPart) {
        for gap in &context.gaps {
            let added = self.add(Cause::ContextGap(gap.cause), Scope::Context);
            added.during(gap.from..gap.until).naming(gap.host);
        }
        if context.until < context.requested_until {
            self.add(Cause::ContextNotEnded, Scope::Context)
                .naming(context.requested_until.strftime("%T"));
        }
    }
}

//! Makes room in a full archive. A flow that several rules claim moves to another of them before its segment is deleted.

use std::collections::{BTreeMap, HashMap};
use std::io;

use trawl_control::{ArchiveLossCause, ArchiveRule};

use super::Writer;
use super::space::{SEAL_BYTES, Space};
use crate::archive::claims::{Heirs, POOL};
use crate::archive::group::Group;
use crate::archive::losses::EventRange;
use crate::archive::segment::{Block, FlowSegment, may_claim_earlier};
use crate::archive::{Claim, FlowPart};
use crate::block::Contents;

/// The most bytes of a segment that wait in memory for its move.
const MOVED_BYTES: usize = 4 << 20;

/// Parts with the seconds at which they expire, by their new rule.
type Moving = BTreeMap<ArchiveRule, Vec<(u64, FlowPart)>>;
/// The rules that lose packets, each with its number of events.
type Lost = BTreeMap<ArchiveRule, u64>;

impl Writer {
    /// Evicts segments until a block of this size fits.
    pub(super) fn make_room(&mut self, group: Group, bytes: u64, space: &Space) -> io::Result<()> {
        let full = |why: &str| io::Error::new(io::ErrorKind::StorageFull, format!("no space left {why}"));
        let limit_bytes = space.plan.archive_limit_bytes;
        let others_bytes = limit_bytes
            .checked_sub(bytes + SEAL_BYTES)
            .ok_or_else(|| full("beyond --archive-keep-free"))?;
        let first_new = self.next_sequence;
        loop {
            // Another program may have taken room that the archive counts on.
            let available = self.available_bytes();
            self.eviction_frees_nothing &= available == 0;
            let state = self.archive.state.lock();
            let is_full = state.bytes() > others_bytes;
            if !is_full && (available >= bytes + SEAL_BYTES || self.eviction_frees_nothing) {
                return Ok(());
            }
            let (mut usage, evicted) = (state.usage(), state.saved.losses.evicted_until_ns());
            usage.add(group.tap_rule(), bytes);
            let is_cut = |group: Group| group.rule == POOL || evicted.contains_key(&group.day());
            let victim = usage.victim(group.tap_rule(), space.size_bytes, limit_bytes, is_cut);
            // The other program may also take what is evicted, so that costs only noise, and little of equal worth.
            let is_noise = |group: Group| usage.is_noise(group.tap_rule(), space.size_bytes);
            let allowed_bytes = space.max_daily_ceded_bytes() * if is_noise(group) { 1 } else { 2 };
            let may_evict = |victim: Group| {
                is_noise(victim)
                    && (victim.rule.severity > group.rule.severity || self.ceded_bytes < allowed_bytes)
            };
            if !is_full && !victim.is_some_and(may_evict) {
                return Ok(());
            }
            let oldest = state
                .segments
                .values()
                .find(|segment| Some(segment.group) == victim)
                .cloned();
            let oldest = oldest.ok_or_else(|| full("beside the flows of quieter or more severe rules"))?;
            drop(state);
            // What has just moved does not move back.
            let may_move = oldest.file.sequence() < first_new;
            let heirs = may_move.then(|| Heirs::new(oldest.group, usage, limit_bytes, evicted));
            self.evict(&oldest, heirs, space)?;
            if !is_full && oldest.group.rule.severity <= group.rule.severity {
                self.ceded_bytes += oldest.disk_bytes();
            }
            self.eviction_frees_nothing = self.available_bytes() == 0;
        }
    }

    fn evict(&mut self, segment: &FlowSegment, heirs: Option<Heirs>, space: &Space) -> io::Result<()> {
        // On a full disk, the parts wait in memory for the room of their segment.
        let has_room = self.available_bytes() >= segment.file.bytes + SEAL_BYTES;
        let (mut moving, lost) = self.move_claimed(segment, heirs, has_room, space)?;
        if has_room {
            self.write_moved(segment.group, std::mem::take(&mut moving), space)?;
        }
        self.note_losses(segment, lost);
        // Saved first, so that no crash hides the loss. On a full disk the end of the step tries again.
        let _ = self.save();
        self.delete(segment)?;
        let heirs = Lost::from_iter(moving.keys().map(|rule| (*rule, 0)));
        self.write_moved(segment.group, moving, space)
            .inspect_err(|_| self.note_losses(segment, heirs))
    }

    fn note_losses(&self, segment: &FlowSegment, lost: Lost) {
        let mut state = self.archive.state.lock();
        for (rule, count) in lost {
            let (group, period) = (segment.group.with_rule(rule), segment.file.period());
            let until_ns = state.evicted_until_ns.entry(group.tap_rule()).or_default();
            *until_ns = period.end.max(*until_ns);
            let events = EventRange { period, count };
            state.saved.losses.add(group, ArchiveLossCause::Evicted, events);
        }
    }

    /// Finds the heir of each claimed part. With `may_write`, returns only the last few of those parts.
    fn move_claimed(
        &mut self,
        segment: &FlowSegment,
        mut heirs: Option<Heirs>,
        may_write: bool,
        space: &Space,
    ) -> io::Result<(Moving, Lost)> {
        let owner = segment.group.rule;
        let late = self.late_claims(segment);
        let may_be_claimed =
            |contents: &Contents| contents.cut_off > 0 || late.keys().any(|key| contents.keys.contains(*key));
        let (mut lost, mut own_events, mut moved_blocks) = (Lost::new(), segment.events(), 0);
        let (mut moving, mut moving_bytes) = (Moving::new(), 0);
        for (header, entries) in segment.blocks(may_be_claimed) {
            let mut is_all_moved = true;
            for (expires_at, mut part) in entries {
                part.has_unauthenticated_source = !segment.authenticates(&header);
                part.add_claims(
                    late.get(&part.flow.index_key())
                        .into_iter()
                        .flatten()
                        .map(|claim| claim.rule),
                );
                part.claims.retain(|claim| claim.rule != owner);
                if let Some(heir) = heirs.as_mut().and_then(|heirs| heirs.choose(&part)) {
                    own_events = own_events.saturating_sub(part.events.len() as u64);
                    moving_bytes += part.bytes();
                    moving.entry(heir).or_default().push((expires_at, part));
                    continue;
                }
                is_all_moved = false;
                for Claim { rule, events } in part.claims {
                    own_events = own_events.saturating_sub(events.into());
                    *lost.entry(rule).or_default() += u64::from(events);
                }
            }
            moved_blocks += u64::from(is_all_moved);
            if may_write && moving_bytes >= MOVED_BYTES {
                self.write_moved(segment.group, std::mem::take(&mut moving), space)?;
                moving_bytes = 0;
            }
        }
        let has_lost = moved_blocks < segment.file.summary.blocks || !segment.is_readable;
        lost.extend((has_lost && owner != POOL).then_some((owner, own_events)));
        Ok((moving, lost))
    }

    /// The claims that later parts lay to flows of the segment's time, by the index key of each flow.
    fn late_claims(&self, segment: &FlowSegment) -> HashMap<u64, Vec<Claim>> {
        let (period, mut claims) = (segment.file.period(), HashMap::<_, Vec<_>>::new());
        let may_claim = |contents: &Contents| may_claim_earlier(contents, &period);
        let is_own =
            |part: &FlowPart| segment.may_have(|contents| contents.keys.contains(part.flow.index_key()));
        for other in self.segments_where(|other| {
            segment.group.is_followed_closely_by(other.group) && other.may_have(may_claim)
        }) {
            let entries = other.blocks(may_claim).flat_map(|(_, entries)| entries);
            for (_, part) in entries.filter(|(_, part)| part.claimed_from_ns.is_some() && is_own(part)) {
                claims
                    .entry(part.flow.index_key())
                    .or_default()
                    .extend(part.claims);
            }
        }
        claims
    }

    fn write_moved(&mut self, from: Group, moving: Moving, space: &Space) -> io::Result<()> {
        for (rule, entries) in moving {
            let entries = entries.iter().map(|(expires_at, part)| (*expires_at, part));
            let (mut entries, mut last_file) = (entries.peekable(), None);
            while let Some(block) = Block::fill(&mut entries, from.tap, &mut self.buffer)? {
                last_file = Some(self.append(from.with_rule(rule), block, space)?);
            }
            last_file.map_or(Ok(()), |file| file.file.sync_data())?;
        }
        Ok(())
    }
}

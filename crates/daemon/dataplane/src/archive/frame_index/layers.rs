//! Indexes a frame under the flows that its innermost headers do not show: its tunnels, and the flow of its datagram.

use std::collections::VecDeque;

use trawl_filter::decode::Packets;
use trawl_filter::flow_table::flow_hash;
use trawl_filter::{Datagram, Flow};

use super::{FlowTag, FrameIndex};
use crate::ring::history::QueueHistory;

/// The fragments of a datagram follow each other closely, so few are remembered.
const MAX_FRAGMENTS: usize = 128;

impl FrameIndex {
    /// Indexes a frame under the flow of each tunnel around it.
    /// An analyzer names a tunnel's flow when a rule matches the outer headers, or when it does not decode that tunnel.
    #[inline(never)]
    pub fn add_tunnels(&mut self, number: u64, frame: &[u8]) {
        let mut last = None;
        for flow in Packets::of(frame).filter_map(|packet| Flow::of_packet(&packet)) {
            if let Some(tunnel) = last.replace(flow) {
                self.add_outer(number, FlowTag::of(flow_hash(&tunnel)));
            }
        }
    }

    pub fn outer_tags(&self, number: u64) -> impl Iterator<Item = FlowTag> {
        self.locate(number).into_iter().flat_map(|(page, place)| {
            let page = &self.pages[page];
            let later = page.outer[page.outer_from(place)..].iter();
            later.map_while(move |entry| (usize::from(*entry as u16) == place).then_some(FlowTag::of(*entry)))
        })
    }

    fn add_outer(&mut self, number: u64, tag: FlowTag) {
        if let Some((page, place)) = self.locate(number) {
            let (page, entry) = (&mut self.pages[page], tag.bits() | place as u64);
            // Nearly always the frame is the newest.
            let first = page
                .outer
                .iter()
                .rposition(|other| usize::from(*other as u16) < place)
                .map_or(0, |last| last + 1);
            if !page.outer[first..].contains(&entry) {
                page.outer.insert(first, entry);
                page.tags.insert(tag.bits());
            }
        }
    }

    /// Gives a fragment the flows that only the first fragment of its datagram shows. Returns the hash of the innermost.
    #[cold]
    pub fn add_fragment(&mut self, history: &mut QueueHistory, number: u64) -> Option<u64> {
        let mut layers = Vec::new();
        self.read(history, number, |frame| {
            layers.extend(Packets::of(frame.bytes).filter_map(|packet| {
                let fragment = packet.fragment_part().map(|part| (part.datagram, part.offset));
                Some((flow_hash(&Flow::of_packet(&packet)?), fragment))
            }));
        });
        // From the inside out.
        let mut hashes = Vec::new();
        for (hash, fragment) in layers.into_iter().rev() {
            hashes.push(hash);
            match fragment {
                Some((datagram, 0)) => self.add_first_fragment(datagram, &hashes),
                Some((datagram, _)) => {
                    match self.first_fragments.iter().rfind(|(known, _)| *known == datagram) {
                        Some((_, of_first)) => hashes.clone_from(of_first),
                        None => remember(&mut self.early_fragments, datagram, number),
                    }
                }
                None => {}
            }
        }
        self.set_flows(number, &hashes);
        hashes.first().copied()
    }

    fn add_first_fragment(&mut self, datagram: Datagram, hashes: &[u64]) {
        remember(&mut self.first_fragments, datagram, hashes.to_vec());
        while let Some(place) = self
            .early_fragments
            .iter()
            .position(|(known, _)| *known == datagram)
            && let Some((_, early)) = self.early_fragments.remove(place)
        {
            let before = self.tags(early);
            self.set_flows(early, hashes);
            let gained = self.tags(early).into_iter().filter(|tag| !before.contains(tag));
            self.retagged.extend(gained.map(|tag| (early, tag)));
        }
    }

    fn tags(&self, number: u64) -> Vec<FlowTag> {
        let mut tags = Vec::new();
        self.visit(number..number + 1, None, |_, tag, _| tags.push(tag));
        tags
    }

    fn set_flows(&mut self, number: u64, hashes: &[u64]) {
        if let Some(((page, place), (innermost, outer))) = self.locate(number).zip(hashes.split_first()) {
            let page = &mut self.pages[page];
            page.tags.insert(*innermost);
            page.entries[place] = FlowTag::of(*innermost).bits() | page.entries[place] & 0xffff;
            outer
                .iter()
                .for_each(|hash| self.add_outer(number, FlowTag::of(*hash)));
        }
    }
}

fn remember<T>(list: &mut VecDeque<(Datagram, T)>, datagram: Datagram, value: T) {
    if list.len() == MAX_FRAGMENTS {
        list.pop_front();
    }
    list.push_back((datagram, value));
}

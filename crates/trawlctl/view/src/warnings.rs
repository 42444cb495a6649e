//! What the reader of a file should know, although the file is not damaged.

use trawl_filter::decode::Problem;
use trawl_text::counted;

use crate::table::packets_have;
use crate::{Caveats, View};

impl View {
    /// What the file lacks by its verdict and its manifest, and the [`Self::file_warnings`].
    pub fn caveats(&self) -> Caveats {
        let manifest = self.manifest().filter(|_| self.problems.is_empty());
        let mut caveats = Caveats::of(self.verdict().as_ref(), manifest);
        caveats.warnings.extend(self.file_warnings());
        caveats
    }

    /// The warnings among the [`Self::caveats`].
    pub fn warnings(&self) -> Vec<String> {
        self.caveats().warnings
    }

    /// Where the frames of an archived flow contradict its manifest, or do not prove it.
    pub fn claim_warnings(&self) -> Vec<String> {
        self.unproved.iter().map(ToString::to_string).collect()
    }

    /// The warnings that follow from the frames of the file.
    pub fn file_warnings(&self) -> Vec<String> {
        let mut warnings = self.claim_warnings();
        let untranslated = &self.tally.untranslated;
        if untranslated.total() > 0 {
            warnings.push(format!(
                "{} no flow, because the link type, or what it carries, is not decoded: {untranslated}",
                packets_have(untranslated.total())
            ));
        }
        warnings.extend(self.tally.unknown_ether_types.warning(self.tally.count.packets));
        warnings.extend(self.mirror_warnings());
        let sliced = self.tally.slicing.fault().map_or(0, |fault| fault.frames);
        for (problem, packets) in &self.tally.undecoded {
            let packets = packets - if *problem == Problem::Malformed { sliced } else { 0 };
            if packets > 0 {
                warnings.push(format!(
                    "{} {problem}, so the flow may be wrong or missing",
                    packets_have(packets)
                ));
            }
        }
        for (port, packets) in &self.tally.unknown_tunnels {
            let (verb, packets) = (
                if *packets == 1 { "seems" } else { "seem" },
                counted(*packets, "packet"),
            );
            warnings.push(format!("{packets} {verb} to be in a tunnel on UDP port {port}; pass --tunnel-port {port} to see the flows inside"));
        }
        warnings
    }
}

//! Finds the faults of a mirror in the packets of a file: a missing direction, doubled frames and cut frames.

mod directions;
mod duplicates;
mod slicing;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};

pub use directions::Directions;
pub use duplicates::Duplicates;
pub use slicing::Slicing;

use crate::View;

impl View {
    /// `None` also when the filter of the capture may have removed the other direction.
    fn one_way(&self) -> Option<directions::OneWay> {
        let filter = self.manifest().and_then(|manifest| {
            let normalized = manifest.expansion.as_ref().map(|expansion| &expansion.normalized);
            normalized.or(manifest.filter.as_ref())
        });
        let mut interfaces = self.measured.salvageable.interfaces.iter();
        let filter = filter.or_else(|| interfaces.find_map(|interface| interface.filter.as_ref()));
        self.tally
            .directions
            .fault()
            .filter(|_| filter.is_none_or(|text| directions::is_symmetric(text)))
    }

    pub(crate) fn mirror_warnings(&self) -> impl Iterator<Item = String> {
        let one_way = self.one_way().map(|fault| {
            let condition = if self.manifest().is_none() {
                "unless a capture filter removed it, "
            } else {
                ""
            };
            format!("{fault}; {condition}check that the mirror copies both directions")
        });
        let doubled = self.tally.duplicates.fault(self.tally.count.packets);
        [
            one_way,
            doubled.map(|fault| fault.to_string()),
            self.tally.slicing.fault().map(|fault| fault.to_string()),
        ]
        .into_iter()
        .flatten()
    }

    pub(crate) fn mirror_json(&self) -> Value {
        json!({
            "oneWayConnections": self.one_way().map_or(0, |fault| fault.connections),
            "duplicateFrames": self.tally.duplicates.fault(self.tally.count.packets).map_or(0, |fault| fault.copies),
            "slicedFrames": self.tally.slicing.fault().map_or(0, |fault| fault.frames),
        })
    }
}

//! What the reader of a file should know, although the file is not damaged.

use crate::View;

impl View {
    /// One sentence for each, without control characters.
    pub fn warnings(&self) -> Vec<String> {
        let verdict = self.verdict().and_then(|verdict| verdict.warning());
        verdict.into_iter().chain(self.file_warnings()).collect()
    }

    /// The warnings without that of [`Self::verdict`].
    pub fn file_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let untranslated = &self.tally.untranslated;
        if untranslated.total() > 0 {
            warnings.push(format!(
                "{} packets are counted but belong to no flow, because their link type, or what it carries, is not decoded: {untranslated}",
                untranslated.total()
            ));
        }
        for (problem, packets) in &self.tally.undecoded {
            warnings.push(format!(
                "{packets} packets have {problem}, so their flow may be wrong or missing"
            ));
        }
        warnings
    }
}

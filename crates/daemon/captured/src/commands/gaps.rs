//! Formats the gaps of a history on disk.

use trawl_control::Period;

use crate::quantity::format_period;

/// One line for each time of which the history knows nothing.
pub(crate) fn gap_lines(gaps: &[Period]) -> String {
    let line = |gap: &Period| {
        format!(
            "GAP: not recorded from {}\n",
            format_period(gap.from_ns, gap.until_ns)
        )
    };
    gaps.iter().map(line).collect()
}

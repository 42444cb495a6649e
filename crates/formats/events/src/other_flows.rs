//! Whether an alert depends on more flows than the one that it names.

use crate::details::Signature;
use crate::references::options;

/// Protocols whose request and transfer are two flows.
const SPLIT_PROTOCOLS: [&str; 2] = ["ftp-data", "tftp"];

impl Signature {
    /// Whether its protocol spans flows, or its rule counts or remembers across them. `None` when the alert lacks the
    /// text that would tell. No alert shows a threshold from `threshold.config`.
    pub fn needs_other_flows(&self) -> Option<bool> {
        let protocol = self.application_protocol.as_ref();
        if protocol.is_some_and(|name| SPLIT_PROTOCOLS.contains(&name.as_str()))
            || options(self.rule.as_ref()?.as_str()).any(spans_flows)
        {
            return Some(true);
        }
        (self.rule_truncated != Some(true)).then_some(false)
    }
}

fn spans_flows(option: &str) -> bool {
    let (keyword, arguments) = option.split_once(':').unwrap_or_default();
    let is = |name| keyword.trim().eq_ignore_ascii_case(name);
    let words = || {
        arguments
            .split([',', ' ', '\t', '"'])
            .filter(|word| !word.is_empty())
    };
    let value = |name| words().skip_while(|word| !word.eq_ignore_ascii_case(name)).nth(1);
    let has = |name, wanted| value(name).is_some_and(|word| word.eq_ignore_ascii_case(wanted));
    let tests_state = || words().next() == Some("isset");
    if is("threshold") {
        // A limit only suppresses later alerts.
        !has("track", "by_flow") && !has("type", "limit") && !has("count", "1")
    } else if is("detection_filter") {
        // It fires only above its count.
        !has("track", "by_flow")
    } else if is("xbits") || is("hostbits") {
        tests_state() && !has("track", "tx")
    } else {
        // Other rules fill a set that is not loaded from a file.
        is("dataset") && tests_state() && value("load").is_none()
    }
}

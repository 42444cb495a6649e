//! Any bytes as the indicators of a hunt, and as its rules.
#![no_main]

use libfuzzer_sys::fuzz_target;
use trawl_analyzer::replay::rules::{self, Selection};
use trawl_client::hunt::list::List;

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    if let Ok(list) = List::parse(&text) {
        // A gateway must read each indicator as the same one.
        for indicator in &list.indicators {
            assert_eq!(indicator.to_string().parse().as_ref(), Ok(indicator));
        }
    }
    // Suricata gets each chosen rule as one line, and none that would be refused.
    let chosen = Selection::new(rules::parse(&text), &[]);
    let again = Selection::new(rules::parse(&chosen.text()), &[]);
    assert_eq!(chosen.text().lines().count() as u64, chosen.counts().0);
    assert_eq!(again.counts(), chosen.counts());
});

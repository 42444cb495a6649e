//! The first pages of the manual stay short.

use crate::read;

const WORDS_PER_MINUTE: usize = 200;

#[test]
fn first_investigated_alert_is_twenty_minutes_of_reading_away() {
    for install in ["appliance", "one-machine", "install"] {
        let path = [
            "README.md",
            &format!("docs/install/{install}.md"),
            "docs/investigate/investigate.md",
        ];
        let total: usize = path
            .iter()
            .map(|page| read(page).split_whitespace().count())
            .sum();
        assert!(
            total <= 20 * WORDS_PER_MINUTE,
            "{path:?} have {total} words; move rare cases to docs/reference"
        );
    }
}

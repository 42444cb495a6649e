//! The page between the button "Hand over" and the download of the archive.

use maud::{Markup, html};
use trawl_view::Caveats;

use crate::html::{Level, capitalized, notice};

/// Shows the sender what the recipient will read in the README. `action` is the address that saves the archive.
pub fn content(caveats: &Caveats, action: &str, record_link: &str) -> Markup {
    html! {
        @for warning in &caveats.warnings { (notice(Level::Warn, "Warning.", html! { (capitalized(warning)) "." })) }
        @for note in &caveats.notes { (notice(Level::Info, "Note.", html! { (capitalized(note)) "." })) }
        form.actions method="post" action=(action) {
            button.primary { "Save the archive" }
            span.muted { "Send the public key separately" }
        }
        p { a href=(record_link) { "Back to the record" } }
    }
}

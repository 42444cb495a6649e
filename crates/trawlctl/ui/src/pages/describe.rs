//! The page of a tap or a mirror: what `describe` prints.

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};

use crate::html::{self, Level};
use crate::watch::Snapshot;
use trawl_client::Platform;
use trawl_client::resource::Printable;

pub fn content<T, K: Printable>(
    all: &Snapshot<T>,
    object: impl Fn(&T) -> &K,
    name: &str,
    platform: Platform,
    now: Timestamp,
) -> Markup {
    let listing = match all {
        Ok(listing) => listing,
        Err(why) => return html::placeholder(&format!("this {}", K::SINGULAR), why),
    };
    let mut objects = listing.items.iter().map(|item| object(item));
    match objects.find(|object| object.name_any() == name) {
        Some(found) => html::section(
            "Spec and status",
            html::description(&found.describe(platform, now)),
        ),
        None => not_found::<K>(),
    }
}

pub fn not_found<K: Printable>() -> Markup {
    let title = format!("There is no {} of this name.", K::SINGULAR);
    html::notice(Level::Unknown, &title, html! { "It may have been deleted." })
}

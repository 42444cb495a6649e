//! Which `neverRecord` filter each attachment has.
//!
//! A command such as `attach` or `feed` names none, but may get a history on disk. So it follows a tap on its interface.

use trawl_control::{Attach, ErrorCode, ErrorReply, TapIdentity};
use trawl_dataplane::clock;
use trawl_filter::Exclusion;

use super::Registry;
use crate::attachment::interfaces::Interfaces;

fn text(exclusion: Option<&Exclusion>) -> &str {
    exclusion.map_or("", Exclusion::text)
}

impl Registry {
    /// The filter for a request whose own one is `wanted`.
    ///
    /// # Errors
    /// It would lift a filter on which a connected client relies.
    pub(super) fn exclusion_for(
        &self,
        request: &Attach,
        interfaces: &Interfaces,
        wanted: Option<Exclusion>,
    ) -> Result<Option<Exclusion>, ErrorReply> {
        let entries = self.entries.lock();
        let own = entries.get(&request.tap).filter(|entry| entry.has_own_exclusion);
        let current = own.and_then(|entry| entry.attachment.engine.exclusion());
        match (own, &request.never_record) {
            (Some(_), None) => Ok(current),
            (None, None) => {
                let mut sharing = entries
                    .values()
                    .filter(|entry| entry.attachment.interfaces.overlaps(interfaces));
                Ok(sharing.find_map(|entry| entry.attachment.engine.exclusion()))
            }
            (Some(own), Some(_))
                if own.clients > 0
                    && current.is_some()
                    && text(current.as_ref()) != text(wanted.as_ref()) =>
            {
                Err(ErrorReply::for_field(
                    ErrorCode::InterfaceConflict,
                    "neverRecord",
                    "another program has attached this tap with another neverRecord filter; stop it, or give both the same filter",
                ))
            }
            (_, Some(_)) => Ok(wanted),
        }
    }

    /// Passes filters on to the attachments that follow a tap, and logs all. A follower keeps that of a tap which has left.
    pub(super) fn share_exclusions(&self) {
        let entries = self.entries.lock();
        for entry in entries.values() {
            let attachment = &entry.attachment;
            let followed = entries.values().filter(|other| {
                !entry.has_own_exclusion
                    && other.has_own_exclusion
                    && other.attachment.interfaces.overlaps(&attachment.interfaces)
            });
            let filters = followed.map(|other| other.attachment.engine.exclusion());
            if let Some(filter) = filters.max_by_key(|filter| text(filter.as_ref()).to_owned()) {
                attachment.engine.set_exclusion(filter);
            }
            self.log_exclusion(&attachment.tap, attachment.engine.exclusion().as_ref());
        }
    }

    pub(super) fn log_exclusion(&self, tap: &TapIdentity, exclusion: Option<&Exclusion>) {
        self.exclusions.set(tap, text(exclusion), clock::realtime_ns());
    }
}

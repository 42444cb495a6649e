//! Keeps traffic out of the history, and so out of everything that reads it.

use trawl_filter::Exclusion;

use super::Engine;
use super::receive_loop::Command;

impl Engine {
    /// Applies to every frame that is received from now on. Feeds still get all frames.
    pub fn set_exclusion(&self, exclusion: Option<Exclusion>) {
        let mut current = self.exclusion.lock();
        if current.as_ref().map(Exclusion::text) == exclusion.as_ref().map(Exclusion::text) {
            return;
        }
        for receiver in self.receivers.iter() {
            // A queue that has ended records nothing.
            let _ = receiver.send(Command::Exclude(exclusion.clone().map(Box::new)));
        }
        *current = exclusion;
    }

    #[must_use]
    pub fn exclusion(&self) -> Option<Exclusion> {
        self.exclusion.lock().clone()
    }
}

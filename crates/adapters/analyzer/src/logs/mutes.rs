//! Keeps the mutes of a tap, and ends them.

use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::watch;
use trawl_api::{Mute, Suppressions};

use crate::note::Note;

pub struct Mutes {
    source: watch::Receiver<Option<Vec<Mute>>>,
    /// Keeps `all` for a sensor that starts without the API server.
    note: Note,
    all: Vec<Mute>,
    /// With the second for which they were chosen.
    active: Option<(i64, Arc<Suppressions>)>,
}

impl Mutes {
    pub fn new(source: watch::Receiver<Option<Vec<Mute>>>, note: Note) -> Self {
        let stored = note.report().and_then(|stored| {
            let mutes = serde_json::from_str(&stored.message);
            let warn = |error: &_| tracing::warn!(%error, "cannot read the stored mutes; none applies until the API server answers");
            mutes.inspect_err(warn).ok()
        });
        Self {
            source,
            note,
            all: stored.unwrap_or_default(),
            active: None,
        }
    }

    /// Takes the newest mutes of the tap, and returns those that have not expired.
    pub fn update(&mut self, now: Timestamp) -> Arc<Suppressions> {
        if let Some(newest) = (self.source.borrow().as_ref()).filter(|newest| **newest != self.all) {
            self.all.clone_from(newest);
            self.note.save(Some(&serde_json::json!(newest).to_string()));
            self.active = None;
        }
        self.active.take_if(|(second, _)| *second != now.as_second());
        let choose = || (now.as_second(), Arc::new(Suppressions::of(&self.all, now)));
        self.active.get_or_insert_with(choose).1.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_sensor_keeps_and_ends_mutes_without_the_api_server() {
        let root = tempfile::tempdir().unwrap();
        let is_muted_after_start = |answer: &str, second| {
            let source = watch::channel(serde_json::from_str(answer).unwrap()).1;
            let mut mutes = Mutes::new(source, Note::open(root.path().join("note")));
            mutes
                .update(Timestamp::from_second(second).unwrap())
                .covers(7, &[])
        };
        assert!(is_muted_after_start(
            r#"[{"ruleID": 7, "until": "1970-01-01T00:00:30Z"}]"#,
            0
        ));
        assert!(is_muted_after_start("null", 29) && !is_muted_after_start("null", 30));
        assert!(!is_muted_after_start("[]", 0) && !is_muted_after_start("null", 0));
    }
}

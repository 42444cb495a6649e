//! Adds the mutes of a tap to the thresholds of Suricata's content.
//!
//! Mutes are no layer of the content. A layer waits for downloads and checks, and falls back to its last good version, so a
//! broken ConfigMap or a slow server would keep a mute beyond its end. The running Suricata therefore reads a
//! threshold.config beside the content, which is written before each start and reload.

use std::path::PathBuf;
use std::{fs, io};

use jiff::Timestamp;
use tokio::sync::watch;
use trawl_api::{Mute, Suppressions};
use trawl_content::CURRENT;
use trawl_util::{Flush, replace_file};

use super::note::Note;
use super::suricata::THRESHOLDS;

pub struct Mutes {
    source: watch::Receiver<Option<Vec<Mute>>>,
    /// Keeps `all` for a sensor that starts without the API server.
    note: Note,
    all: Vec<Mute>,
    wanted: Suppressions,
    /// The parent of the current content.
    directory: PathBuf,
}

impl Mutes {
    pub fn new(source: watch::Receiver<Option<Vec<Mute>>>, note: Note, directory: PathBuf) -> Self {
        let stored = note
            .report()
            .and_then(|stored| serde_json::from_str(&stored.message).ok());
        Self {
            source,
            note,
            all: stored.unwrap_or_default(),
            wanted: Suppressions::default(),
            directory,
        }
    }

    /// Takes the newest mutes of the tap, and ends those that have expired.
    pub fn update(&mut self, now: Timestamp) {
        if let Some(newest) = self
            .source
            .borrow()
            .as_ref()
            .filter(|newest| **newest != self.all)
        {
            self.all.clone_from(newest);
            self.note.save(Some(&serde_json::json!(newest).to_string()));
        }
        self.wanted = Suppressions::of(&self.all, now);
    }

    /// What Suricata should suppress.
    pub fn wanted(&self) -> &Suppressions {
        &self.wanted
    }

    /// The rules that are muted.
    pub fn rule_ids(&self, now: Timestamp) -> impl Iterator<Item = i64> {
        self.all
            .iter()
            .filter(move |mute| !mute.is_expired(now))
            .map(|mute| mute.rule_id)
    }

    /// Whether the file that Suricata loads may have mutes.
    pub fn are_in_file(&self) -> bool {
        let of_content = fs::read(self.directory.join(CURRENT).join(THRESHOLDS)).unwrap_or_default();
        fs::read(self.directory.join(THRESHOLDS)).is_ok_and(|text| text != of_content)
    }

    /// Writes the file that Suricata loads, and returns the mutes in it.
    pub fn write_thresholds(&self) -> io::Result<Suppressions> {
        let of_content = fs::read(self.directory.join(CURRENT).join(THRESHOLDS))?;
        // The mutes come first, because the last line of the content may end with a backslash.
        let text = [self.wanted.as_str().as_bytes(), &of_content].concat();
        let path = self.directory.join(THRESHOLDS);
        // Without a change, Suricata can also start on a full volume.
        if !fs::read(&path).is_ok_and(|old| old == text) {
            replace_file(&path, &text, 0o666, Flush::Nothing)?;
        }
        Ok(self.wanted.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_sensor_keeps_and_ends_mutes_without_the_api_server() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join(CURRENT)).unwrap();
        fs::write(root.path().join(CURRENT).join(THRESHOLDS), "own").unwrap();
        let start = |answer: &str, second| {
            let source = watch::channel(serde_json::from_str(answer).unwrap()).1;
            let mut mutes = Mutes::new(source, Note::open(root.path().join("note")), root.path().into());
            mutes.update(Timestamp::from_second(second).unwrap());
            let written = mutes.write_thresholds().unwrap();
            assert_eq!(mutes.are_in_file(), written.digest().is_some());
            fs::read_to_string(root.path().join(THRESHOLDS)).unwrap()
        };
        let muted = "suppress gen_id 1, sig_id 7\nown";
        assert_eq!(
            start(r#"[{"ruleID": 7, "until": "1970-01-01T00:00:30Z"}]"#, 0),
            muted
        );
        assert_eq!([start("null", 29), start("null", 30)], [muted, "own"]);
        assert_eq!([start("[]", 0), start("null", 0)], ["own", "own"]);
    }
}

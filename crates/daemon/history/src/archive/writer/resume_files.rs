//! The file `TAP.resume` has what the archiver of a tap needs to go on after a restart. The key protects the file like a block.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use trawl_util::{Flush, replace_file_with};

use super::Writer;
use crate::EncryptionKey;
use crate::archive::{ResumeState, TapKey};
use crate::envelope::{self, EnvelopeFile, Kind};
use crate::file_system::remove_if_present;
use crate::pages::Pages;

const EXTENSION: &str = "resume";
/// A running archiver renews its state much sooner. An older state is of a tap that is gone.
const MAX_AGE: Duration = Duration::from_secs(24 * 3600);

impl Writer {
    /// A file that is damaged or has another key is ignored until it is replaced or old. Its flows then show no end.
    ///
    /// A file without encryption is written again as soon as there is a key, because it is not read beside encrypted flows.
    pub(super) fn load_resume_states(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.archive.settings.directory)? {
            let path = entry?.path();
            let name = path
                .file_name()
                .and_then(|name| name.to_str()?.strip_suffix(EXTENSION)?.strip_suffix('.'));
            let Some(tap) = name
                .and_then(|name| u64::from_str_radix(name, 16).ok())
                .map(TapKey)
            else {
                continue;
            };
            if let Some(known) = self.archive.state.lock().resume_states.get_mut(&tap) {
                // A new state is written after the parts that it continues.
                known.is_due |= !known.is_new;
                continue;
            }
            let age = || path.metadata().ok()?.modified().ok()?.elapsed().ok();
            let Some((bytes, is_due)) = self
                .read_resume_file(tap, &path)
                .or_else(|| (age() > Some(MAX_AGE)).then(|| (Vec::new(), false)))
            else {
                tracing::warn!(file = %path.display(), "cannot read which flows were open; they are not followed further");
                let mut state = self.archive.state.lock();
                state.damaged_resume_states.insert(tap, Instant::now());
                continue;
            };
            let state = ResumeState {
                is_new: false,
                is_due: is_due || bytes.is_empty(),
                ..ResumeState::new(bytes)
            };
            let mut all = self.archive.state.lock();
            all.damaged_resume_states.remove(&tap);
            all.resume_states.entry(tap).or_insert(state);
        }
        Ok(())
    }

    /// Returns its content, and whether to write it again.
    fn read_resume_file(&self, tap: TapKey, path: &Path) -> Option<(Vec<u8>, bool)> {
        let read = |key: Option<&EncryptionKey>| {
            let file = EnvelopeFile::new(File::open(path).ok()?, tap.0, key);
            Some(
                file.read(Kind::Summary, 0, 0, &mut Pages::default())
                    .ok()??
                    .into(),
            )
        };
        // No daemon writes a file without encryption beside encrypted flows.
        let may_be_plain = || {
            self.segments_where(|segment| segment.file.name.key_id.is_some())
                .is_empty()
        };
        let keys = self.archive.settings.key.for_reading();
        let encrypted = keys.iter().find_map(|key| Some((read(Some(key))?, false)));
        encrypted.or_else(|| Some((read(None).filter(|_| may_be_plain())?, !keys.is_empty())))
    }

    /// Writes the states that are due, and deletes the empty and the old ones.
    pub(super) fn save_resume_states(&self) -> io::Result<()> {
        let mut state = self.archive.state.lock();
        let mut due = Vec::new();
        state.resume_states.retain(|tap, own| {
            if Instant::now() - own.set_at > MAX_AGE {
                (own.bytes, own.is_due) = (Vec::new().into(), true);
            }
            if std::mem::take(&mut own.is_due) {
                due.push((*tap, own.bytes.clone()));
            }
            !own.bytes.is_empty() || own.is_new
        });
        drop(state);
        let mut due = due.into_iter().filter(|_| self.lock.is_some());
        due.try_for_each(|(tap, bytes)| self.write_resume_file(tap, &bytes))
    }

    fn write_resume_file(&self, tap: TapKey, bytes: &[u8]) -> io::Result<()> {
        let settings = &self.archive.settings;
        let path = settings.directory.join(format!("{:016x}.{EXTENSION}", tap.0));
        if bytes.is_empty() {
            return remove_if_present(&path);
        }
        let key = settings.key.for_writing()?;
        self.release_room(bytes.len() as u64);
        let (partial, mut buffer) = (path.with_added_extension("partial"), Pages::default());
        envelope::begin(&mut buffer);
        buffer.extend(bytes);
        replace_file_with(&path, &partial, 0o600, Flush::Data, |file| {
            EnvelopeFile::new(file.try_clone()?, tap.0, Some(&key)).write(Kind::Summary, 0, &mut buffer)
        })
    }
}

//! Keeps Zeek's report of an unreadable input file for the next sensor, which finds the same process running.
//!
//! The report names the file only if the content does, because a script can take the name from traffic.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use trawl_content::tree;

use crate::incident::Incident;
use crate::logs::LogState;

pub struct InputNote {
    path: PathBuf,
    opened: Instant,
    stored: Option<String>,
    /// The last name that was looked up in the content, and whether it was found.
    checked: Option<(String, bool)>,
}

impl InputNote {
    pub fn open(path: PathBuf) -> Self {
        Self {
            stored: fs::read_to_string(&path).ok(),
            opened: Instant::now(),
            checked: None,
            path,
        }
    }

    /// The report in `logs`, or else the stored one, as if it had been read when the sensor started.
    pub fn report(&mut self, logs: &LogState, content: &Path) -> Option<Incident> {
        let Some(mut report) = logs.last_unreadable_input.clone() else {
            return Some(Incident::new(self.opened, self.stored.clone()?));
        };
        if let Some(file) = &logs.unreadable_file {
            self.checked.take_if(|(checked, _)| checked != file);
            if self
                .checked
                .get_or_insert_with(|| (file.clone(), is_named_in(content, file)))
                .1
            {
                report.message = format!("{} named {file}", report.message);
            }
        }
        Some(report)
    }

    /// Writes the report to the file, or deletes the file for `None`. After a failure the next call tries again.
    pub fn save(&mut self, report: Option<&str>) {
        if self.stored.as_deref() == report {
            return;
        }
        let written = match report {
            Some(text) => fs::write(&self.path, text),
            None => fs::remove_file(&self.path),
        };
        if written.is_ok() {
            self.stored = report.map(str::to_owned);
        }
    }
}

/// Whether the content has a file of this name, or a script with a string that ends in it.
fn is_named_in(content: &Path, name: &str) -> bool {
    let literals = [format!("\"{name}\""), format!("/{name}\"")];
    let names_it = |file: &PathBuf| {
        let script = || fs::read_to_string(content.join(file)).unwrap_or_default();
        let is_script = file.extension().is_some_and(|extension| extension == "zeek");
        file.ends_with(name) || is_script && literals.iter().any(|literal| script().contains(literal))
    };
    !name.is_empty() && tree::files(content).unwrap_or_default().iter().any(names_it)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_sensor_has_the_report_until_it_is_withdrawn() {
        let directory = tempfile::tempdir().unwrap();
        let open = || InputNote::open(directory.path().join("note"));
        let report = || open().report(&LogState::default(), directory.path());
        open().save(Some("cannot open intel.dat"));
        assert_eq!(report().unwrap().message, "cannot open intel.dat");
        open().save(None);
        assert_eq!(report(), None);
    }

    #[test]
    fn file_is_named_only_if_the_content_names_it() {
        let content = tempfile::tempdir().unwrap();
        fs::write(content.path().join("intel.dat"), "").unwrap();
        let script = r#"redef Intel::read_files += { @DIR + "/typo.dat", "relative.dat" };"#;
        fs::write(content.path().join("a.zeek"), script).unwrap();
        let mut note = InputNote::open(content.path().join("note"));
        for (file, expected) in [
            ("intel.dat", "a file named intel.dat"),
            ("s3cr3t", "a file"),
            ("typo.dat", "a file named typo.dat"),
            ("relative.dat", "a file named relative.dat"),
            ("", "a file"),
        ] {
            let logs = LogState {
                last_unreadable_input: Some(Incident::new(Instant::now(), "a file")),
                unreadable_file: Some(file.into()),
                ..LogState::default()
            };
            assert_eq!(note.report(&logs, content.path()).unwrap().message, expected);
        }
    }
}

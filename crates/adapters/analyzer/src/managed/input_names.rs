//! Names an input file that Zeek cannot read, but only if the content does: a script can take the name from traffic.

use std::fs;
use std::path::{Path, PathBuf};

use trawl_content::tree;

use crate::logs::LogState;
use crate::timed_message::TimedMessage;

#[derive(Default)]
pub struct InputNames {
    /// The last name that was looked up in the content, and whether it was found.
    checked: Option<(String, bool)>,
}

impl InputNames {
    /// The report of an unreadable input file in `logs`, with the file's name where that is safe.
    pub fn report(&mut self, logs: &LogState, content: &Path) -> Option<TimedMessage> {
        let mut report = logs.last_unreadable_input.clone()?;
        if let Some(file) = &logs.unreadable_file {
            self.checked.take_if(|(checked, _)| checked != file);
            let look_up = || (file.clone(), is_named_in(content, file));
            if let (_, true) = self.checked.get_or_insert_with(look_up) {
                report.message = format!("{} named {file}", report.message);
            }
        }
        Some(report)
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
    use std::time::Instant;

    use super::*;

    #[test]
    fn file_is_named_only_if_the_content_names_it() {
        let content = tempfile::tempdir().unwrap();
        fs::write(content.path().join("intel.dat"), "").unwrap();
        let script = r#"redef Intel::read_files += { @DIR + "/typo.dat", "relative.dat" };"#;
        fs::write(content.path().join("a.zeek"), script).unwrap();
        let mut names = InputNames::default();
        for (file, expected) in [
            ("intel.dat", "a file named intel.dat"),
            ("s3cr3t", "a file"),
            ("typo.dat", "a file named typo.dat"),
            ("relative.dat", "a file named relative.dat"),
            ("", "a file"),
        ] {
            let logs = LogState {
                last_unreadable_input: Some(TimedMessage::new(Instant::now(), "a file")),
                unreadable_file: Some(file.into()),
                ..LogState::default()
            };
            assert_eq!(names.report(&logs, content.path()).unwrap().message, expected);
        }
    }
}

//! The unified kernel images (UKIs) on the ESP. systemd-boot counts the boots of a new one in its name: `ID_VERSION+LEFT-DONE.efi`.

use std::path::{Path, PathBuf};
use std::{fs, io};

pub const DIRECTORY: &str = "/boot/EFI/Linux";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootEntry {
    pub path: PathBuf,
    pub version: String,
    pub state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Installed, and never booted.
    New,
    OnTrial,
    Good,
    /// It has no tries left. A version in its last try has that name too.
    Bad,
}

pub fn list(id: &str) -> io::Result<Vec<BootEntry>> {
    let paths: Vec<_> = fs::read_dir(DIRECTORY)?
        .map(|entry| Ok(entry?.path()))
        .collect::<io::Result<_>>()?;
    Ok(paths.iter().filter_map(|path| parse(id, path)).collect())
}

pub fn parse(id: &str, path: &Path) -> Option<BootEntry> {
    let name = path
        .file_name()?
        .to_str()?
        .strip_prefix(id)?
        .strip_prefix('_')?
        .strip_suffix(".efi")?;
    let (version, state) = match name.split_once('+') {
        None => (name, State::Good),
        Some((version, counter)) => {
            let (left, done) = counter.split_once('-').unwrap_or((counter, "0"));
            match (left.parse::<u32>().ok()?, done.parse::<u32>().ok()?) {
                (0, _) => (version, State::Bad),
                (_, 0) => (version, State::New),
                _ => (version, State::OnTrial),
            }
        }
    };
    Some(BootEntry {
        path: path.into(),
        version: version.into(),
        state,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boot_counter_in_the_name_gives_the_state() {
        for (name, wanted) in [
            ("trawl_1.0-2.efi", Some(State::Good)),
            ("trawl_1.0-2+3.efi", Some(State::New)),
            ("trawl_1.0-2+3-0.efi", Some(State::New)),
            ("trawl_1.0-2+2-1.efi", Some(State::OnTrial)),
            ("trawl_1.0-2+0-3.efi", Some(State::Bad)),
            ("trawl_1.0-2+x.efi", None),
            ("trawl-embedded_1.0-2.efi", None),
            (".#trawl_1.0-2.efi", None),
        ] {
            let found = parse("trawl", Path::new(name)).map(|entry| (entry.version, entry.state));
            assert_eq!(found, wanted.map(|state| ("1.0-2".into(), state)), "{name}");
        }
    }
}

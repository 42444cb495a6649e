//! Small files of the cache that begin with a checksum, so that a damaged one counts as absent.

use std::path::Path;
use std::{fs, io};

use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use trawl_util::{Flush, replace_file};

pub fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_string(value)?;
    let text = format!("{}\n{json}", checksum(path, &json));
    replace_file(path, text.as_bytes(), 0o600, Flush::Data)
}

pub fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    let text = fs::read_to_string(path).ok()?;
    let (stored, json) = text.split_once('\n')?;
    serde_json::from_str(json)
        .ok()
        .filter(|_| stored == checksum(path, json))
}

/// Includes the name of the file, so that the content of another file does not pass.
fn checksum(path: &Path, json: &str) -> String {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    hex::encode(Sha256::new().chain_update(name).chain_update(json).finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_emptied_or_misplaced_file_is_absent() {
        let directory = tempfile::tempdir().unwrap();
        let [path, other] = ["a", "b"].map(|name| directory.path().join(name));
        write(&path, &"abc").unwrap();
        assert_eq!(read(&path), Some("abc".to_owned()));
        let text = fs::read_to_string(&path).unwrap();
        for (path, text) in [
            (&other, text.as_str()),
            (&path, ""),
            (&path, &text.replace("\"abc", "\"abd")),
        ] {
            fs::write(path, text).unwrap();
            assert_eq!(read::<String>(path), None);
        }
    }
}

//! Data that earlier versions have stored. `stored/README.md` says how each file was written.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// The path of a fixture, such as `b9d0b08/ledger.jsonl`. Tests that write use a [`copy`].
pub fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("stored").join(name)
}

/// The content of a fixture that is text.
pub fn text(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The JSON documents of a text, one after the other.
pub fn documents(text: &str) -> Vec<Value> {
    let documents = serde_json::Deserializer::from_str(text).into_iter();
    documents.collect::<Result<_, _>>().expect("JSON documents")
}

/// The files below `directory`, sorted and relative to it.
pub fn files(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("a directory") {
        let entry = entry.expect("an entry");
        let name = PathBuf::from(entry.file_name());
        match entry.path().is_dir() {
            true => found.extend(files(&entry.path()).iter().map(|file| name.join(file))),
            false => found.push(name),
        }
    }
    found.sort();
    found
}

/// Copies the content of a directory of fixtures into `target`.
pub fn copy(name: &str, target: &Path) {
    for file in files(&path(name)) {
        let copy = target.join(&file);
        fs::create_dir_all(copy.parent().expect("a parent")).expect("a directory");
        fs::write(copy, fs::read(path(name).join(file)).expect("a fixture")).expect("a copy");
    }
}

/// Frame `number` of the stored captures and rings: UDP from 10.9.0.1:4000 to 10.9.0.2:53, with its number as text.
pub fn frame(number: u32) -> Vec<u8> {
    let ethernet = [2, 0, 0, 0, 0, 2, 2, 0, 0, 0, 0, 1, 8, 0];
    let ip = [
        0x45, 0, 0, 46, 0, 0, 0, 0, 64, 17, 0x66, 0xab, 10, 9, 0, 1, 10, 9, 0, 2,
    ];
    let udp = [0x0f, 0xa0, 0, 53, 0, 26, 0, 0];
    [
        &ethernet[..],
        &ip,
        &udp,
        format!("stored frame {number:05}").as_bytes(),
    ]
    .concat()
}

/// Fails unless `read` has every value of `stored` in the same place. It may have more: a later version adds defaults.
#[track_caller]
pub fn assert_whole(read: &Value, stored: &Value) {
    let mut pending = vec![(String::new(), read, stored)];
    while let Some((path, read, stored)) = pending.pop() {
        match (read, stored) {
            (Value::Object(_), Value::Object(fields)) => {
                pending.extend(
                    fields
                        .iter()
                        .map(|(name, field)| (format!("{path}.{name}"), &read[name], field)),
                );
            }
            (Value::Array(read), Value::Array(stored)) if read.len() == stored.len() => {
                let items = read.iter().zip(stored).enumerate();
                pending
                    .extend(items.map(|(index, (read, stored))| (format!("{path}[{index}]"), read, stored)));
            }
            _ => assert!(
                read == stored,
                "{path} was stored as {stored}, and is read as {read}"
            ),
        }
    }
}

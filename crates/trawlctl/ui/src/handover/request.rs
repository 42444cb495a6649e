//! What the sender of a handover asks for, from the command line or from the form.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use trawl_client::cli::HandoverArgs;
use trawl_client::handover::{FlowExclusion, MAX_CAPTURES};
use trawl_client::search::describe::visible;
use trawl_client::{Failure, text_file};

const MAX_NOTE_BYTES: usize = 64 << 10;

pub struct Request {
    /// IDs, their starts, and names of captures. There is at least one.
    pub items: Vec<String>,
    pub exclusion: Option<FlowExclusion>,
    /// Has no control character but line ends. Empty for none.
    pub note: String,
}

/// The inputs as they were typed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct HandoverForm {
    pub items: String,
    /// One on each line.
    pub exclude: String,
    pub note: String,
    /// Tells a double click from a new visit of the form.
    pub nonce: String,
}

impl HandoverForm {
    /// Parses a query or a body. Each ticked alert is another value of `items`.
    pub fn parse(encoded: &str) -> Self {
        let mut form = Self::default();
        for (name, value) in form_urlencoded::parse(encoded.as_bytes()) {
            match &*name {
                "items" => form.items = format!("{} {value}", form.items).trim().into(),
                "exclude" => form.exclude = value.into(),
                "note" => form.note = value.into(),
                "nonce" => form.nonce = value.into(),
                _ => {}
            }
        }
        form
    }

    pub fn request(&self) -> Result<Request, Failure> {
        let filters = self.exclude.lines().filter(|line| !line.trim().is_empty());
        Ok(Request {
            items: items(&self.items).map_err(|problem| Failure::invalid_input("items", problem))?,
            exclusion: FlowExclusion::parse(filters)
                .map_err(|problem| Failure::invalid_input("exclude", problem))?,
            note: note(self.note.as_bytes()).map_err(|problem| Failure::invalid_input("note", problem))?,
        })
    }
}

impl Request {
    pub fn of_args(args: &HandoverArgs) -> Result<Self, Failure> {
        let exclusion = FlowExclusion::parse(args.exclude.iter().map(String::as_str));
        let note = args.note.as_deref().map(|path| {
            let text = read_start(path).map_err(|error| error.to_string());
            let note = text.and_then(|text| Ok(note(&text)?));
            note.map_err(|problem| Failure::usage(format!("--note {}: {problem}", path.display())))
        });
        Ok(Self {
            items: items(&args.items.join(" ")).map_err(Failure::usage)?,
            exclusion: exclusion.map_err(|problem| Failure::invalid_input("--exclude", problem))?,
            note: note.transpose()?.unwrap_or_default(),
        })
    }
}

fn items(text: &str) -> Result<Vec<String>, String> {
    let mut items = Vec::new();
    for item in trawl_text::split_list(text) {
        if !items.contains(&item) {
            items.push(item);
        }
        if items.len() > MAX_CAPTURES {
            return Err(format!(
                "a handover takes at most {MAX_CAPTURES} records and captures"
            ));
        }
    }
    match items.is_empty() {
        true => Err("give the ID of a record, or the name of a capture".into()),
        false => Ok(items),
    }
}

/// Reads enough of a text file to tell whether it is too long for a note.
fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut start = text_file::open(File::open(path)?)?.take(MAX_NOTE_BYTES as u64 + 1);
    start.read_to_end(&mut text).map(|_| text)
}

fn note(text: &[u8]) -> Result<String, &'static str> {
    if text.len() > MAX_NOTE_BYTES {
        return Err("it has more than 64 KiB");
    }
    let text = str::from_utf8(text).map_err(|_| "it is no text in UTF-8 or UTF-16; save it as UTF-8")?;
    let lines = text
        .trim_end()
        .lines()
        .map(|line| visible(&line.replace('\t', "    ")));
    Ok(Vec::from_iter(lines).join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_joins_typed_and_ticked_items_and_names_the_wrong_input() {
        let form = HandoverForm::parse(
            "items=a,+b&items=b&items=c&exclude=%0D%0Aport+53%0D%0A192.0.2.7&note=x%0D%0Ay",
        );
        let request = form.request().unwrap();
        assert_eq!(
            (request.items.join(" "), request.note),
            ("a b c".into(), "x\ny".into())
        );
        assert_eq!(request.exclusion.unwrap().text(), "(port 53) or (host 192.0.2.7)");
        let many = String::from_iter((0..=MAX_CAPTURES).map(|number| format!("&items=c{number}")));
        let long = format!("items=a&note={}", "x".repeat(MAX_NOTE_BYTES + 1));
        for (encoded, input) in [
            ("", "items"),
            (&many, "items"),
            ("items=a&exclude=port", "exclude"),
            (&long, "note"),
        ] {
            assert!(
                HandoverForm::parse(encoded)
                    .request()
                    .err()
                    .unwrap()
                    .is_of_input(input)
            );
        }
    }

    #[test]
    fn note_is_the_same_however_it_was_saved() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}Größe\r\n\tzwei\r\n";
        for bytes in [
            text.into(),
            Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)),
        ] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(
                note(&read_start(file.path()).unwrap()).unwrap(),
                "Größe\n    zwei"
            );
        }
        assert!(!note(b"\x1b[2J").unwrap().contains('\x1b') && note(b"Gr\xf6").is_err());
    }
}

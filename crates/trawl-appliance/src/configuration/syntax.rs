//! Turns the bytes of `trawl.json` into its fields, and explains the mistakes that editors and hands make in JSON.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::MAX_BYTES;

const CURLY_QUOTES: [char; 5] = ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}'];

/// The error never quotes a value.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    if bytes.len() > MAX_BYTES {
        return Err(format!("the file has more than {MAX_BYTES} bytes"));
    }
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or("the file is not plain text; save it as UTF-8")?;
    // Editors on Windows write a byte order mark.
    let text = text.trim_start_matches('\u{feff}');
    serde_json::from_str::<Map<String, Value>>(text).map_err(|error| explain(text, &error))?;
    serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(text)).map_err(|error| {
        let message = error.inner().to_string();
        let quotes_value = ["invalid type", "invalid value", "unknown variant"]
            .iter()
            .any(|start| message.starts_with(start));
        match (
            quotes_value,
            message.rsplit_once(", expected "),
            error.path().iter().len(),
        ) {
            (true, Some((_, expected)), _) => {
                format!("{}: expected {}", error.path(), in_plain_words(expected))
            }
            (.., 0) => message,
            _ => format!("{}: {message}", error.path()),
        }
    })
}

/// serde names the types of Rust.
fn in_plain_words(expected: &str) -> String {
    let (kind, place) = expected.split_at(expected.find(" at line").unwrap_or(expected.len()));
    let kind = match kind {
        "u8" | "u32" => "a whole number in its range, without quotation marks,",
        "a sequence" => "a list in [ ]",
        _ if kind.starts_with("struct ") => "an object in { }",
        other => other,
    };
    format!("{kind}{place}")
}

fn explain(text: &str, error: &serde_json::Error) -> String {
    let (mut line, mut column) = (error.line(), error.column());
    let line_text = |line: usize| text.split('\n').nth(line.saturating_sub(1)).unwrap_or_default();
    // A line break is reported as column 0 of the next line.
    if column == 0 && line > 1 {
        line -= 1;
        column = line_text(line).len() + 1;
    }
    let rest = line_text(line)
        .get(column.saturating_sub(1)..)
        .unwrap_or_default();
    let message = error.to_string();
    let says = |start: &str| message.starts_with(start);
    let cause = match () {
        () if text.trim().is_empty() => "it is empty",
        () if text.starts_with("{\\rtf") => "it is rich text; save it as plain text",
        () if says("invalid escape") => "a backslash must be written twice, as \\\\",
        () if says("trailing comma") => "remove the comma after the last item before this bracket",
        () if line_text(line).contains(CURLY_QUOTES) => "replace the curly quotation marks by straight ones",
        () if says("control character") => {
            "a line break or tab is inside quotation marks; keep each value on one line, and end it with a quotation mark"
        }
        () if rest.starts_with(['/', '#']) => "JSON has no comments",
        () if rest.starts_with('\u{a0}') => "replace the non-breaking space by a plain one",
        () if rest.starts_with('\'') || says("key must be") => "names and texts need double quotation marks",
        () if says("expected `,`") => "a comma or a closing bracket is missing before this place",
        () if says("expected `:`") => "a colon is missing before this place",
        () if says("trailing characters") => "text follows the closing brace",
        () if error.is_eof() => "it ends too early; a closing bracket or quotation mark is missing",
        () if error.is_data() => "it must begin with {",
        () => "a value must be a text in double quotation marks, a number, true, false, a list or an object",
    };
    format!("the file is not a JSON object; see line {line}, column {column}: {cause}")
}

//! Turns the bytes of `trawl.json` into its fields, and explains the mistakes that editors and people make in JSON.
//!
//! serde_json exposes only four categories of errors, so the finer causes are read from its messages, here alone.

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
        "u8" | "u16" | "u32" | "u64" | "usize" => "a whole number in its range, without quotation marks,",
        "a boolean" => "true or false, without quotation marks,",
        "a sequence" => "a list in [ ]",
        _ if kind.starts_with("struct ") => "an object in { }",
        other => other,
    };
    format!("{kind}{place}")
}

/// The byte at which the parser stopped.
fn offset_of(text: &str, error: &serde_json::Error) -> usize {
    let lines_before = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    // Columns count bytes from 1. A line break is reported as column 0 of the next line.
    let offset = (lines_before.map(str::len).sum::<usize>() + error.column()).saturating_sub(1);
    text.floor_char_boundary(offset)
}

fn explain(text: &str, error: &serde_json::Error) -> String {
    let message = error.to_string();
    let says = |start: &str| message.starts_with(start);
    let mut offset = offset_of(text, error);
    if says("trailing comma") {
        offset = text[..offset].rfind(',').unwrap_or(offset);
    }
    let (before, rest) = text.split_at(offset);
    let line_start = before.rsplit('\n').next().unwrap_or_default();
    let (line, column) = (before.matches('\n').count() + 1, line_start.chars().count() + 1);
    // A text that a curly mark should have ended runs on to the next straight one, or to the end of its line.
    let last_text = line_start.rsplit('"').find(|part| !part.is_empty());
    let is_curly = rest.starts_with(CURLY_QUOTES)
        || last_text.is_some_and(|text| text.contains(CURLY_QUOTES)) && !rest.starts_with(['"', ',']);
    let cause = match () {
        () if text.trim().is_empty() => "it is empty",
        () if text.starts_with("{\\rtf") => "it is rich text; save it as plain text",
        () if says("invalid escape") => "a backslash must be written twice, as \\\\",
        () if says("trailing comma") => "remove the comma after the last item",
        () if rest.starts_with(',') && !error.is_eof() => {
            "remove this comma, or put the missing value before it"
        }
        () if is_curly => "replace the curly quotation marks by straight ones",
        () if says("control character") => {
            "a line break or tab is inside quotation marks; keep each value on one line, and end it with a quotation mark"
        }
        () if rest.starts_with(['/', '#']) => "JSON has no comments",
        () if rest.starts_with('\u{a0}') => "replace the non-breaking space by a plain one",
        () if rest.starts_with(['\u{200b}', '\u{feff}']) => "remove the invisible character at this place",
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

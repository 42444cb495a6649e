//! A transcript as plain text, with what its alert has matched.

use std::ops::{ControlFlow, Range};

use crate::{Capture, Error, Format, Matched, Row, Side, Transcript};

/// Passes the text on in pieces, until `write` breaks.
///
/// # Errors
/// The file cannot be read.
pub fn write_text(
    transcript: &Transcript,
    file: &dyn Capture,
    format: Format,
    write: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> Result<(), Error> {
    let [client, server] = [Side::Client, Side::Server].map(|side| transcript.endpoint(side));
    let start = transcript
        .start()
        .map(|time| format!(", from {time:.3}"))
        .unwrap_or_default();
    let _ = write(&format!(
        "# {} {client} -> {server}{start}\n",
        transcript.flow.protocol_name()
    ));
    if let Some(trigger) = transcript.describe_trigger() {
        let _ = write(&format!("# trigger: {trigger}\n"));
    }
    if let Some(matched) = transcript.matched() {
        let _ = write(&describe_match(&matched));
    }
    transcript.rows(file, format, &mut |row| {
        // Payload never reaches the margin, so it cannot pose as a note or as the other side.
        let mark = if row.is_match() { '!' } else { ' ' };
        let text = match row {
            Row::Turn(origin) => format!("\n# {}, {}\n", origin.side, transcript.place(origin)),
            Row::Note(origin, note) => format!("#{mark} {}\n", note.describe(origin)),
            Row::Line(line) => {
                let sender = match line.side {
                    _ if line.is_aside => '?',
                    Side::Client => '>',
                    Side::Server => '<',
                };
                format!(
                    "{sender}{mark} {}\n{}",
                    line.text,
                    underline("", &line.text, &line.contents)
                )
            }
        };
        write(&text)
    })
}

fn describe_match(matched: &Matched) -> String {
    let rule = matched.rule.iter().map(|rule| format!("# rule: {rule}\n"));
    let fields = matched.fields.iter().map(|field| {
        let name = format!("{}: ", field.name);
        format!(
            "=  {name}{}\n{}",
            field.value,
            underline(&name, &field.value, &field.contents)
        )
    });
    let remarks = matched.remarks.iter().map(|remark| format!("# {remark}\n"));
    rule.chain(fields).chain(remarks).collect()
}

/// A note that points at these parts of the line above it, whose text follows `lead`. Empty without a part.
fn underline(lead: &str, text: &str, parts: &[Range<usize>]) -> String {
    let Some(last) = parts.last() else {
        return String::new();
    };
    let marks = text[..last.end]
        .char_indices()
        .map(|(at, character)| match character {
            '\t' => '\t',
            _ if parts.iter().any(|part| part.contains(&at)) => '^',
            _ => ' ',
        });
    format!(
        "#  {}{}\n",
        " ".repeat(lead.chars().count()),
        String::from_iter(marks)
    )
}

//! Splits a file into rules, as Suricata 7 and 8 do.

use std::borrow::Cow;
use std::io::{self, BufRead, Read, Write};

use super::Cause;

/// Suricata reads a longer rule or comment in pieces, takes each piece for a rule, and counts it as a line.
const MAX_RULE_BYTES: usize = 8191;
/// Of a rule that is too long, this much is kept to find its sid.
const MAX_KEPT_BYTES: usize = 1 << 20;
const ACTIONS: [&str; 5] = ["alert", "pass", "drop", "reject", "config"];

/// Lines that are neither blank nor a comment. They need not be a valid rule.
#[derive(Debug, Default)]
pub struct Rule {
    /// Its first line, counted from 1.
    pub line: u32,
    /// Without the backslashes and line ends that join its lines.
    text: Vec<u8>,
    /// As in the file.
    bytes: Vec<u8>,
    lines: u32,
    is_indented: bool,
    is_too_long: bool,
    is_unfinished: bool,
}

impl Rule {
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.text)
    }

    pub fn sid(&self) -> Option<u32> {
        signature_id(&self.text())
    }

    pub(super) fn gid(&self) -> u32 {
        number(&self.text(), "gid").unwrap_or(1)
    }

    pub(super) fn has_action(&self) -> bool {
        starts_with_action(self.text.trim_ascii_start())
    }

    /// Why Suricata cannot load it, as far as its form tells.
    pub(super) fn flaw(&self) -> Option<Cause> {
        let invalid = |text: &str| Some(Cause::Invalid(text.into()));
        if hides_rules(&self.text) {
            invalid("lines end with CR alone")
        } else if self.is_too_long {
            invalid("longer than 8 KiB")
        } else if self.is_indented {
            Some(Cause::Ignored("indented"))
        } else if self.text.contains(&0) {
            invalid("binary or UTF-16")
        } else if self.text.starts_with("\u{feff}".as_bytes()) {
            invalid("byte order mark")
        } else if self.is_unfinished {
            Some(Cause::Ignored("backslash at the end of the file"))
        } else {
            None
        }
    }

    /// Returns whether the next line continues it.
    fn push(&mut self, line: &[u8]) -> bool {
        self.lines += 1;
        self.is_too_long |= self.text.len() + line.len() > MAX_RULE_BYTES;
        if self.bytes.len() >= MAX_KEPT_BYTES {
            self.is_too_long = true;
            return line.trim_ascii_end().ends_with(b"\\");
        }
        self.bytes.extend_from_slice(line);
        self.text.extend_from_slice(line);
        let continued = self.text.trim_ascii_end().strip_suffix(b"\\").map(<[u8]>::len);
        self.text.truncate(continued.unwrap_or(self.text.len()));
        continued.is_some()
    }

    fn write(&self, is_kept: bool, output: &mut impl Write) -> io::Result<()> {
        let is_unreadable = self.is_too_long || hides_rules(&self.text);
        if is_kept && self.bytes.len() >= MAX_KEPT_BYTES {
            // It stays too long, and the later rules keep their line numbers.
            output.write_all(self.text.trim_ascii_end())?;
            output.write_all(&[b' '; MAX_RULE_BYTES])?;
            output.write_all(b";\n")?;
            (1..self.lines).try_for_each(|_| output.write_all(b"#\n"))
        } else if is_kept {
            output.write_all(&self.bytes)
        } else if is_unreadable {
            (0..self.lines).try_for_each(|_| output.write_all(b"#\n"))
        } else {
            let mut lines = self.bytes.split_inclusive(|byte| *byte == b'\n');
            lines.try_for_each(|line| write_ignored(&[b"#", line].concat(), output))
        }
    }
}

/// Copies a file of rules, and turns each that `keep` declines into a comment. All lines keep their numbers.
///
/// # Errors
/// Reading or writing fails.
pub fn filter(
    mut input: impl BufRead,
    mut output: impl Write,
    mut keep: impl FnMut(&Rule) -> bool,
) -> io::Result<()> {
    let (mut line, mut number, mut open) = (Vec::new(), 0u32, None::<Rule>);
    let mut continues_comment = false;
    while read_line(&mut input, &mut line)? {
        number = number.saturating_add(1);
        let is_indented = matches!(line.first(), Some(b' ' | b'\t' | b'\r'));
        // Suricata ignores an indented line with its backslash, so an unindented line after it begins a rule.
        if let Some(rule) = open.take_if(|rule| rule.is_indented && !is_indented) {
            rule.write(keep(&rule), &mut output)?;
        }
        if open.is_none() {
            let trimmed = line.trim_ascii();
            if trimmed == b"\\" {
                // It joins nothing, and can make Suricata name a wrong line.
                output.write_all(b"#\n")?;
                continue;
            }
            // One `#` is enough for a rule whose further lines are indented.
            let is_comment = trimmed.starts_with(b"#") && !hides_rules(trimmed)
                || continues_comment && is_indented && !starts_with_action(trimmed);
            continues_comment = is_comment && trimmed.ends_with(b"\\");
            if trimmed.is_empty() || is_comment {
                write_ignored(&line, &mut output)?;
                continue;
            }
        }
        let rule = open.get_or_insert_with(|| Rule {
            line: number,
            is_indented,
            ..Rule::default()
        });
        if !rule.push(&line) {
            rule.write(keep(rule), &mut output)?;
            open = None;
        }
    }
    open.map_or(Ok(()), |mut rule| {
        rule.is_unfinished = true;
        rule.write(keep(&rule), &mut output)
    })
}

/// Drops the end of a huge line. Returns `false` at the end of the input.
fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    let length = input.take(MAX_KEPT_BYTES as u64).read_until(b'\n', line)?;
    if length == MAX_KEPT_BYTES && !line.ends_with(b"\n") {
        input.skip_until(b'\n')?;
        line.push(b'\n');
    }
    Ok(length > 0)
}

/// Writes a comment or a blank line.
fn write_ignored(line: &[u8], output: &mut impl Write) -> io::Result<()> {
    let is_ignored = matches!(line.first(), Some(b'#' | b' ' | b'\t' | b'\r' | b'\n'));
    match is_ignored && line.len() <= MAX_RULE_BYTES {
        true => output.write_all(line),
        false => output.write_all(b"#\n"),
    }
}

fn starts_with_action(text: &[u8]) -> bool {
    ACTIONS.iter().any(|action| text.starts_with(action.as_bytes()))
}

/// Whether a rule follows a carriage return within this line.
fn hides_rules(line: &[u8]) -> bool {
    let line = line.trim_ascii();
    line.contains(&b'\r')
        && line
            .split(|byte| *byte == b'\r')
            .skip(1)
            .any(|piece| starts_with_action(piece) && signature_id(&String::from_utf8_lossy(piece)).is_some())
}

/// The sid in the text of a rule, also of one that lacks a semicolon or a bracket.
pub fn signature_id(rule: &str) -> Option<u32> {
    number(rule, "sid").or_else(|| {
        let (before, value) = rule.rsplit_once("sid:")?;
        let is_quoted = before.replace("\\\"", "").matches('"').count() % 2 == 1;
        let digits = value.split([';', ')']).next()?.split_whitespace().next()?;
        // Within quotes it is text, unless the closing quote was forgotten.
        let is_in_string = is_quoted && value.contains('"');
        let is_option = !before.ends_with(char::is_alphanumeric) && !is_in_string;
        digits.parse().ok().filter(|_| is_option)
    })
}

/// A semicolon within a value must be escaped, so every other one ends an option.
fn number(rule: &str, keyword: &str) -> Option<u32> {
    let options = rule.split_once('(')?.1.replace("\\;", "");
    let value = |option: &str| {
        let (name, value) = option.split_once(':')?;
        name.trim()
            .eq_ignore_ascii_case(keyword)
            .then(|| value.trim().trim_matches('"').parse().ok())?
    };
    options.split(';').find_map(value)
}

//! The syntax of the console: words, `key=value`, quotes, `[commands]`, and `;` between commands.

use std::iter::Peekable;
use std::str::Chars;

/// Deepest nesting of brackets.
const MAX_DEPTH: usize = 8;

#[derive(Default)]
pub struct Word {
    /// Before an `=`.
    pub key: Option<String>,
    pub text: String,
    /// In brackets, in place of the text.
    pub command: Option<Vec<Word>>,
}

/// The commands of a line, or the column of a syntax error.
pub fn line(text: &str) -> Result<Vec<Vec<Word>>, usize> {
    let (mut chars, mut commands) = (text.chars().peekable(), Vec::new());
    while chars.peek().is_some() {
        match (command(&mut chars, 0), chars.next()) {
            (Some(words), None | Some(';' | '\n')) => commands.push(words),
            _ => return Err(text.chars().count() - chars.count()),
        }
    }
    Ok(commands)
}

fn command(chars: &mut Peekable<Chars<'_>>, depth: usize) -> Option<Vec<Word>> {
    let (mut words, mut current) = (Vec::new(), None::<Word>);
    while let Some(next) = chars.next_if(|c| !matches!(c, ';' | '\n' | ']')) {
        if next == ' ' {
            words.extend(current.take());
            continue;
        }
        let word = current.get_or_insert_default();
        match next {
            '=' if word.key.is_none() => word.key = Some(std::mem::take(&mut word.text)),
            '"' => word.text += &quoted(chars)?,
            '[' if word.text.is_empty() && depth < MAX_DEPTH => {
                word.command = Some(command(chars, depth + 1)?);
                chars.next_if_eq(&']')?;
            }
            '[' | '$' => return None,
            other => word.text.push(other),
        }
    }
    words.extend(current);
    Some(words)
}

/// The rest of a string. A `$` would substitute, which the stand-in cannot.
fn quoted(chars: &mut Peekable<Chars<'_>>) -> Option<String> {
    let mut text = String::new();
    loop {
        text.push(match chars.next()? {
            '"' => return Some(text),
            '$' => return None,
            '\\' => match chars.next()? {
                plain @ ('"' | '\\' | '$') => plain,
                high => char::from_u32(high.to_digit(16)? * 16 + chars.next()?.to_digit(16)?)?,
            },
            other => other,
        });
    }
}

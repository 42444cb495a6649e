//! Names, URLs and messages.
//!
//! On the wire these can have any character, also those that separate or defang values. So a text is searched both as
//! it was probably meant and as it is.

use std::str::FromStr;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use trawl_text::{clean, refang, split_list, unwrap_pasted};

use crate::filter::{Name, Url, ValueError, Word};

/// Decodes the escapes of hidden characters, such as `\u{202e}`, and turns the dots at the end of a cut text into `*`.
fn from_table_cell(shown: &str) -> String {
    static ESCAPE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\\u\{([0-9a-f]{2,6})\}").expect("a fixed pattern"));
    let text = ESCAPE.replace_all(shown.trim(), |escape: &Captures<'_>| {
        let character = u32::from_str_radix(&escape[1], 16).ok().and_then(char::from_u32);
        character
            .filter(|c| !c.is_ascii_graphic())
            .map_or(escape[0].into(), String::from)
    });
    match text.strip_suffix("...").or(text.strip_suffix('…')) {
        Some(start) => format!("{start}*"),
        None => text.into(),
    }
}

fn with_literal<T: FromStr<Err = ValueError> + PartialEq>(
    mut meant: Vec<T>,
    literal: &str,
) -> Result<Vec<T>, ValueError> {
    match literal.parse() {
        Ok(literal) if !meant.contains(&literal) => meant.push(literal),
        Err(error) if meant.is_empty() => return Err(error),
        _ => {}
    }
    Ok(meant)
}

/// The name on the wire, if the text can be that of a host.
pub(crate) fn in_ascii(name: &str) -> Option<Name> {
    let is_plain = name
        .chars()
        .all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | '*'));
    match name.is_ascii() {
        _ if !is_plain => None,
        true => name.parse().ok(),
        false => idna::domain_to_ascii(name).ok()?.parse().ok(),
    }
}

/// The host of a name, a URL or a mail address. Every search by name includes the names below it.
fn host(value: &str) -> Option<Name> {
    let host = value.parse::<Url>().ok()?.host?;
    in_ascii(host.as_str().trim_start_matches("*.").trim_start_matches('.'))
}

pub fn names(text: &str) -> Result<Vec<Name>, ValueError> {
    // Not in `refang`: in other text than names, a space before a dot separates two words.
    static SPACED_DOT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(\w) (?:dot |\. ?)").expect("a fixed pattern"));
    let literal = from_table_cell(text);
    let mut values = split_list(&SPACED_DOT.replace_all(&literal, "$1."));
    values.retain(|value| !["or", "OR", "and", "AND"].contains(&value.as_str()));
    let hosts = values.iter().map(|value| host(value.trim_matches(['[', ']'])));
    // Among other text, a word without a dot is no top-level domain.
    let is_list = hosts.clone().all(|host| host.is_some()) && !literal.contains('(');
    let meant = hosts
        .flatten()
        .filter(|host| is_list || host.as_str().contains('.'));
    with_literal(meant.collect(), &literal)
}

/// A path can have commas, so a comma ends a URL only before the next host.
fn split_urls(word: &str) -> Vec<String> {
    let mut urls = Vec::<String>::new();
    for piece in word.split_inclusive([',', ';']) {
        let begins_url = host(&unwrap_pasted(piece.trim_end_matches([',', ';'])))
            .is_some_and(|host| host.as_str().contains('.'));
        match urls.last_mut() {
            Some(last) if !begins_url => *last += piece,
            _ => urls.push(piece.into()),
        }
    }
    urls.iter()
        .map(|url| unwrap_pasted(url.trim_end_matches([',', ';'])))
        .collect()
}

pub fn urls(text: &str) -> Result<Vec<Url>, ValueError> {
    let literal = from_table_cell(text);
    let list = refang(&literal);
    let values = list
        .split_whitespace()
        .flat_map(split_urls)
        .filter(|value| value.contains(['.', '/']));
    let meant = values.filter_map(|value| {
        // The URL may have ended a sentence.
        let url: Url = value.trim_end_matches('.').parse().ok()?;
        let host = url.host.map(|host| in_ascii(host.as_str()).unwrap_or(host));
        Some(Url { host, ..url })
    });
    let meant = Vec::from_iter(meant);
    // No table shows a scheme, so such a text is from a report.
    let has_scheme = list.split('/').next().is_some_and(|start| start.ends_with(':'));
    let readings = match has_scheme && !meant.is_empty() {
        true => meant,
        false => with_literal(meant, &literal)?,
    };
    Ok(readings.into_iter().map(with_short_path).collect())
}

/// Keeps the start of a long path, so that the readings of a URL fit into a request together.
fn with_short_path(url: Url) -> Url {
    const MAX_ENCODED_BYTES: usize = 200;
    let path = url.path.as_ref().and_then(|path| {
        let mut bytes = 0;
        let start = path.as_str().chars().take_while(|c| {
            bytes += form_urlencoded::byte_serialize(c.encode_utf8(&mut [0; 4]).as_bytes())
                .map(str::len)
                .sum::<usize>();
            bytes <= MAX_ENCODED_BYTES
        });
        String::from_iter(start).parse().ok()
    });
    Url { path, ..url }
}

pub fn messages(text: &str) -> Result<Vec<Word>, ValueError> {
    static SUMMARY: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^(sweep of [^;]*; the first: )?(rule \d+, severity \d+: |\w+::\w+ )")
            .expect("a fixed pattern")
    });
    let part = |text: &str| clean(from_table_cell(&SUMMARY.replace(text, "")).trim_matches('*'), 256);
    with_literal(
        Vec::from_iter(part(&unwrap_pasted(text)).parse()),
        &part(text.trim()),
    )
}

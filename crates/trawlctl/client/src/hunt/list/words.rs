//! Finds the indicators in a line of a list or a report, and in a value whose type is stated.

use trawl_search::hunt::Indicator;
use trawl_search::typed;
use trawl_text::{refang, unwrap_pasted};

use super::List;

pub const NO_INDICATOR: &str = "no indicator";
pub const OTHER_TYPE: &str = "a type that records do not have";
const MALFORMED: &str = "a damaged address or hash";
const FILE_OR_MAIL: &str = "a file name or a mail address";
const NOT_UTF8: &str = "a word that is not saved as UTF-8";
const CUT_URL: &str =
    "the rest of a URL that may end at a comma, apostrophe or bracket (put a whole URL in double quotes)";
/// Separate words, but can also be part of a URL's path. Records have no path beyond a `;`.
const AMBIGUOUS: [char; 4] = [',', '\'', '(', ')'];
/// No indicator is longer.
const MAX_WORD_BYTES: usize = 8192;
/// Endings of files that reports name, and that are no top-level domains.
const FILE_ENDINGS: &str = "asp aspx bat bin cfg chm cmd conf csv dat dll dmg doc docm docx elf exe gif gz hta htm html img ini iso jar \
    jpeg jpg js json jsp lnk log msi pdf php png ppt pptx ps1 rar rtf scr sys tar tmp txt vbs xls xlsm xlsx xml yaml";
/// Parts of the names of types whose values can look like an indicator, and are none that records have.
const OTHER_TYPES: [&str; 19] = [
    "mail",
    "filename",
    "file_name",
    "path",
    "mutex",
    "reg",
    "link",
    "comment",
    "text",
    "cert",
    "x509",
    "imphash",
    "ja3",
    "hassh",
    "agent",
    "user",
    "software",
    "pubkey",
    "authentihash",
];

/// A word may have a label, as in `sha256:1a2b`. `Ok` of nothing: it is ordinary text.
fn word(text: &str) -> Result<Vec<Indicator>, &'static str> {
    // The quotes of Windows-1252 have become U+FFFD too.
    let text = unwrap_pasted(text.trim_matches('\u{fffd}'));
    let emphasized = text
        .strip_prefix('_')
        .and_then(|rest| rest.trim_end_matches('.').strip_suffix('_'));
    let bare = emphasized
        .map_or(&*text, |inner| inner.trim_matches('_'))
        .trim_end_matches(['.', '!', '?', '^', '*', '\u{fffd}'])
        .trim_start_matches(['*', '.']);
    if bare.len() > MAX_WORD_BYTES || !bare.contains(char::is_alphanumeric) {
        return Ok(Vec::new());
    }
    if bare.contains('\u{fffd}') && (bare.contains(['.', ':']) || bare.len() >= 32) {
        return Err(NOT_UTF8);
    }
    let unbracketed = bare.trim_matches(['[', ']']);
    let after_label = bare.split_once([':', '=']).map_or("", |(_, value)| value);
    let forms = [bare, unbracketed, unbracketed.trim_end_matches(':'), after_label];
    let found = forms
        .into_iter()
        .filter(|form| !form.is_empty())
        .find_map(|form| value(form).transpose());
    let is_hex = |text: &str| text.len() >= 24 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_dotted = |text: &str| {
        text.split('.').count() == 4 && text.bytes().all(|byte| b"0123456789./:".contains(&byte))
    };
    match found {
        Some(found) => found,
        None if forms.into_iter().any(|form| is_hex(form) || is_dotted(form)) => Err(MALFORMED),
        None => Ok(Vec::new()),
    }
}

/// A port is dropped, and a URL may lack its scheme.
fn value(text: &str) -> Result<Option<Vec<Indicator>>, &'static str> {
    let host = text.split(['/', '?']).next().unwrap_or_default();
    let is_address = |c: char| c.is_ascii_hexdigit() || ".:/[]-*".contains(c);
    let indicator = match text.parse() {
        Ok(indicator) => Some(indicator),
        Err(_) if text.contains("://") => None,
        Err(_) if host.contains('@') && host.contains('.') => return Err(FILE_OR_MAIL),
        Err(_) => {
            if let Some(Ok(ends)) = text.chars().all(is_address).then(|| typed::ends(text)) {
                return Ok(Some(
                    ends.into_iter()
                        .map(|end| Indicator::Network(end.network))
                        .collect(),
                ));
            }
            let is_prefix = text[host.len()..]
                .bytes()
                .all(|byte| b"/0123456789".contains(&byte))
                && host.parse::<std::net::IpAddr>().is_ok();
            match host.rsplit_once(':') {
                _ if is_prefix => None,
                _ if host != text => format!("http://{text}").parse().ok(),
                Some((name, port)) if port.parse::<u16>().is_ok() => name.parse().ok(),
                _ => None,
            }
        }
    };
    let is_file = |ending: &str| FILE_ENDINGS.split_whitespace().any(|known| known == ending);
    match indicator {
        Some(Indicator::Name(name)) if name.as_str().rsplit('.').next().is_some_and(is_file) => {
            Err(FILE_OR_MAIL)
        }
        other => Ok(other.map(|indicator| vec![indicator])),
    }
}

pub fn is_indicator(text: &str) -> bool {
    word(&refang(text)).is_ok_and(|found| !found.is_empty())
}

/// A value that is one URL keeps its commas and brackets.
pub fn read_value(text: &str, place: usize, list: &mut List) -> bool {
    let plain = refang(text.trim());
    let is_url = plain.matches("://").count() == 1 && !plain.contains([' ', '\t', '\n', '\u{fffd}']);
    match plain.parse() {
        Ok(url @ Indicator::Url(_)) if is_url => list.add(place, Ok(vec![url])),
        _ => return read_text(text, place, list),
    }
    true
}

fn ends_url(c: char) -> bool {
    c.is_whitespace() || ";|\"`<>“”‘’".contains(c)
}

fn first_word(text: &str) -> &str {
    let mut words = text.split(|c: char| ends_url(c) || AMBIGUOUS.contains(&c));
    words.next().unwrap_or_default()
}

/// The URL at the start of `text`, if it is alone between quotes. `before` is the character before the text.
fn quoted_url(text: &str, before: char) -> Option<&str> {
    if !"\"'`<“‘".contains(before) {
        return None;
    }
    let is_end = |&(at, c): &(usize, char)| {
        at > MAX_WORD_BYTES
            || ends_url(c)
            || (c == '\'' && c == before && !text[at + 1..].starts_with(char::is_alphanumeric))
    };
    let (url, rest) = text.split_at(text.char_indices().find(is_end).map_or(text.len(), |(at, _)| at));
    let more = &url[first_word(url).len()..];
    let is_alone =
        !rest.starts_with(char::is_whitespace) && !more.contains("://") && !more.split(',').any(is_indicator);
    (is_alone && url.len() <= MAX_WORD_BYTES).then(|| url.trim_end_matches(','))
}

/// Whether `rest` may continue the path of the URL that it follows. `before` is the character before that URL.
fn may_continue_path(rest: &str, before: char) -> bool {
    let is_closed = before == '(' && rest.starts_with(')');
    let next = first_word(rest.trim_start_matches(AMBIGUOUS));
    !is_closed && !next.contains("://") && next.contains(|c: char| !".:!?*_]".contains(c))
}

/// Adds all indicators of a text. Returns whether it has one, or a word that is named as unusable.
pub fn read_text(text: &str, place: usize, list: &mut List) -> bool {
    let (plain, mut has_any) = (refang(text), false);
    // `refang` removes the quotes around a whole text.
    let mut next = text
        .trim_start()
        .chars()
        .next()
        .map(|first| (first, plain.as_str()));
    while let Some((before, rest)) = next {
        let mut taken = first_word(rest);
        let mut read = word(taken);
        let has_path = matches!(read.as_deref(), Ok([Indicator::Url(url)]) if url.path.is_some());
        if has_path && !taken.contains(['?', '#']) && rest[taken.len()..].starts_with(AMBIGUOUS) {
            if let Some(url) = quoted_url(rest, before) {
                (taken, read) = (url, word(url));
            } else if may_continue_path(&rest[taken.len()..], before) {
                // The shorter URL stays, because it finds all that the longer one would.
                list.add(place, Err(CUT_URL));
            }
        }
        has_any |= read != Ok(Vec::new());
        list.add(place, read);
        let mut after = rest[taken.len()..].chars();
        next = after.next().map(|separator| (separator, after.as_str()));
    }
    has_any
}

pub fn read_line(line: &str, number: usize, list: &mut List) {
    let line = line.trim();
    if line.is_empty() || line.starts_with(['#', ';', '!']) || line.starts_with("//") {
        return;
    }
    // In a sentence, it begins no comment.
    let is_entry = |text: &str| text.split_whitespace().all(is_indicator);
    let entry = [" #", "\t#"]
        .iter()
        .filter_map(|comment| Some(line.split_once(comment)?.0));
    let line = entry.filter(|text| is_entry(text)).min().unwrap_or(line);
    // A hosts file sends each name to such an address.
    let sinks = ["0.0.0.0 ", "0.0.0.0\t", "127.0.0.1 ", "127.0.0.1\t"];
    let line = sinks
        .iter()
        .find_map(|sink| line.strip_prefix(sink))
        .unwrap_or(line);
    if !read_text(line, number, list) {
        list.add(number, Err(NO_INDICATOR));
    }
}

/// MISP joins two types and their values with `|`, as in `filename|sha256`.
pub fn read_typed(type_: &str, value: &str, place: usize, list: &mut List) {
    let type_ = type_.to_lowercase();
    let types = Vec::from_iter(type_.split('|'));
    let is_other = |type_: &str| type_ == "port" || OTHER_TYPES.iter().any(|other| type_.contains(other));
    let values = Vec::from_iter(value.rsplitn(types.len(), '|'));
    let usable = types
        .iter()
        .rev()
        .zip(values)
        .filter(|(type_, _)| !is_other(type_));
    match Vec::from_iter(usable.map(|(_, value)| read_value(value, place, list)))[..] {
        [] => list.add(place, Err(OTHER_TYPE)),
        ref found if found.contains(&false) => list.add(place, Err(NO_INDICATOR)),
        _ => {}
    }
}

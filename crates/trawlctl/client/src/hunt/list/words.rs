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

/// Adds all indicators of a text. Returns whether it has one, or a word that is named as unusable.
pub fn read_text(text: &str, place: usize, list: &mut List) -> bool {
    let (text, mut has_any) = (refang(text), false);
    let is_separator = |c: char| c.is_whitespace() || ",;|\"'`<>()“”‘’".contains(c);
    for read in text.split(is_separator).map(word) {
        has_any |= read != Ok(Vec::new());
        list.add(place, read);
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

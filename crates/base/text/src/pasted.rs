//! Values as people paste them from reports, spreadsheets, chats and Trawl's own tables.

/// What reports write so that no program makes a link of a value, each with its meaning. In lower case.
const DEFANGED: [(&str, &str); 15] = [
    (" [.] ", "."),
    ("[.]", "."),
    ("(.)", "."),
    ("{.}", "."),
    (" [dot] ", "."),
    ("[dot]", "."),
    ("(dot)", "."),
    ("\\.", "."),
    ("[://]", "://"),
    ("[:]", ":"),
    ("[/]", "/"),
    ("[@]", "@"),
    ("[at]", "@"),
    ("hxxp://", "http://"),
    ("hxxps://", "https://"),
];
/// Each opening character with its closing one.
const WRAPPERS: [(char, char); 9] = [
    ('"', '"'),
    ('\'', '\''),
    ('`', '`'),
    ('<', '>'),
    ('(', ')'),
    ('“', '”'),
    ('„', '“'),
    ('‘', '’'),
    ('«', '»'),
];

/// Removes the white space and the quotes around a value, and the invisible characters that copying adds.
pub fn unwrap_pasted(text: &str) -> String {
    let is_invisible = |c: &char| matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}');
    let plain = |c: char| {
        if matches!(c, '\u{a0}' | '\u{202f}') {
            ' '
        } else {
            c
        }
    };
    let text: String = text.chars().filter(|c| !is_invisible(c)).map(plain).collect();
    let mut inner = text.trim();
    while let Some(unwrapped) = WRAPPERS.iter().find_map(|&(open, close)| {
        let rest = inner.strip_prefix(open)?.strip_suffix(close)?;
        // In `"a", "b"`, the outer quotes are no pair.
        (!rest.contains(close)).then_some(rest)
    }) {
        inner = unwrapped.trim();
    }
    inner.into()
}

/// Unwraps a value, and restores what a report has defanged, as in `hxxp://example[.]com`.
pub fn refang(text: &str) -> String {
    let mut text = unwrap_pasted(text);
    let mut lowered = text.to_ascii_lowercase();
    for (defanged, meaning) in DEFANGED {
        // A hunt refangs each cell of a large table, and few cells need a copy.
        if lowered.contains(defanged) {
            let (mut restored, mut end) = (String::new(), 0);
            for (start, _) in lowered.match_indices(defanged) {
                restored.extend([&text[end..start], meaning]);
                end = start + defanged.len();
            }
            text = restored + &text[end..];
            lowered = text.to_ascii_lowercase();
        }
    }
    text
}

/// The refanged values of a list that is separated by commas, semicolons or white space.
pub fn split_list(text: &str) -> Vec<String> {
    let text = refang(text);
    let values = text.split(|c: char| c.is_whitespace() || matches!(c, ',' | ';'));
    values
        .map(unwrap_pasted)
        .filter(|value| !value.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restores_what_reports_have_defanged() {
        for (pasted, meant) in [
            ("\u{feff} “evil[.]exam\u{200b}ple”\u{a0}\r\n", "evil.example"),
            ("<hXXps[://]a(.)b[DOT]c[:]8443/Ä>", "https://a.b.c:8443/Ä"),
            ("192 [.] 0\\.2{.}1", "192.0.2.1"),
            ("[2001:db8::1]:443", "[2001:db8::1]:443"),
        ] {
            assert_eq!(refang(pasted), meant);
        }
    }

    #[test]
    fn list_may_have_any_separator_and_quotes() {
        for list in ["a,b", "a, b,", " a\tb\r\n", "\"a\"; \"b\"", "(a b)", "'a,b'"] {
            assert_eq!(split_list(list), ["a", "b"], "{list}");
        }
    }
}

//! The names that Suricata and logrotate give to logs.

use anyhow::{anyhow, bail, ensure};

/// Endings of rotated logs that were compressed.
const COMPRESSED: [&str; 7] = [".gz", ".zst", ".xz", ".bz2", ".lz4", ".zip", ".Z"];
/// Most digits in the number of a thread. A longer number is a date.
const MAX_THREAD_DIGITS: usize = 4;

/// One component of a path.
#[derive(Clone, Debug)]
pub struct NamePattern(glob::Pattern);

/// Whether the text has a wildcard or a date field.
pub fn is_pattern(text: &str) -> bool {
    text.contains(['*', '?', '[', '%'])
}

pub fn is_compressed(name: &str) -> bool {
    COMPRESSED.iter().any(|ending| name.ends_with(ending))
}

pub fn without_compression(name: &str) -> &str {
    let stem = COMPRESSED.iter().find_map(|ending| name.strip_suffix(ending));
    stem.unwrap_or(name)
}

/// The names that a file may have had before a rotation appended a number, a date or the ending of a compression.
pub fn before_rotation(name: &str) -> impl Iterator<Item = &str> {
    let plain = without_compression(name);
    let stem = plain.trim_end_matches(|letter: char| letter.is_ascii_digit() || ".-_:T".contains(letter));
    let ends = plain.match_indices(['.', '-', '_']).map(|(end, _)| end);
    let names = ends
        .filter(move |end| *end >= stem.len())
        .map(|end| &plain[..end]);
    names.chain((plain != name).then_some(plain))
}

impl NamePattern {
    /// With the wildcards of the shell and the date fields of `strftime`.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        ensure!(
            !text.contains("**"),
            "** is not supported; write one * for each directory"
        );
        let (mut glob, mut letters) = (String::new(), text.chars());
        while let Some(letter) = letters.next() {
            match letter {
                '%' => glob += &date_field(letters.next())?.replace('0', "[0-9]"),
                letter => glob.push(letter),
            }
        }
        while glob.contains("**") {
            glob = glob.replace("**", "*");
        }
        let pattern = glob::Pattern::new(&glob);
        Ok(Self(pattern.map_err(|error| {
            anyhow!("{text} is not a valid pattern: {}", error.msg)
        })?))
    }

    /// The name of one file. That of a thread's log stands for the logs of all threads.
    pub fn plain(name: &str) -> anyhow::Result<Self> {
        let name = without_thread(name)
            .filter(|name| name.contains('.'))
            .unwrap_or(name.into());
        Ok(Self(glob::Pattern::new(&glob::Pattern::escape(&name))?))
    }

    pub fn matches(&self, name: &str) -> bool {
        let options = glob::MatchOptions {
            require_literal_leading_dot: true,
            ..glob::MatchOptions::new()
        };
        self.0.matches_with(name, options)
    }

    /// Whether Suricata writes a file of this name when the pattern is its `filename`.
    pub fn matches_log(&self, name: &str) -> bool {
        !is_compressed(name)
            && (self.matches(name) || without_thread(name).is_some_and(|name| self.matches(&name)))
    }
}

/// What `strftime` makes of `%` and this letter, as a pattern in which `0` is any digit.
fn date_field(letter: Option<char>) -> anyhow::Result<&'static str> {
    Ok(match letter {
        Some('Y' | 'G') => "0000",
        Some('j') => "000",
        Some('y' | 'g' | 'C' | 'm' | 'd' | 'H' | 'I' | 'M' | 'S' | 'U' | 'V' | 'W') => "00",
        Some('u' | 'w') => "0",
        Some('e' | 'k' | 'l') => "?0",
        Some('s') => "0000000000",
        Some('F') => "0000-00-00",
        Some('T') => "00:00:00",
        Some('R') => "00:00",
        Some('z') => "[+-]0000",
        Some('a' | 'A' | 'b' | 'B' | 'h' | 'p' | 'P' | 'Z') => "?*",
        Some('%') => "%",
        _ => bail!(
            "%{} is not a supported date field; write * in its place, or %% for a percent sign",
            String::from_iter(letter)
        ),
    })
}

/// With `threaded: true`, `eve.json` becomes `eve.1.json`, and `eve` becomes `eve.1`.
fn without_thread(name: &str) -> Option<String> {
    let is_thread = |part: &str| {
        (1..=MAX_THREAD_DIGITS).contains(&part.len()) && part.bytes().all(|b| b.is_ascii_digit())
    };
    let (front, last) = name.rsplit_once('.')?;
    match front.rsplit_once('.') {
        Some((stem, number)) => is_thread(number).then(|| format!("{stem}.{last}")),
        None => is_thread(last).then(|| front.into()),
    }
}

/// What stays of a name from one rotation to the next. A short number after a letter stays, as in `eth0`.
pub fn without_numbers(name: &str) -> String {
    fn word(word: &str) -> &str {
        let is_digit = |letter: char| letter.is_ascii_digit();
        // An ISO 8601 date has a T before its time.
        if word.starts_with(is_digit) && word.chars().all(|c| is_digit(c) || matches!(c, 'T' | 'Z')) {
            return "";
        }
        let letters = word.trim_end_matches(is_digit);
        if word.len() - letters.len() >= 4 {
            letters
        } else {
            word
        }
    }
    name.split(|letter: char| !letter.is_alphanumeric())
        .map(word)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_the_names_that_suricata_makes_of_it() {
        for (pattern, logs, others) in [
            (
                "eve.json",
                "eve.json eve.1.json eve.128.json",
                "eve.json.1 eve.x.json eve.20260101.json eve..json",
            ),
            (
                "eve.2.json",
                "eve.1.json eve.2.json eve.json",
                "eve-1.json eve.1.json.1",
            ),
            ("eve", "eve eve.3", "eve.json"),
            (
                "eve-%Y%m%d.json",
                "eve-20261229.json eve-20261229.4.json",
                "eve-2026.json eve-stats.json",
            ),
            (
                "eve-%F-%H:%M.json",
                "eve-2026-12-29-09:05.json",
                "eve-2026-12-29.json",
            ),
            (
                "eve.json.%s",
                "eve.json.1798536000 eve.json.2.1798536000",
                "eve.json.1",
            ),
            ("%a%b*-100%%.log", "TueDec-100%.log", "TueDec-100.log"),
            ("eve*", "eve.json eve-a.json eve.json.1", "eve.json.2.gz fast.log"),
            ("*.json", "a.json", ".a.json a.json.zst"),
            ("eve-[ab]?.json", "eve-a1.json", "eve-c1.json"),
        ] {
            let parsed = match is_pattern(pattern) {
                true => NamePattern::parse(pattern).unwrap(),
                false => NamePattern::plain(pattern).unwrap(),
            };
            logs.split(' ')
                .for_each(|name| assert!(parsed.matches_log(name), "{pattern} {name}"));
            others
                .split(' ')
                .for_each(|name| assert!(!parsed.matches_log(name), "{pattern} {name}"));
        }
    }

    #[test]
    fn names_what_is_wrong_with_a_pattern() {
        for (pattern, words) in [
            ("eve-%Q", "%Q is not a supported date field"),
            ("eve%", "% is not a supported"),
            ("eve[", "not a valid pattern"),
            ("**", "one *"),
        ] {
            let error = NamePattern::parse(pattern).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn generations_of_a_log_differ_only_in_numbers() {
        let same = "eve.json.1 eve.json-20260101 eve-2026-01-01T10:00.json eve20260101.json eve.7.json";
        same.split(' ')
            .for_each(|name| assert_eq!(without_numbers(name), without_numbers("eve.json"), "{name}"));
        for [one, other] in [
            ["eve-eth0.json", "eve-eth1.json"],
            ["eve.json", "eve-dns.json"],
            ["eve.json", "eve.json.1.gz"],
        ] {
            assert_ne!(without_numbers(one), without_numbers(other));
        }
    }
}

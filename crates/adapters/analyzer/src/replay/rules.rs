//! Chooses the rules of a hunt: refuses those that could run code or touch files, and adds those that set their bits.

#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::io::{self, BufRead};

use sha2::{Digest, Sha256};

use super::messages::RejectedRule;

/// The name under which Suricata gets [`Selection::text`].
pub const FILE: &str = "hunt.rules";
/// Suricata reads a longer line in pieces, and takes each for a rule.
const MAX_RULE_BYTES: usize = 8190;
/// The starts of the keywords that run Lua, or read or write files.
const REFUSED: [&str; 9] = [
    "lua",
    "dataset",
    "datarep",
    "datajson",
    "filemd5",
    "filesha",
    "filestore",
    "iprep",
    "tls.store",
];
/// The keywords that do not change what a rule matches.
const DESCRIPTIVE: [&str; 7] = [
    "msg",
    "rev",
    "metadata",
    "reference",
    "classtype",
    "priority",
    "target",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Its first line, counted from 1.
    pub line: u32,
    pub sid: Option<u32>,
    /// On one line.
    text: String,
}

/// A flowbit, or an xbit or a hostbit, which share their names.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Bit {
    is_of_flow: bool,
    name: String,
}

/// Passes on the rules of a file.
///
/// # Errors
/// It cannot be read.
pub fn each(file: impl BufRead, mut take: impl FnMut(Rule)) -> io::Result<()> {
    trawl_content::rules::filter(file, io::sink(), |rule| {
        take(Rule {
            line: rule.line,
            sid: rule.sid(),
            text: rule.text().trim().into(),
        });
        true
    })
}

/// The rules of a text as people save it: with any line ends, and indented or not.
pub fn parse(text: &str) -> Vec<Rule> {
    let text = text
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    let (mut plain, mut is_continued) = (String::new(), false);
    for line in text.lines() {
        plain.extend([if is_continued { line } else { line.trim_start() }, "\n"]);
        is_continued = line.trim_end().ends_with('\\');
    }
    let mut rules = Vec::new();
    each(plain.as_bytes(), |rule| rules.push(rule)).expect("a text in memory can be read");
    rules
}

impl Rule {
    /// Each keyword in lower case, with its value. A semicolon within a value is escaped, so every other one ends an option.
    fn options(&self) -> impl Iterator<Item = (String, &str)> {
        let (mut previous, options) = (' ', self.text.split_once('(').unwrap_or_default().1);
        let options =
            options.split(move |next| std::mem::replace(&mut previous, next) != '\\' && next == ';');
        options.map(|option| {
            let (keyword, value) = option.split_once(':').unwrap_or((option, ""));
            (keyword.trim().to_ascii_lowercase(), value.trim())
        })
    }

    fn action(&self) -> String {
        let first = self.text.split_whitespace().next();
        first.unwrap_or_default().to_ascii_lowercase()
    }

    /// Why no hunt runs it.
    fn refusal(&self) -> Option<String> {
        let is_refused = |keyword: &String| {
            let mut words = keyword.split(|c: char| !c.is_ascii_alphanumeric() && !"_.$".contains(c));
            words.any(|word| {
                REFUSED
                    .iter()
                    .any(|start| word.replace('_', ".").starts_with(start))
            })
        };
        // Suricata takes all after the seventh word for options, with or without a bracket.
        let header = self
            .text
            .split('(')
            .next()
            .unwrap_or_default()
            .to_ascii_lowercase();
        if header.len() == self.text.len() || header.contains([';', '"']) || is_refused(&header) {
            Some("not a rule with its options in brackets".into())
        } else if let Some(keyword) = self.options().map(|(keyword, _)| keyword).find(is_refused) {
            let keyword = trawl_api::clean(&keyword, 32);
            Some(format!(
                "a hunt refuses {keyword}, as it does all that runs Lua, or reads or writes files"
            ))
        } else if self.text.len() > MAX_RULE_BYTES {
            Some("longer than 8 KiB".into())
        } else if self.text.contains(|c: char| c.is_ascii_control() && c != '\t') || self.text.ends_with('\\')
        {
            Some("has a control character, or ends with a backslash".into())
        } else {
            self.sid.is_none().then(|| "not a rule with a sid".into())
        }
    }

    fn bits(&self, verbs: &[&str]) -> Vec<Bit> {
        let mut bits = Vec::new();
        for (keyword, value) in self.options().filter(|(keyword, _)| keyword.ends_with("bits")) {
            let mut words = value.split(',').map(str::trim);
            if words.next().is_some_and(|verb| verbs.contains(&verb)) {
                bits.extend(words.next().unwrap_or_default().split('|').map(|name| Bit {
                    is_of_flow: keyword == "flowbits",
                    name: name.trim().into(),
                }));
            }
        }
        bits
    }

    /// Whether it can change what another rule matches.
    pub fn may_support(&self) -> bool {
        self.text.contains("bits") || self.is_pass()
    }

    pub fn is_pass(&self) -> bool {
        self.action() == "pass"
    }

    pub fn can_alert(&self) -> bool {
        let is_silent = |(keyword, value): (String, &str)| {
            keyword == "noalert" || (keyword.ends_with("bits") && value == "noalert")
        };
        !matches!(self.action().as_str(), "pass" | "config") && !self.options().any(is_silent)
    }

    /// Stays the same when only the description of the rule changes.
    pub fn fingerprint(&self) -> u64 {
        let mut hash = Sha256::new_with_prefix(self.text.split('(').next().unwrap_or_default());
        for (keyword, value) in self
            .options()
            .filter(|(keyword, _)| !DESCRIPTIVE.contains(&keyword.as_str()))
        {
            [&keyword, ":", value, ";"]
                .iter()
                .for_each(|part| hash.update(part));
        }
        let first = hash.finalize().into_iter().take(8);
        first.fold(0, |number, byte| number << 8 | u64::from(byte))
    }

    /// A rule that rejects would send packets, even from a file.
    fn harmless_text(&self) -> String {
        let action = self.action();
        match action.starts_with("reject") || action.starts_with("drop") {
            true => format!("alert{}", self.text.trim_start_matches(char::is_alphabetic)),
            false => self.text.clone(),
        }
    }

    fn place(&self, is_wanted: bool) -> String {
        let sid = self.sid.map(|sid| format!(", sid {sid}")).unwrap_or_default();
        match is_wanted {
            true => format!("line {}{sid}", self.line),
            false => format!("a rule of the tap that the others need{sid}"),
        }
    }
}

/// The rules that Suricata gets.
#[derive(Debug, Default)]
pub struct Selection {
    /// The wanted ones, and then the supporting ones.
    rules: Vec<Rule>,
    wanted: usize,
    /// One sentence for each rule that is left out.
    pub refused: Vec<String>,
}

impl Selection {
    /// Adds, among `others`, the rules that change a bit which a chosen rule tests, and those that pass traffic.
    pub fn new(wanted: Vec<Rule>, others: &[Rule]) -> Self {
        let (mut selection, mut sids) = (Self::default(), HashSet::new());
        for rule in wanted {
            sids.insert(rule.sid);
            selection.add(rule, true);
        }
        selection.wanted = selection.rules.len();
        let mut setters = HashMap::<Bit, Vec<&Rule>>::new();
        for rule in others {
            for bit in rule.bits(&["set", "unset", "toggle"]) {
                setters.entry(bit).or_default().push(rule);
            }
        }
        let (mut needed, mut next) = (Vec::from_iter(others.iter().filter(|rule| rule.is_pass())), 0);
        loop {
            for rule in needed.into_iter().filter(|rule| sids.insert(rule.sid)) {
                selection.add(rule.clone(), false);
            }
            let Some(rule) = selection.rules.get(next) else {
                return selection;
            };
            let tested = rule.bits(&["isset", "isnotset"]).into_iter();
            (needed, next) = (
                tested.filter_map(|bit| setters.remove(&bit)).flatten().collect(),
                next + 1,
            );
        }
    }

    fn add(&mut self, rule: Rule, is_wanted: bool) {
        match rule.refusal() {
            Some(cause) => self.refused.push(format!("{}: {cause}", rule.place(is_wanted))),
            None => self.rules.push(rule),
        }
    }

    /// The numbers of the wanted rules, and of the supporting ones.
    pub fn counts(&self) -> (u64, u64) {
        (self.wanted as u64, (self.rules.len() - self.wanted) as u64)
    }

    pub fn wanted_sids(&self) -> HashSet<u32> {
        self.rules[..self.wanted]
            .iter()
            .filter_map(|rule| rule.sid)
            .collect()
    }

    /// With one rule on each line.
    pub fn text(&self) -> String {
        self.rules
            .iter()
            .map(|rule| rule.harmless_text() + "\n")
            .collect()
    }

    /// Names a rule of [`Self::text`] by its place in the user's file. Also returns whether it is a wanted one.
    pub fn describe(&self, rejected: &RejectedRule) -> (String, bool) {
        let index = rejected.line.parse::<usize>().unwrap_or(0).wrapping_sub(1);
        let place = self.rules.get(index).map(|rule| rule.place(index < self.wanted));
        let place = place.unwrap_or_else(|| "a rule".into());
        (format!("{place}: {}", rejected.cause), index < self.wanted)
    }
}

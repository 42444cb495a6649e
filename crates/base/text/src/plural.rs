//! Numbers with their nouns.

/// `1 rule`, `2 rules`.
pub fn counted(count: impl ToString, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// `1 packet was`, `2 packets were`. `rest` follows the noun, and is given for the singular and for the plural.
pub fn counted_with_verb(count: impl ToString, noun: &str, rest: [&str; 2]) -> String {
    let count = count.to_string();
    let rest = rest[usize::from(count != "1")];
    format!("{} {rest}", counted(count, noun))
}

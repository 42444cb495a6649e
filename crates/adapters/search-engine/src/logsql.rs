//! Writes plans in LogsQL, the query language of VictoriaLogs. Text enters a query through [`quote`] alone.

pub mod groups;

use std::fmt::Display;

use jiff::Timestamp;
use trawl_search::delivery::Check;
use trawl_search::filter::Id;
use trawl_search::plan::{Detail, Field, Hint, Predicate, Value, mention_word};
use trawl_search::row::FORMAT;

/// The fields of a stream, whose rows the engine keeps together, and skips in a search for others.
const STREAM_FIELDS: [Field; 3] = [Field::Sender, Field::Type, Field::TapName];
/// The latest time that is sent to the engine, in the year 2255. The engine stores nanoseconds in 63 bits.
pub(crate) const LAST_TIME: Timestamp = Timestamp::constant(9_000_000_000, 0);

/// A string literal, which LogsQL reads as Go does.
pub fn quote(text: impl Display) -> String {
    let mut quoted = String::from('"');
    for character in text.to_string().chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            ' '..='~' => quoted.push(character),
            ..='\u{ffff}' => quoted += &format!("\\u{:04x}", u32::from(character)),
            _ => quoted += &format!("\\U{:08x}", u32::from(character)),
        }
    }
    quoted + "\""
}

fn list(values: impl IntoIterator<Item = impl Display>) -> String {
    Vec::from_iter(values.into_iter().map(quote)).join(",")
}

/// The words `from` and `to` have a meaning in LogsQL.
fn name(field: Field) -> String {
    match field {
        Field::From | Field::To | Field::Count => quote(field.name()),
        _ => field.name().into(),
    }
}

/// The value of the parameter `_stream_fields`.
pub fn stream_fields() -> String {
    format!("format,{}", STREAM_FIELDS.map(Field::name).join(","))
}

/// Trawl's rows that match.
pub fn rows(predicate: &Predicate) -> String {
    let (mut streams, mut rest) = (format!("format={}", quote(FORMAT)), String::new());
    for part in predicate.parts() {
        match part {
            Predicate::OneOf(field, values) if STREAM_FIELDS.contains(field) => {
                streams += &format!(",{} in ({})", quote(field.name()), list(values));
            }
            other => rest += &format!(" {}", condition(other)),
        }
    }
    format!("{{{streams}}}{rest}")
}

/// The fields that the rows of alerts without addresses lack up to 0.4.0, each with its key in the details.
const IN_DETAILS: [(Field, &str); 2] = [(Field::RuleId, "signature_id"), (Field::Severity, "severity")];

pub(crate) fn condition(predicate: &Predicate) -> String {
    match in_details(predicate) {
        Some(older) => format!(
            "({} OR {})",
            of_fields(predicate),
            of_fields(&Predicate::addressless_alerts().and(older))
        ),
        None => of_fields(predicate),
    }
}

/// The same test of the details, for a field of [`IN_DETAILS`].
fn in_details(predicate: &Predicate) -> Option<Predicate> {
    let among = |field: &Field, numbers: &mut dyn Iterator<Item = u64>| {
        let (_, key) = IN_DETAILS.iter().find(|(own, _)| own == field)?;
        Some(Predicate::details(Detail::Number(
            key,
            numbers.flat_map(u32::try_from).collect(),
        )))
    };
    match predicate {
        Predicate::OneOf(field, values) => among(field, &mut values.iter().filter_map(Value::number)),
        // Only the lowest severities are a range, which has no end.
        Predicate::Between(field @ Field::Severity, range) => {
            among(field, &mut (0..*range.start())).map(Predicate::negated)
        }
        _ => None,
    }
}

fn of_fields(predicate: &Predicate) -> String {
    let joined =
        |parts: &[Predicate], word| format!("({})", Vec::from_iter(parts.iter().map(condition)).join(word));
    match predicate {
        Predicate::All(parts) if parts.is_empty() => "*".into(),
        Predicate::Any(parts) if parts.is_empty() => "!*".into(),
        Predicate::All(parts) => joined(parts, " "),
        Predicate::Any(alternatives) => joined(alternatives, " OR "),
        Predicate::Not(inner) => format!("!({})", condition(inner)),
        Predicate::OneOf(field, values) => match values.as_slice() {
            [value] => format!("{}:={}", name(*field), quote(value)),
            _ => format!("{}:in({})", name(*field), list(values)),
        },
        // The engine takes 16 KiB in a query, which is fewer than 500 ids.
        Predicate::Among(field, listed) => {
            format!("{0}:in({1} | fields {0})", name(*field), rows(&listed.source))
        }
        Predicate::Present(field) => format!("{}:*", name(*field)),
        Predicate::Between(field, range) => match range.end() {
            &u64::MAX => format!("{}:>={}", name(*field), range.start()),
            end => format!("{}:range[{}, {end}]", name(*field), range.start()),
        },
        Predicate::InNetwork(field, network) => match network.get().addr().is_ipv4() {
            true => format!("{}:ipv4_range({})", name(*field), quote(network)),
            // The engine takes an IPv4 address for one in ::ffff:0:0/96.
            false => format!("({0}:ipv6_range({1}) {0}:~\":\")", name(*field), quote(network)),
        },
        Predicate::During(since, until) => format!("_time:[{}, {})", time(*since), time(*until)),
        Predicate::NameOrBelow(below) => {
            let pattern = format!(r"\.{}$", regex::escape(below.as_str()));
            format!("(name:={} OR name:~{})", quote(below), quote(pattern))
        }
        Predicate::NameLike(pattern) => format!("(name:* name:~{})", quote(&pattern.0)),
        // The end of such a range is not a part of it.
        Predicate::Ids(range) => format!(
            "id:string_range({}, {})",
            quote(Id(*range.start())),
            quote(format_args!("{}0", Id(*range.end())))
        ),
        Predicate::Log(names) => {
            let start = |log| format!("_msg:={}*", quote(format_args!(r#"{{"log":{{"name":"{log}""#)));
            // The type spares the engine the details of all other rows.
            let starts = Vec::from_iter(names.iter().map(start)).join(" OR ");
            format!("(observation_type:=log ({starts}))")
        }
        Predicate::Answered => format!("(observation_type:=dns _msg:{})", quote(r#""response_code":"#)),
        Predicate::FoundLater => format!(
            "(observation_type:in(signature, log) _msg:{})",
            quote(Predicate::FOUND_LATER)
        ),
        Predicate::Details(pattern) => {
            let matches = format!("_msg:~{}", quote(pattern.detail.pattern()));
            // A phrase lets the engine skip blocks, or at least is tested much faster than a pattern.
            let any = |phrases: Vec<String>| format!("({})", phrases.join(" OR "));
            let phrase = match pattern.detail.hint() {
                Some(Hint::Word(word)) => format!("_msg:{}", quote(word)),
                Some(Hint::Address(address)) => {
                    let older = address.is_ipv4().then(|| format!("_msg:{}", quote(address)));
                    mentioned(
                        &format!("mentions:{}", mention_word(address)),
                        &older.unwrap_or_default(),
                    )
                }
                Some(Hint::Domains(domains)) => {
                    let [own, older] = [("mentions:", ""), ("_msg:i(", ")")].map(|(before, after)| {
                        any(domains
                            .iter()
                            .map(|domain| format!("{before}{}{after}", quote(domain)))
                            .collect())
                    });
                    mentioned(&own, &older)
                }
                _ => return matches,
            };
            format!("({phrase} {matches})")
        }
    }
}

/// Applies `own` to the rows that list what their DNS answers or their DHCP mention, and `older` to the rows of 0.4.0.
fn mentioned(own: &str, older: &str) -> String {
    format!("({own} OR (!has_mentions:=1 {older}))")
}

/// With all digits: the engine takes a time without them for the whole second.
fn time(time: Timestamp) -> String {
    let bounded = time.clamp(Timestamp::UNIX_EPOCH, LAST_TIME);
    format!("{bounded:.9}")
}

/// The rows of some inserts.
pub fn inserted(sender: &str, check: &Check) -> String {
    let bounds = check.receipts.iter().min().zip(check.receipts.iter().max());
    let (first, last) = bounds.unwrap_or((&0, &0));
    let listed = match check.receipts.is_empty() {
        true => Predicate::TRUE,
        false => Predicate::numbers(Field::Receipt, check.receipts.iter().copied()),
    };
    rows(&Predicate::all([
        Predicate::texts(Field::Sender, [sender]),
        Predicate::within(check.span),
        // The range lets the engine skip blocks by their headers.
        Predicate::Between(Field::Receipt, *first..=*last),
        listed,
    ]))
}

//! Writes a [`Grouping`] as pipes.

use trawl_events::details::ObservationType::{Dns, Http, Signature, Tls};
use trawl_search::plan::{Extraction, Field, Grouping, HASH, Key, Measure, PATH, Predicate, SUBTYPES, Sort};

use super::{IN_DETAILS, condition, name, quote};

/// The query for the groups of the `matching` rows. It asks for one group beyond the limit.
pub fn query(matching: &str, grouping: &Grouping) -> String {
    let groups = match grouping.keys.as_slice() {
        [Key::EitherAddress] => by_either_address(matching),
        keys => format!("{matching}{}{}", derive(keys), stats(grouping)),
    };
    groups + &sort(grouping)
}

/// Pipes that give each row the keys that it does not store.
pub fn derive(keys: &[Key]) -> String {
    let extract = |extraction: &Extraction, key: Key| {
        let pattern = format!(r#"{}(?P<{}>[^"]*)"#, extraction.before, key.name());
        let rows = condition(&Predicate::types(extraction.types));
        format!(" | extract_regexp if ({rows}) {} from _msg", quote(pattern))
    };
    let set = |rows: Predicate, text: &str, key: Key| {
        format!(
            " | format if ({}) {} as {}",
            condition(&rows),
            quote(text),
            key.name()
        )
    };
    let pipes = keys.iter().map(|&key| match key {
        Key::Field(Field::Subtype) => SUBTYPES.iter().map(|subtype| extract(subtype, key)).collect(),
        Key::Field(field @ (Field::RuleId | Field::Severity)) => {
            let keys = IN_DETAILS.iter().filter(|(own, _)| *own == field);
            let patterns =
                keys.map(|(_, detail)| quote(format_args!(r#""{detail}":(?P<{}>[0-9]+)"#, key.name())));
            let rows = condition(&Predicate::addressless_alerts());
            patterns
                .map(|pattern| format!(" | extract_regexp if ({rows}) {pattern} from _msg"))
                .collect()
        }
        Key::Field(_) | Key::Bucket(_) | Key::EitherAddress => String::new(),
        Key::Peer(host) => {
            set(Predicate::TRUE, "<flow.source.ip>", key)
                + &set(
                    Predicate::address(Field::SourceIp, host),
                    "<flow.destination.ip>",
                    key,
                )
        }
        Key::Service => format!(
            " | math min(flow.source.port, flow.destination.port) as {}",
            key.name()
        ),
        Key::OwnType => [Dns, Tls, Http]
            .map(|type_| set(Predicate::eve_logs(type_.eve_log()), type_.as_str(), key))
            .concat(),
        Key::NameUnlessAlert => set(Predicate::types(&[Signature]), "", key),
        Key::Path => extract(&PATH, key),
        Key::Hash => extract(&HASH, key),
    });
    pipes.collect()
}

/// Keeps one row for each pair of addresses from which [`derive`] can get a `listed` peer, and every row for another key. Deriving
/// the peer of every row would take several times as long as finding the rows.
pub fn pair_filter(key: Key, listed: &str) -> String {
    let [source, destination] = [Field::SourceIp, Field::DestinationIp].map(Field::name);
    match key {
        Key::Peer(_) => {
            format!(" ({source}:{listed} OR {destination}:{listed}) | uniq by ({source}, {destination})")
        }
        _ => String::new(),
    }
}

fn by_either_address(matching: &str) -> String {
    let by = |side: &str| {
        format!("stats by (flow.{side}.ip) count_uniq_hash(id) own | rename flow.{side}.ip address")
    };
    format!(
        "{matching} | {} | union ({matching} !flow.source.ip:eq_field(flow.destination.ip) | {}) \
         | stats by (address) sum(own) total",
        by("source"),
        by("destination"),
    )
}

fn names(keys: &[Key]) -> String {
    Vec::from_iter(keys.iter().map(|key| quote(key.name()))).join(",")
}

fn stats(Grouping { keys, measures, .. }: &Grouping) -> String {
    if measures.is_empty() {
        return format!(" | uniq by ({})", names(keys));
    }
    let has_sum = measures.iter().any(|measure| matches!(measure, Measure::Sum(_)));
    let (mut functions, mut measured, mut after) = (Vec::new(), Vec::new(), String::new());
    for &measure in measures {
        let result = measure.name();
        let mut of = |function: &str, field: Field| {
            measured.push(Key::Field(field));
            format!("{function}({}) {result}", name(field))
        };
        functions.push(match measure {
            Measure::Rows => format!("count() {result}"),
            Measure::Records if has_sum => format!("count() {result}"),
            Measure::Records => format!("count_uniq_hash(id) {result}"),
            Measure::RecordsUpTo(most) => {
                after += &format!(r#" | format if ({result}:>={most}) "<stored>" as {result}"#);
                format!("count_uniq_hash(id) limit {most} as {result}, count() stored")
            }
            Measure::Sum(field) => of("sum", field),
            Measure::Least(field) => of("min", field),
            Measure::Greatest(field) => of("max", field),
            Measure::Earliest => format!("min(_time) {result}"),
            Measure::Latest => format!("max(_time) {result}"),
            Measure::FirstId => {
                after += &format!(r#" | extract '"id":"<{result}>"' from first_row"#);
                "row_min(_time, id) first_row".into()
            }
            Measure::NewestRow => format!("row_max(_time) {result}"),
        });
    }
    let once = match has_sum {
        true => format!(
            " | uniq by (id, _time, sender, {}, {})",
            names(keys),
            names(&measured)
        ),
        false => String::new(),
    };
    let by = keys.iter().map(|key| match key {
        Key::Bucket(seconds) => format!("_time:{seconds}s"),
        _ => quote(key.name()),
    });
    let by = match Vec::from_iter(by).join(",") {
        none if none.is_empty() => none,
        keys => format!("by ({keys}) "),
    };
    format!("{once} | stats {by}{}{after}", functions.join(", "))
}

fn sort(grouping: &Grouping) -> String {
    if grouping.order.is_empty() {
        return String::new();
    }
    let mut pipes = String::new();
    let order = grouping.order.iter().map(|sort| match sort {
        Sort::Ascending(key) => quote(key.name()),
        Sort::Descending(measure) => format!("{} desc", measure.name()),
        Sort::Nearest(time) => {
            pipes += &format!(
                " | math abs(earliest / 1e9 - {}) as distance",
                time.as_second().max(0)
            );
            "distance".into()
        }
        Sort::Longest => {
            pipes += " | math greatest - least as length";
            "length desc".into()
        }
    });
    let order = format!("{},{}", Vec::from_iter(order).join(","), names(&grouping.keys));
    for (share, keys) in &grouping.shares {
        pipes += &format!(" | first {share} by ({order}) partition by ({})", names(keys));
    }
    let limit = grouping.limit.map(|limit| format!(" limit {}", limit + 1));
    format!("{pipes} | sort by ({order}){}", limit.unwrap_or_default())
}

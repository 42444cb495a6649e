//! Reads a search as people type and paste it, for every command, page and list. What can match nothing is refused.

mod addresses;
mod names;
#[cfg(test)]
mod tests;
mod words;

use std::fmt::Display;
use std::sync::LazyLock;

use jiff::Timestamp;
use regex::Regex;
use trawl_events::details::ObservationType::{self, Dns, File, Http, Log, Notice, Signature, Tls};
use trawl_text::{TypedTime, shift, split_list};

use crate::Filter;
use crate::filter::{MAX_VALUES, ValueError, Word, parse_type};
use crate::request::{InvalidRequest, Request, invalid};
use crate::timeline::REACH;
pub use addresses::{address, ends, flow, ports};
pub(crate) use names::in_ascii;
pub use words::describe;

/// The values of a list, without the words that reports and tables put before them, as in `sha256: 1a2b`.
fn values(text: &str, labels: &[&str]) -> Vec<String> {
    let is_label = |word: &str| labels.iter().any(|label| label.eq_ignore_ascii_case(word));
    let unlabelled = split_list(text).into_iter().filter_map(|value| {
        let (label, rest) = value.split_once([':', '=']).unwrap_or((&value, ""));
        Some(if is_label(label) {
            rest.into()
        } else {
            value.clone()
        })
        .filter(|value: &String| !value.is_empty())
    });
    unlabelled.collect()
}

/// A text without any value gets the error of an empty one, because ignoring it would widen the search.
fn list<T>(
    text: &str,
    labels: &[&str],
    parse: impl Fn(&str) -> Result<T, ValueError>,
) -> Result<Vec<T>, ValueError> {
    match values(text, labels).as_slice() {
        [] => Ok(vec![parse("")?]),
        values => values.iter().map(|value| parse(value)).collect(),
    }
}

/// Such as `2013504`, `sid:2013504;` or `[1:2013504:7]`, as Suricata's fast.log has it.
///
/// # Errors
/// [`ValueError::Rule`].
pub fn rule(text: &str) -> Result<u32, ValueError> {
    let [rule] = <[u32; 1]>::try_from(rules(text)?).or(Err(ValueError::Rule))?;
    Ok(rule)
}

fn rules(text: &str) -> Result<Vec<u32>, ValueError> {
    static OTHER_NUMBERS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?i)\b(rev|gid)[:= ]+\d+").expect("a fixed pattern"));
    list(&OTHER_NUMBERS.replace_all(text, ""), &["sid", "rule"], |value| {
        // Nearly every rule has the generator 1. In `2013504:7`, the second number is a revision.
        match Vec::from_iter(value.trim_matches(['[', ']']).split(':'))[..] {
            [id] | ["1", id] | ["1", id, _] => id.parse().or(Err(ValueError::Rule)),
            _ => Err(ValueError::Rule),
        }
    })
}

fn severity(text: &str) -> Result<u8, ValueError> {
    text.trim_end_matches(':')
        .parse()
        .ok()
        .filter(|level| *level > 0)
        .ok_or(ValueError::Severity)
}

pub(crate) fn ja4(text: &str) -> Result<Word, ValueError> {
    static FORM: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i-u)^([a-z][a-z0-9]{2}[di][0-9]{4})(\w\w)(_[0-9a-f]{12}_[0-9a-f]{12})$")
            .expect("a fixed pattern")
    });
    let (_, [start, protocol, hashes]) = FORM.captures(text).ok_or(ValueError::Ja4)?.extract();
    // The two characters of the application protocol can be capitals on the wire.
    let protocol = if text.starts_with(char::is_uppercase) {
        protocol.to_lowercase()
    } else {
        protocol.into()
    };
    [start.to_lowercase(), protocol, hashes.to_lowercase()]
        .concat()
        .parse()
}

fn community_id(text: &str) -> Result<Word, ValueError> {
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/');
    let digest = text.strip_prefix("1:").unwrap_or(text).trim_end_matches('=');
    match digest.len() == 27 && digest.bytes().all(is_base64) {
        true => format!("1:{digest}=").parse(),
        false => Err(ValueError::CommunityId),
    }
}

fn add<T: PartialEq>(known: &mut Vec<T>, new: Vec<T>) {
    for value in new {
        if !known.contains(&value) {
            known.push(value);
        }
    }
}

/// Beyond the limit of a request, a text is searched only as it was meant.
fn add_readings<T: Clone + Display + PartialEq>(
    known: &mut Vec<T>,
    text: &str,
    parse: fn(&str) -> Result<Vec<T>, ValueError>,
) -> Result<(), ValueError> {
    add(known, parse(text)?);
    if known.len() > MAX_VALUES {
        *known = words::without_literals(known, parse)
            .into_iter()
            .cloned()
            .collect();
    }
    Ok(())
}

/// The time of a timeline, by default the present or the end of the searched files.
///
/// # Errors
/// It is in the future, or a whole day.
pub fn time(
    typed: Option<TypedTime>,
    now: Timestamp,
    end_of_files: Option<Timestamp>,
) -> Result<Timestamp, InvalidRequest> {
    if let Some(TypedTime::Day(_) | TypedTime::DaysAgo(_)) = typed {
        return Err(invalid(
            "time",
            "a timeline has twenty minutes, so it needs a time of day",
        ));
    }
    let latest = end_of_files.unwrap_or(now);
    match TypedTime::period(typed, None, now, latest).0.unwrap_or(latest) {
        time if end_of_files.is_none() && time > shift(now, REACH) => {
            Err(invalid("time", "it is in the future"))
        }
        time => Ok(time),
    }
}

/// Longer than any search that fits into a request.
const MAX_TEXT_BYTES: usize = 4096;

impl Filter {
    /// Adds the values of one flag or input. `parameter` is its name in a request.
    ///
    /// # Errors
    /// The text is no such value, or no list of them.
    pub fn add_typed(&mut self, parameter: &str, text: &str) -> Result<(), InvalidRequest> {
        if text.len() > MAX_TEXT_BYTES {
            return Err(invalid(
                parameter,
                format_args!("longer than {MAX_TEXT_BYTES} bytes; search for fewer values"),
            ));
        }
        match self.add_values(parameter, text) {
            Ok(true) => Ok(()),
            Ok(false) => Err(invalid(parameter, "not a parameter of a search")),
            Err(error) => Err(invalid(parameter, error)),
        }
    }

    /// Returns whether the parameter exists.
    fn add_values(&mut self, parameter: &str, text: &str) -> Result<bool, ValueError> {
        match (parameter, flow(text)) {
            ("address" | "peer", Some([source, destination])) => {
                add(&mut self.addresses, vec![source]);
                add(&mut self.peers, vec![destination]);
            }
            ("address", None) => add(&mut self.addresses, ends(text)?),
            ("peer", None) => add(&mut self.peers, ends(text)?),
            ("before", _) => self.before = Some(text.trim().parse()?),
            ("id", _) => self.id = Some(text.parse()?),
            ("tap" | "node", _) => self.add_sensors(parameter == "tap", text)?,
            ("type", _) => {
                let text = text.to_lowercase().replace("cluster flow", "cluster_flow");
                add(&mut self.types, list(&text, &[], parse_type)?);
            }
            ("severity", _) => add(&mut self.severities, list(text, &["severity"], severity)?),
            ("rule", _) => add(&mut self.rules, rules(text)?),
            ("port", _) => add(&mut self.ports, ports(text)?),
            ("name", _) => add_readings(&mut self.names, text, names::names)?,
            ("community_id", _) => add(&mut self.community_ids, list(text, &[], community_id)?),
            ("pod", _) => add(
                &mut self.pods,
                list(text, &[], |pod| pod.parse().or(Err(ValueError::Pod)))?,
            ),
            ("message", _) => add_readings(&mut self.messages, text, names::messages)?,
            ("hash", _) => add(
                &mut self.hashes,
                list(text, &["md5", "sha1", "sha-1", "sha256", "sha-256"], str::parse)?,
            ),
            ("url", _) => add_readings(&mut self.urls, text, names::urls)?,
            ("ja4", _) => add(&mut self.ja4, list(text, &["ja4"], ja4)?),
            ("exclude_rule", _) => add(&mut self.excluded.rules, rules(text)?),
            ("exclude_address", _) => add(&mut self.excluded.addresses, ends(text)?),
            ("exclude_port", _) => add(&mut self.excluded.ports, ports(text)?),
            ("exclude_name", _) => add_readings(&mut self.excluded.names, text, names::names)?,
            ("exclude_message", _) => add_readings(&mut self.excluded.messages, text, names::messages)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The column SENSOR has `TAP/NODE`, and `-` for the tap of a drop.
    fn add_sensors(&mut self, are_taps: bool, text: &str) -> Result<(), ValueError> {
        for sensor in list(text, &[], str::parse::<Word>)? {
            let (tap, node) = match sensor.as_str().split_once('/') {
                Some((tap, node)) => (Some(tap).filter(|tap| *tap != "-"), Some(node)),
                None if are_taps => (Some(sensor.as_str()), None),
                None => (None, Some(sensor.as_str())),
            };
            add(&mut self.taps, Vec::from_iter(tap.map(str::parse).transpose()?));
            add(&mut self.nodes, Vec::from_iter(node.map(str::parse).transpose()?));
        }
        Ok(())
    }

    /// Refuses a search that no record can match, or that is beyond the limits of a request.
    ///
    /// # Errors
    /// Names a parameter that causes it.
    pub fn check(&self, now: Timestamp) -> Result<(), InvalidRequest> {
        let request = Request::Alerts { filter: self.clone() };
        Request::parse(request.kind(), &request.query())?;
        if self.since.is_some_and(|since| since > now) {
            return Err(invalid("since", "the period begins in the future"));
        }
        self.check_types()?;
        let excluded = &self.excluded;
        for (parameter, is_excluded) in [
            ("rule", is_within(&self.rules, &excluded.rules, PartialEq::eq)),
            (
                "port",
                is_within(&self.ports, &excluded.ports, |own, all| {
                    all.contains(own.first) && all.contains(own.last)
                }),
            ),
            (
                "name",
                is_within(&self.names, &excluded.names, |own, all| {
                    format!(".{own}").ends_with(&format!(".{all}"))
                }),
            ),
            (
                "message",
                is_within(&self.messages, &excluded.messages, |own, all| {
                    own.as_str().contains(all.as_str())
                }),
            ),
            (
                "address",
                is_within(&self.addresses, &excluded.addresses, |own, all| {
                    all.network.get().contains(&own.network.get())
                        && all.port.is_none_or(|port| own.port == Some(port))
                }),
            ),
        ] {
            if is_excluded {
                return Err(invalid(parameter, "every searched value is also excluded"));
            }
        }
        Ok(())
    }

    /// One type of record must have all values that are searched for.
    fn check_types(&self) -> Result<(), InvalidRequest> {
        let has_https = self.urls.iter().any(|url| url.is_https);
        let needs: [(&str, bool, &[ObservationType], &str); 7] = [
            (
                "rule",
                self.rules.is_empty(),
                &[Signature, Log],
                "alerts have a rule",
            ),
            (
                "severity",
                self.severities.is_empty(),
                &[Signature, Log],
                "alerts have a severity",
            ),
            (
                "message",
                self.messages.is_empty(),
                &[Signature, Notice, Log],
                "alerts and notices have a message",
            ),
            (
                "name",
                self.names.is_empty(),
                &[Signature, Dns, Http, Tls, Log],
                "alerts, DNS, HTTP and TLS have a name",
            ),
            (
                "url",
                self.urls.is_empty(),
                if has_https {
                    &[Signature, Http, Tls, Log]
                } else {
                    &[Signature, Http, Log]
                },
                "alerts and HTTP have a URL",
            ),
            (
                "ja4",
                self.ja4.is_empty(),
                &[Signature, Tls, Log],
                "alerts and TLS have a JA4",
            ),
            ("hash", self.hashes.is_empty(), &[File, Log], "files have a hash"),
        ];
        let mut types = Vec::from_iter(ObservationType::ALL.iter().filter(|type_| self.includes(**type_)));
        for (parameter, _, having, who) in needs.into_iter().filter(|(_, is_unused, ..)| !is_unused) {
            types.retain(|type_| having.contains(type_));
            if types.is_empty() {
                return Err(invalid(
                    parameter,
                    format_args!("only {who}, and the rest of the search leaves those out"),
                ));
            }
        }
        Ok(())
    }
}

fn is_within<T>(searched: &[T], excluded: &[T], is_part: impl Fn(&T, &T) -> bool) -> bool {
    !searched.is_empty()
        && searched
            .iter()
            .all(|own| excluded.iter().any(|all| is_part(own, all)))
}

//! The field `firewall`. It is parsed apart from the rest of the file, because a sensor with a wrong port list must still
//! get its address and its SSH keys.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::syntax;

#[derive(Debug, Default, Deserialize)]
#[serde(from = "Field")]
pub(crate) struct PortList {
    /// The valid items.
    pub ranges: Vec<PortRange>,
    pub problems: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct PortRange {
    pub protocol: &'static str,
    pub first: u16,
    pub last: u16,
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first == self.last {
            true => write!(f, "{}/{}", self.first, self.protocol),
            false => write!(f, "{}-{}/{}", self.first, self.last, self.protocol),
        }
    }
}

/// Keeps the status on one screen.
const MAX_ITEMS: usize = 64;

/// The problems of the field in a file whose other fields need not be valid.
pub(super) fn problems(bytes: &[u8]) -> Vec<String> {
    #[derive(Deserialize)]
    struct File {
        firewall: PortList,
    }
    syntax::decode(bytes).map_or(Vec::new(), |file: File| file.firewall.problems)
}

/// Takes any JSON value.
#[derive(Deserialize)]
#[serde(untagged)]
enum Field {
    Null,
    Object(#[serde(deserialize_with = "read_object")] PortList),
    Other(IgnoredAny),
}

impl From<Field> for PortList {
    fn from(field: Field) -> Self {
        match field {
            Field::Null => Self::default(),
            Field::Object(list) => list,
            Field::Other(_) => Self {
                ranges: Vec::new(),
                problems: vec![r#"firewall: expected an object, such as {"tcpPorts": [9100]}"#.into()],
            },
        }
    }
}

/// Reads key by key, because a map would keep only the last of two equal keys.
fn read_object<'de, D: Deserializer<'de>>(object: D) -> Result<PortList, D::Error> {
    object.deserialize_map(PortList::default())
}

impl<'de> Visitor<'de> for PortList {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self, A::Error> {
        let mut seen = BTreeSet::new();
        while let Some((field, items)) = fields.next_entry::<String, Value>()? {
            if seen.insert(field.clone()) {
                self.add(&field, &items);
            } else {
                let name = trawl_text::clean(&field, 40);
                self.problems.push(format!(
                    "firewall: duplicate field `{name}`; move its ports into the first list"
                ));
            }
        }
        Ok(self)
    }
}

impl PortList {
    fn add(&mut self, field: &str, items: &Value) {
        let mut refuse = |problem| self.problems.push(problem);
        let protocol = match field {
            "tcpPorts" => "tcp",
            "udpPorts" => "udp",
            _ => {
                let name = trawl_text::clean(field, 40);
                return refuse(format!(
                    "firewall: unknown field `{name}`, expected `tcpPorts` or `udpPorts`"
                ));
            }
        };
        let Some(items) = items.as_array() else {
            return refuse(format!(
                "firewall.{field}: expected a list in [ ] of ports or ranges"
            ));
        };
        if items.len() > MAX_ITEMS {
            return refuse(format!(
                r#"firewall.{field}: must have at most {MAX_ITEMS} items; combine ports into ranges such as "9962-9965""#
            ));
        }
        for (index, item) in items.iter().enumerate() {
            match parse_range(protocol, item) {
                Ok(range) => self.ranges.push(range),
                Err(why) => refuse(format!("firewall.{field}[{index}]: {why}")),
            }
        }
    }
}

fn parse_range(protocol: &'static str, item: &Value) -> Result<PortRange, &'static str> {
    let text = item.as_str().map_or_else(|| item.to_string(), String::from);
    let port = |digits: &str| {
        let port = digits.parse::<u16>().ok().filter(|port| *port > 0);
        port.ok_or(r#"must be a port from 1 to 65535, or a range such as "9962-9965""#)
    };
    let (first, last) = text.split_once('-').unwrap_or((&text, &text));
    let (first, last) = (port(first)?, port(last)?);
    if first > last {
        return Err("the range must begin with its lower port");
    }
    Ok(PortRange {
        protocol,
        first,
        last,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::configuration::tests::file;
    use crate::configuration::{Configuration, Mode};

    #[test]
    fn wrong_port_list_fails_the_check_but_still_boots() {
        for (firewall, words) in [
            (json!([22]), "firewall: expected an object"),
            (json!({"tcp": [22]}), "unknown field `tcp`"),
            (json!({"tcpPorts": 22}), "tcpPorts: expected a list"),
            (json!({"tcpPorts": vec![22; 65]}), "at most 64"),
            (json!({"tcpPorts": [22, 65_536]}), "tcpPorts[1]: must be a port"),
            (json!({"udpPorts": [0]}), "udpPorts[0]: must be a port"),
            (json!({"udpPorts": [-1]}), "must be a port"),
            (json!({"udpPorts": [1.5]}), "must be a port"),
            (json!({"udpPorts": ["53 -j DROP"]}), "must be a port"),
            (json!({"udpPorts": ["9-8"]}), "its lower port"),
        ] {
            let bytes = file(&json!({"firewall": firewall}));
            assert!(
                Configuration::parse(&bytes, Some(Mode::Join)).is_ok(),
                "{firewall}"
            );
            let problems = Configuration::check(&bytes, Some(Mode::Join))
                .err()
                .unwrap()
                .concat();
            assert!(problems.contains(words), "{firewall}: {problems}");
        }
    }
}

//! The field `firewall`. It is parsed apart from the rest of the file, because a sensor with a wrong port list must still
//! get its address and its SSH keys.

use std::fmt;

use serde_json::Value;

#[derive(Debug, Default)]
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

impl PortList {
    pub fn parse(firewall: Option<&Value>) -> Self {
        let mut list = Self::default();
        match firewall {
            None => {}
            Some(Value::Object(fields)) => fields.iter().for_each(|(field, items)| list.add(field, items)),
            Some(_) => list
                .problems
                .push(r#"firewall: expected an object, such as {"tcpPorts": [9100]}"#.into()),
        }
        list
    }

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
        let Some(items) = items.as_array().filter(|items| items.len() <= MAX_ITEMS) else {
            return refuse(format!(
                "firewall.{field}: expected a list in [ ] of at most {MAX_ITEMS} ports or ranges"
            ));
        };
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

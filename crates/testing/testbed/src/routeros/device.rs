//! The state of the switch, and the commands on it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};

use super::links::Links;
use super::profile::{Model, Tables};
use super::{Fault, Keys, Options, Quirk, Trigger};

pub const SWITCH: &str = "interface/ethernet/switch";
pub const PORT: &str = "interface/ethernet/switch/port";
pub const RULE: &str = "interface/ethernet/switch/rule";
pub const BRIDGE_PORT: &str = "interface/bridge/port";
pub const ETHERNET: &str = "interface/ethernet";
pub const NO_SUCH_ITEM: &str = "no such item";
pub const NO_PERMISSION: &str = "not enough permissions (9)";

pub type Row = BTreeMap<String, String>;

pub fn row(properties: &[(&str, &str)]) -> Row {
    properties
        .iter()
        .map(|&(property, value)| (property.into(), value.into()))
        .collect()
}

/// The chip copies one direction of the port `source` to the port `target`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Route {
    pub source: String,
    /// `ingress` or `egress`.
    pub direction: &'static str,
    pub target: String,
}

pub struct Device {
    pub keys: Keys,
    /// Those that shape keys and tables act at the start only.
    pub quirks: Vec<Quirk>,
    /// Cleared when it has happened.
    pub fault: Option<(Trigger, Fault)>,
    pub connections: usize,
    /// Attempts, with right or wrong credentials.
    pub logins: usize,
    pub reads: usize,
    /// All that were received, applied or not.
    pub writes: Vec<String>,
    /// Every route that was in effect after any write.
    pub route_history: BTreeSet<Route>,
    pub(super) model: Model,
    tables: Tables,
    /// Received and sent frames of ports without a link.
    frames: BTreeMap<String, [u64; 2]>,
    links: Links,
}

impl Device {
    pub(super) fn new(options: &Options, keys: Keys) -> Result<Self> {
        let model = Model::new(options.profile, options.routeros.as_deref());
        let mut tables = model.tables(&keys.serial_number, &options.quirks);
        for (menu, rows) in tables.iter_mut().filter(|(menu, _)| !is_singleton(menu)) {
            for (id, row) in (if *menu == SWITCH { 0 } else { 2 }..).zip(rows) {
                row.insert(".id".into(), format!("*{id:X}"));
            }
        }
        for (port, _) in &options.links {
            ensure!(
                tables[ETHERNET].iter().any(|row| row["name"] == *port),
                "--link: this model has no port {port}"
            );
        }
        let mut device = Self {
            keys,
            quirks: options.quirks.clone(),
            fault: None,
            connections: 0,
            logins: 0,
            reads: 0,
            writes: Vec::new(),
            route_history: BTreeSet::new(),
            model,
            tables,
            frames: BTreeMap::new(),
            links: Links::attach(&options.links)?,
        };
        device.apply_routes()?;
        Ok(device)
    }

    pub fn has(&self, quirk: Quirk) -> bool {
        self.quirks.contains(&quirk)
    }

    /// What the chip copies now.
    pub fn routes(&self) -> BTreeSet<Route> {
        let (mut routes, [of_switch, _]) = (BTreeSet::new(), self.model.mirror_properties());
        for port in self.tables.get(PORT).into_iter().flatten() {
            let Some(switch) = self.tables[SWITCH]
                .iter()
                .find(|switch| switch["name"] == port["switch"])
            else {
                continue;
            };
            for direction in ["ingress", "egress"] {
                let is_on = port
                    .get(&format!("mirror-{direction}"))
                    .map_or_else(|| switch["mirror-source"] == port["name"], |flag| flag == "true");
                let target = port
                    .get(&format!("mirror-{direction}-target"))
                    .unwrap_or(&switch[of_switch[0].0]);
                routes.extend((is_on && target != "none").then(|| Route {
                    source: port["name"].clone(),
                    direction,
                    target: target.clone(),
                }));
            }
        }
        routes
    }

    /// The mirror properties that differ from their defaults, as `name property=value`.
    pub fn export(&self) -> Vec<String> {
        let rows = [SWITCH, PORT]
            .iter()
            .filter_map(|menu| self.tables.get(menu))
            .flatten();
        let settings = rows.flat_map(|row| {
            row.iter()
                .map(|(property, value)| (&row["name"], property, value))
        });
        let changed =
            settings.filter(|(_, property, value)| property.starts_with("mirror") && !is_default(value));
        changed
            .map(|(name, property, value)| format!("{name} {property}={value}"))
            .collect()
    }

    /// Changes a row without any check, and not as a client.
    pub fn edit(&mut self, menu: &str, item: &str, values: &[(&str, &str)]) {
        self.find(menu, item).expect("the row exists").extend(row(values));
        self.apply_routes().expect("tc");
    }

    /// Keeps the configuration, resets the counters, and gives each row the id of the next.
    pub fn reboot(&mut self) {
        self.frames.clear();
        for id in self
            .tables
            .values_mut()
            .flatten()
            .filter_map(|row| row.get_mut(".id"))
        {
            *id = next_id(id);
        }
    }

    pub fn count_frames(&mut self, port: &str, received: u64, sent: u64) {
        let frames = self.frames.entry(port.into()).or_default();
        *frames = [frames[0] + received, frames[1] + sent];
    }

    /// Whether a client with a correct password or key may log in.
    pub(super) fn login(&mut self, username: &str) -> bool {
        self.logins += 1;
        username == super::USERNAME && !self.has(Quirk::NoLoginPolicy)
    }

    /// The menu that `path` begins with, and the rest; or the first word that is no menu.
    pub(super) fn menu<'a>(&self, path: &'a [String]) -> Result<(&'static str, &'a [String]), &'a str> {
        let is_menu = |length: &usize| {
            self.tables
                .keys()
                .any(|menu| format!("{menu}/").starts_with(&(path[..*length].join("/") + "/")))
        };
        let (menu, rest) = path.split_at((1..=path.len()).take_while(is_menu).count());
        let found = self.tables.keys().find(|known| **known == menu.join("/"));
        found
            .map(|menu| (*menu, rest))
            .ok_or(rest.first().map_or("", String::as_str))
    }

    pub(super) fn print(&mut self, menu: &str) -> Result<Vec<Row>, Fault> {
        self.reads += 1;
        self.due_fault(false)
            .map_or_else(|| self.rows(menu), |(_, fault)| Err(fault))
    }

    pub(super) fn rows(&self, menu: &str) -> Result<Vec<Row>, Fault> {
        let mut rows = self.tables[menu].clone();
        if menu == ETHERNET {
            let of_links = self.links.frames().map_err(failure)?;
            for row in &mut rows {
                let frames = of_links
                    .get(&row["name"])
                    .or(self.frames.get(&row["name"]))
                    .unwrap_or(&[0, 0]);
                for (way, all) in ["rx", "tx"].into_iter().zip(frames) {
                    // Three parts that add up to all frames, none of which ever falls.
                    for (kind, offset) in ["unicast", "multicast", "broadcast"].into_iter().zip(0..) {
                        let more = if self.has(Quirk::JoinedCounters) { ",0" } else { "" };
                        row.insert(format!("{way}-{kind}"), format!("{}{more}", (all + offset) / 3));
                    }
                }
            }
        }
        let is_omitted = |value: &str| value.is_empty() || self.has(Quirk::OmitDefaults) && is_default(value);
        rows.iter_mut()
            .for_each(|row| row.retain(|_, value| !is_omitted(value)));
        Ok(rows)
    }

    /// `item` is an id or a name.
    pub(super) fn set(&mut self, menu: &str, item: &str, values: &Row) -> Result<(), Fault> {
        let name = self
            .find(menu, item)
            .ok()
            .and_then(|row| row.get("name").cloned())
            .unwrap_or(item.into());
        self.write(format!("/{menu} set {name}"), values, |device| {
            let old = device.find(menu, item)?.clone();
            *device.find(menu, item)? = device.changed(old, values)?;
            Ok(())
        })
    }

    /// Adds a row to [`RULE`].
    pub(super) fn add_rule(&mut self, values: &Row) -> Result<Row, Fault> {
        let id = self.tables[RULE]
            .last()
            .map_or("*1".into(), |last| next_id(&last[".id"]));
        let defaults = row(&[
            (".id", &id),
            ("switch", "switch1"),
            ("ports", ""),
            ("mirror", "false"),
            ("disabled", "false"),
        ]);
        let rule = self.changed(defaults, values)?;
        self.write(format!("/{RULE} add"), values, |device| {
            device.tables.entry(RULE).or_default().push(rule.clone());
            Ok(())
        })?;
        Ok(rule)
    }

    pub(super) fn remove(&mut self, menu: &'static str, item: &str) -> Result<(), Fault> {
        self.write(format!("/{menu} remove {item}"), &Row::new(), |device| {
            let removed = device.find(menu, item)?.clone();
            device
                .tables
                .entry(menu)
                .or_default()
                .retain(|row| *row != removed);
            Ok(())
        })
    }

    fn write(
        &mut self,
        command: String,
        values: &Row,
        apply: impl FnOnce(&mut Self) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let command = values.iter().fold(command, |line, (property, value)| {
            format!("{line} {property}={value}")
        });
        println!("{}", command.escape_debug());
        self.writes.push(command);
        let fault = match self.due_fault(true) {
            Some((Trigger::Write(_), fault)) => return Err(fault),
            Some((_, fault)) => Some(fault),
            None if self.has(Quirk::ReadOnly) => return Err(Fault::error(NO_PERMISSION)),
            None if self.has(Quirk::SessionClosed) => return Err(Fault::error("Session closed")),
            None if self.has(Quirk::IgnoreWrites) => return Ok(()),
            None => self
                .has(Quirk::AppliedDespiteError)
                .then(|| Fault::error("failure: action timed out")),
        };
        apply(self)?;
        self.apply_routes().map_err(failure)?;
        if self.has(Quirk::VolatileIds) {
            self.reboot();
        }
        fault.map_or(Ok(()), Err)
    }

    /// The row with these values, if RouterOS would take them.
    fn changed(&self, mut row: Row, values: &Row) -> Result<Row, Fault> {
        let chip = row.get("switch").or(row.get("name")).cloned();
        let is_port = |name: &str| {
            self.tables[PORT]
                .iter()
                .any(|port| port["name"] == name && port.get("switch") == chip.as_ref())
        };
        for (property, value) in values {
            let is_writable = property.starts_with("mirror")
                || ["rspan", "disabled", "comment", "ports", "switch"].contains(&&**property);
            let stored = row
                .get_mut(property)
                .filter(|_| is_writable)
                .ok_or(Fault::error(format!("unknown parameter {property}")))?;
            let no_match = Err(Fault::error(format!(
                "input does not match any value of {property}"
            )));
            *stored = match (stored.as_str(), value.as_str()) {
                ("true" | "false", "true" | "yes") => "true",
                ("true" | "false", "false" | "no") => "false",
                ("true" | "false", _) => return no_match,
                (_, name)
                    if property.starts_with("mirror")
                        && !matches!(name, "none" | "cpu")
                        && !is_port(name) =>
                {
                    return no_match;
                }
                (_, text) => text,
            }
            .into();
        }
        Ok(row)
    }

    fn find(&mut self, menu: &str, item: &str) -> Result<&mut Row, Fault> {
        self.tables
            .get_mut(menu)
            .into_iter()
            .flatten()
            .find(|row| is_item(row, item))
            .ok_or(Fault::error(NO_SUCH_ITEM))
    }

    fn due_fault(&mut self, is_write: bool) -> Option<(Trigger, Fault)> {
        if self.has(Quirk::Offline) {
            return Some((Trigger::Write(0), Fault::Disconnect));
        }
        let ((Trigger::Read(others), false) | (Trigger::Write(others) | Trigger::AppliedWrite(others), true)) =
            (&mut self.fault.as_mut()?.0, is_write)
        else {
            return None;
        };
        let Some(fewer) = others.checked_sub(1) else {
            return self.fault.take();
        };
        *others = fewer;
        None
    }

    fn apply_routes(&mut self) -> Result<()> {
        let routes = self.routes();
        self.route_history.extend(routes.clone());
        self.links.mirror(routes)
    }
}

pub fn is_singleton(menu: &str) -> bool {
    menu.starts_with("system/")
}

pub fn is_item(row: &Row, item: &str) -> bool {
    [".id", "name"]
        .iter()
        .any(|key| row.get(*key).is_some_and(|value| value == item))
}

/// Whether `row` has this value, in either spelling of flags.
pub fn has_value(row: &Row, property: &str, value: &str) -> bool {
    match value {
        "yes" => has_value(row, property, "true"),
        "no" => has_value(row, property, "false"),
        _ => row
            .get(property)
            .map_or(is_default(value), |stored| stored == value),
    }
}

/// RouterOS stores and sends bytes, not UTF-8.
pub fn latin1(text: &str) -> Vec<u8> {
    text.chars().map(|c| u8::try_from(c).unwrap_or(b'?')).collect()
}

fn is_default(value: &str) -> bool {
    matches!(value, "false" | "none")
}

fn next_id(id: &str) -> String {
    format!("*{:X}", u32::from_str_radix(&id[1..], 16).expect("an id") + 1)
}

fn failure(error: anyhow::Error) -> Fault {
    Fault::error(format!("failure: {error}"))
}

//! All that can be asked of a device, whichever carrier sends it.
//!
//! Menus and properties are constants. The only texts from outside are an [`Id`] and a [`Value::Port`]; rows are found by
//! comparing names here, so that a name that the device reports never becomes part of a command.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use trawl_api::{Reason, clean};
use trawl_lifecycle::mirror::Problem;

use crate::rejection::Rejection;

/// Largest answer. The counters of 64 ports take about a tenth.
const MAX_ANSWER_BYTES: usize = 1 << 20;
/// Longest value that is kept.
const MAX_VALUE_BYTES: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Menu {
    Resource,
    Routerboard,
    Switch,
    SwitchPort,
    SwitchRule,
    BridgePort,
    Ethernet,
}

impl Menu {
    pub fn path(self) -> &'static str {
        match self {
            Self::Resource => "system/resource",
            Self::Routerboard => "system/routerboard",
            Self::Switch => "interface/ethernet/switch",
            Self::SwitchPort => "interface/ethernet/switch/port",
            Self::SwitchRule => "interface/ethernet/switch/rule",
            Self::BridgePort => "interface/bridge/port",
            Self::Ethernet => "interface/ethernet",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub enum Command<'a> {
    /// Reads properties of a menu that has one row.
    Get(Menu, &'a [&'static str]),
    /// Reads at least these properties of all rows.
    Print(Menu, &'a [&'static str]),
    Set(Menu, &'a Id, &'a [(&'static str, Value<'a>)]),
}

#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    Flag(bool),
    Port(Option<&'a str>),
}

/// `*` and a hexadecimal number. A reboot can give it to another row.
#[derive(Debug)]
pub struct Id(String);

impl Id {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Properties as text. A device omits those that are unset or false.
#[derive(Clone, Debug, Default)]
pub struct Row(BTreeMap<String, String>);

impl Row {
    pub fn insert(&mut self, property: &str, value: &str) {
        self.0.insert(property.into(), clean(value, MAX_VALUE_BYTES));
    }

    pub fn text(&self, property: &str) -> Option<&str> {
        self.0
            .get(property)
            .map(String::as_str)
            .filter(|text| !text.is_empty())
    }

    pub fn required(&self, property: &str) -> Result<&str, Problem> {
        self.text(property)
            .ok_or_else(|| malformed(&format!("lacks {property}")))
    }

    pub fn flag(&self, property: &str) -> Result<bool, Problem> {
        match self.text(property) {
            Some("true" | "yes") => Ok(true),
            Some("false" | "no") | None => Ok(false),
            Some(_) => Err(malformed(&format!("has neither yes nor no for {property}"))),
        }
    }

    pub fn port(&self, property: &str) -> Option<String> {
        self.text(property)
            .filter(|name| *name != "none")
            .map(str::to_owned)
    }

    pub fn id(&self) -> Result<Id, Problem> {
        let id = self.required(".id")?;
        match id.strip_prefix('*') {
            Some(hex) if !hex.is_empty() && hex.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
                Ok(Id(id.into()))
            }
            _ => Err(malformed("has an invalid .id")),
        }
    }
}

/// Why a command has no result.
#[derive(Debug)]
pub enum CommandError {
    /// The device answered with this error text.
    Rejected(String),
    Failed(Problem),
}

impl CommandError {
    /// Whether the device says that it lacks the menu.
    pub fn is_unknown_menu(&self) -> bool {
        self.rejection() == Some(Rejection::UnknownMenu)
    }

    /// Whether this model or version may lack the menu, command or property.
    pub fn is_unknown_name(&self) -> bool {
        matches!(
            self.rejection(),
            Some(Rejection::UnknownMenu | Rejection::UnknownName)
        )
    }

    fn rejection(&self) -> Option<Rejection> {
        match self {
            Self::Rejected(text) => Some(Rejection::of(text)),
            Self::Failed(_) => None,
        }
    }
}

impl From<Problem> for CommandError {
    fn from(problem: Problem) -> Self {
        Self::Failed(problem)
    }
}

/// A way to a device. A call may be cancelled at any point.
#[async_trait::async_trait]
pub trait Carrier: Send + Sync {
    async fn send(&mut self, command: Command<'_>) -> Result<Vec<Row>, CommandError>;
}

/// Adds a piece to an answer, up to the size limit.
pub fn append(answer: &mut Vec<u8>, piece: &[u8]) -> Result<(), Problem> {
    if answer.len() + piece.len() > MAX_ANSWER_BYTES {
        return Err(malformed("is larger than 1 MiB"));
    }
    answer.extend_from_slice(piece);
    Ok(())
}

/// Parses a JSON object, or a list of them.
pub fn parse_rows(json: &str) -> Result<Vec<Row>, Problem> {
    let row = |object: &Json| {
        let mut row = Row::default();
        for (property, value) in object.as_object()? {
            row.insert(property, &as_text(value));
        }
        Some(row)
    };
    let rows = match serde_json::from_str(json) {
        Ok(Json::Array(objects)) => objects.iter().map(row).collect(),
        Ok(object) => row(&object).map(|row| vec![row]),
        Err(_) => None,
    };
    rows.ok_or_else(|| malformed("is not the JSON of RouterOS"))
}

/// REST has only strings. The console has types, and may turn the name `12` into `12.000000`.
fn as_text(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        Json::Null => String::new(),
        Json::Array(items) => Vec::from_iter(items.iter().map(as_text)).join(","),
        other => other.to_string().trim_end_matches(".0").into(),
    }
}

pub fn malformed(how: &str) -> Problem {
    Problem::new(
        Reason::DeviceUnreachable,
        format!("the answer of the device {how}; check that the address in the Secret leads to RouterOS 7"),
    )
}

//! Commands as lines of the RouterOS console, and its output.

use crate::command::{CommandError, Id, Menu, Value};

/// How the errors begin. They come on standard output, with exit status 0.
const ERRORS: [&str; 12] = [
    "ambiguous",
    "bad command name",
    "bad parameter",
    "expected ",
    "failure:",
    "input does not match",
    "invalid ",
    "no such ",
    "not enough permissions",
    "syntax error",
    "unknown parameter",
    "value of ",
];

pub fn get(menu: Menu, property: &str) -> String {
    format!(":put [{} get {property}]", path(menu))
}

/// JSON is the only format whose values cannot be mistaken for its structure. Without `exact_strings`, which older
/// versions lack, names that look like numbers become numbers.
pub fn print(menu: Menu, exact_strings: bool) -> String {
    let options = if exact_strings {
        " options=json.no-string-conversion"
    } else {
        ""
    };
    let arguments = match menu {
        Menu::Ethernet => "stats as-value",
        // Flags such as `disabled` need not be among the values.
        Menu::SwitchRule | Menu::BridgePort => "detail as-value where disabled=no",
        _ => "detail as-value",
    };
    format!(
        ":put [:serialize to=json{options} [{} print {arguments}]]",
        path(menu)
    )
}

pub fn set(menu: Menu, id: &Id, values: &[(&str, Value<'_>)]) -> String {
    let values = values.iter().map(|(property, value)| match value {
        Value::Flag(true) => format!(" {property}=yes"),
        Value::Flag(false) => format!(" {property}=no"),
        Value::Port(None) => format!(" {property}=none"),
        Value::Port(Some(name)) => format!(" {property}={}", quote(name)),
    });
    format!("{} set {}{}", path(menu), id.as_str(), String::from_iter(values))
}

/// With spaces, so that RouterOS 6 can still say what it is.
fn path(menu: Menu) -> String {
    format!("/{}", menu.path().replace('/', " "))
}

/// Quotes alone do not suffice: `$` substitutes variables and commands inside them.
fn quote(text: &str) -> String {
    let escaped = text.bytes().map(
        |byte| match byte.is_ascii_alphanumeric() || b"._/-".contains(&byte) {
            true => char::from(byte).to_string(),
            false => format!("\\{byte:02X}"),
        },
    );
    format!("\"{}\"", String::from_iter(escaped))
}

/// The output of a command, unless it has an error.
pub fn parse_output(output: &[u8]) -> Result<String, CommandError> {
    let output = String::from_utf8_lossy(output);
    let mut lines = output
        .lines()
        .map(|line| line.trim_start_matches("Script Error: "));
    match lines.find(|line| ERRORS.iter().any(|start| line.starts_with(start))) {
        Some(error) => Err(CommandError::Rejected(error.trim().into())),
        None => Ok(output.trim().into()),
    }
}

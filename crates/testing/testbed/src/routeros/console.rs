//! The console of the stand-in: `print`, `get`, `find`, `set`, `add`, `remove`, `:put` and `:serialize`.

mod parse;

use parse::Word;
use serde_json::json;

use super::device::{NO_SUCH_ITEM, Row, has_value, is_item, is_singleton};
use super::{BRIDGE_PORT, Device, Fault, RULE};

/// The output of a line, which ends with the text of its first error.
pub fn run(device: &mut Device, line: &str) -> Result<String, Fault> {
    let mut console = Console {
        device,
        output: Vec::new(),
    };
    let commands =
        parse::line(line).map_err(|column| Fault::error(format!("syntax error (line 1 column {column})")));
    match commands.and_then(|commands| {
        commands
            .iter()
            .try_for_each(|words| console.command("", words).map(drop))
    }) {
        Err(Fault::Error(text)) => console.output.push(text),
        result => result?,
    }
    Ok(console.output.iter().map(|line| format!("{line}\r\n")).collect())
}

/// What a command returns.
enum Value {
    Text(String),
    Row(Row),
    Rows(Vec<Row>),
}

const NOTHING: Value = Value::Text(String::new());

impl Value {
    /// Nothing separates the rows, and values may hold a `;` themselves.
    fn text(self) -> String {
        match self {
            Self::Text(text) => text,
            Self::Row(row) => Self::Rows(vec![row]).text(),
            Self::Rows(rows) => Vec::from_iter(
                rows.iter()
                    .flatten()
                    .map(|(property, value)| format!("{property}={value}")),
            )
            .join(";"),
        }
    }

    fn json(&self, converts_strings: bool) -> String {
        let object = |row: &Row| {
            let members = row.iter().map(|(property, value)| match value.parse::<u64>() {
                Ok(number) if is_counter(property) => format!("\"{property}\":{number}"),
                Ok(number) if converts_strings => format!("\"{property}\":{number}.000000"),
                _ if value.parse::<bool>().is_ok() => format!("\"{property}\":{value}"),
                _ => format!("\"{property}\":{}", json!(value)),
            });
            format!("{{{}}}", Vec::from_iter(members).join(","))
        };
        match self {
            Self::Text(text) => json!(text).to_string(),
            Self::Row(row) => object(row),
            Self::Rows(rows) => format!("[{}]", Vec::from_iter(rows.iter().map(object)).join(",")),
        }
    }
}

struct Console<'a> {
    device: &'a mut Device,
    output: Vec<String>,
}

/// A command, split into its parts.
struct Resolved<'w> {
    menu: &'static str,
    verb: String,
    arguments: &'w [Word],
}

impl Console<'_> {
    /// A command without a path works on `menu`.
    fn command(&mut self, menu: &str, words: &[Word]) -> Result<Value, Fault> {
        match (words.first().map(|first| first.text.as_str()), words) {
            (None, _) => Ok(NOTHING),
            (Some(":put"), [_, word]) => {
                let text = self.value(menu, word)?.text();
                self.output.push(text);
                Ok(NOTHING)
            }
            (Some(":serialize"), [_, arguments @ ..]) if self.device.model.is_at_least(7, 13) => {
                self.serialize(arguments)
            }
            _ => {
                let Resolved {
                    menu,
                    verb,
                    arguments,
                } = self.resolve(menu, words)?;
                self.verb(menu, &verb, arguments)
            }
        }
    }

    fn value(&mut self, menu: &str, word: &Word) -> Result<Value, Fault> {
        word.command.as_ref().map_or_else(
            || Ok(Value::Text(word.text.clone())),
            |words| self.command(menu, words),
        )
    }

    fn serialize(&mut self, arguments: &[Word]) -> Result<Value, Fault> {
        let (mut value, mut converts_strings) = (NOTHING, true);
        for word in arguments {
            match (word.key.as_deref(), word.text.as_str()) {
                (Some("to"), "json") => {}
                (Some("options"), "json.no-string-conversion") if self.device.model.is_at_least(7, 16) => {
                    converts_strings = false;
                }
                (None | Some("value"), _) => value = self.value("", word)?,
                _ => return Err(unexpected()),
            }
        }
        Ok(Value::Text(value.json(converts_strings)))
    }

    /// Splits into menu, verb and arguments. Spaces and slashes both separate the path.
    fn resolve<'w>(&self, menu: &str, words: &'w [Word]) -> Result<Resolved<'w>, Fault> {
        let segments = |text: &str| {
            Vec::from_iter(
                text.split('/')
                    .filter(|segment| !segment.is_empty())
                    .map(str::to_owned),
            )
        };
        let mut path = segments(if words[0].text.starts_with('/') { "" } else { menu });
        for (index, word) in words.iter().enumerate() {
            path.extend(segments(&word.text));
            match self.device.menu(&path) {
                Ok((_, [])) | Err("") => {}
                Ok((menu, [verb, ..])) => {
                    return Ok(Resolved {
                        menu,
                        verb: verb.clone(),
                        arguments: &words[index + 1..],
                    });
                }
                Err(unknown) => return Err(bad_name(unknown)),
            }
        }
        Err(unexpected())
    }

    fn verb(&mut self, menu: &'static str, verb: &str, arguments: &[Word]) -> Result<Value, Fault> {
        let (mut named, mut plain) = (Row::new(), Vec::new());
        for word in arguments {
            let text = self.value(menu, word)?.text();
            match word.key.as_deref() {
                None | Some("numbers") => plain.push(text),
                Some(key) => drop(named.insert(key.into(), text)),
            }
        }
        match (verb, &Vec::from_iter(plain.iter().map(String::as_str))[..]) {
            ("print", options) => return self.print(menu, options, named),
            ("find", [] | ["where"]) => {
                let ids = self
                    .select(menu, &named)?
                    .into_iter()
                    .filter_map(|mut row| row.remove(".id"));
                return Ok(Value::Text(Vec::from_iter(ids).join(",")));
            }
            ("get", [item @ .., property]) => {
                let is_chosen =
                    |row: &Row| item.first().map_or(is_singleton(menu), |item| is_item(row, item));
                let mut row = self
                    .device
                    .print(menu)?
                    .into_iter()
                    .find(is_chosen)
                    .ok_or(Fault::error(NO_SUCH_ITEM))?;
                return row
                    .remove(*property)
                    .map(Value::Text)
                    .ok_or(Fault::error("input does not match any value of value-name"));
            }
            ("set", [items]) => items
                .split_terminator(',')
                .try_for_each(|item| self.device.set(menu, item, &named))?,
            ("disable" | "enable", [items]) => {
                let flag = Row::from([("disabled".into(), (verb == "disable").to_string())]);
                items
                    .split_terminator(',')
                    .try_for_each(|item| self.device.set(menu, item, &flag))?;
            }
            ("add", []) if menu == RULE => drop(self.device.add_rule(&named)?),
            ("remove", [items]) if [RULE, BRIDGE_PORT].contains(&menu) => items
                .split_terminator(',')
                .try_for_each(|item| self.device.remove(menu, item))?,
            ("find" | "get" | "set", _) => return Err(unexpected()),
            _ => return Err(bad_name(verb)),
        }
        Ok(NOTHING)
    }

    fn select(&mut self, menu: &str, filter: &Row) -> Result<Vec<Row>, Fault> {
        let rows = self.device.print(menu)?.into_iter();
        Ok(rows
            .filter(|row| {
                filter
                    .iter()
                    .all(|(property, value)| has_value(row, property, value))
            })
            .collect())
    }

    /// Every format for people is printed as `terse`.
    fn print(&mut self, menu: &str, options: &[&str], mut filter: Row) -> Result<Value, Fault> {
        if !options.iter().all(|option| {
            [
                "as-value",
                "detail",
                "stats",
                "terse",
                "without-paging",
                "where",
                "and",
            ]
            .contains(option)
        }) {
            return Err(unexpected());
        }
        let proplist = filter.remove("proplist");
        let is_shown = |property: &str| match &proplist {
            Some(list) => property == ".id" || list.split(',').any(|listed| listed == property),
            None => !is_counter(property) || options.contains(&"stats"),
        };
        let mut rows = self.select(menu, &filter)?;
        rows.iter_mut()
            .for_each(|row| row.retain(|property, _| is_shown(property)));
        if options.contains(&"as-value") {
            return Ok(if is_singleton(menu) {
                Value::Row(rows.pop().unwrap_or_default())
            } else {
                Value::Rows(rows)
            });
        }
        for (index, row) in rows.iter().enumerate() {
            let values = row
                .iter()
                .filter(|(property, _)| *property != ".id")
                .map(|(property, value)| {
                    format!(
                        " {property}={}",
                        value
                            .parse()
                            .map_or(value.as_str(), |flag| if flag { "yes" } else { "no" })
                    )
                });
            self.output
                .push(format!("{index:2}  {} ", String::from_iter(values)));
        }
        Ok(NOTHING)
    }
}

fn is_counter(property: &str) -> bool {
    property.starts_with("rx-") || property.starts_with("tx-")
}

fn bad_name(word: &str) -> Fault {
    Fault::error(format!(
        "bad command name {} (line 1 column 1)",
        word.trim_start_matches(':')
    ))
}

fn unexpected() -> Fault {
    Fault::error("expected end of command (line 1 column 1)")
}

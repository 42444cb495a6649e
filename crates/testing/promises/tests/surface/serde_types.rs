//! Fields of types that derive serde's traits, from their source.
//!
//! Most of these types are private, and a sample value would omit absent fields and other variants. This module reads the
//! definitions instead. It relies on the layout of rustfmt, and fails on a line that it does not understand.

use std::sync::LazyLock;

use anyhow::{Context, Result, bail, ensure};
use regex::Regex;

use crate::list::{self, Entries};
use crate::source::{self, regex};

static DEFINITION: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r"(?m)^((?:#\[[^\]]*\]\n)+)(?:pub(?:\(\w+\))? )?(struct|enum) (\w+)(?:<[^>]*>)?(?: \{\n((?: .*\n|\n)*)\}|(\(.*\));)",
    )
});
/// A field or a variant: attributes, name, and the rest. The body of a variant may have several lines.
static MEMBER: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"^\s*((?:#\[[^\]]*\]\s*)*)(?:pub(?:\(\w+\))? )?(?:r#)?(\w+)( \{[^}]*\}|.*?),?(?: //.*)?(?:\n|$)")
});

/// The keys of `trawl.json`.
pub fn trawl_json() -> Result<Entries> {
    let mut types = Types::load("Deserialize")?;
    types.add(
        "trawl.json ",
        "crates/node/appliance/src/configuration.rs",
        "Configuration",
    )?;
    Ok(types.entries)
}

#[derive(Clone)]
struct Definition {
    file: String,
    name: String,
    attributes: String,
    is_enum: bool,
    body: String,
}

/// The types of the workspace that derive a trait, and the entries that were made of them.
pub struct Types {
    definitions: Vec<Definition>,
    is_input: bool,
    pub entries: Entries,
}

impl Types {
    /// Finds the types that derive `Serialize` or `Deserialize`.
    pub fn load(derive: &str) -> Result<Self> {
        let mut definitions = Vec::new();
        for name in source::crates()?.into_keys() {
            for (file, code) in source::rust_of_crate(&name)?
                .iter()
                .filter(|(_, code)| code.contains(derive))
            {
                for found in DEFINITION
                    .captures_iter(code)
                    .filter(|found| found[1].contains(derive))
                {
                    definitions.push(Definition {
                        file: file.clone(),
                        name: found[3].into(),
                        attributes: found[1].into(),
                        is_enum: &found[2] == "enum",
                        body: found.get(4).or(found.get(5)).context("a body")?.as_str().into(),
                    });
                }
            }
        }
        Ok(Self {
            definitions,
            is_input: derive == "Deserialize",
            entries: Entries::new(),
        })
    }

    /// Adds the entries of a Rust type, as it is written in `file`, at a JSON path.
    pub fn add(&mut self, path: &str, file: &str, written: &str) -> Result<()> {
        if written.trim() == "PacketIndex" {
            return self.add(path, file, "BTreeMap<String, StoredPackets>");
        }
        let written = written.trim();
        if let Some(reference) = written.strip_prefix("&'") {
            return self.add(path, file, reference.split_once(' ').context("a lifetime")?.1);
        }
        if let Some(array) = written.strip_prefix('[') {
            return self.add(
                &format!("{path}[]"),
                file,
                array.split([';', ']']).next().unwrap_or_default(),
            );
        }
        let (name, inner) = written
            .strip_suffix('>')
            .and_then(|rest| rest.split_once('<'))
            .unwrap_or((written, ""));
        let kind = match name.rsplit("::").next().unwrap_or_default() {
            "Option" | "Box" => return self.add(path, file, inner),
            "Vec" | "BTreeSet" => return self.add(&format!("{path}[]"), file, inner),
            "BTreeMap" => {
                return self.add(
                    &format!("{path}.*"),
                    file,
                    inner.split_once(',').context("a map")?.1,
                );
            }
            // Parsed by hand. An item is a port or a range.
            "PortList" => {
                for list in ["tcpPorts", "udpPorts"] {
                    self.add(&format!("{path}.{list}"), file, "Vec<u16>")?;
                    self.add(&format!("{path}.{list}"), file, "Vec<String>")?;
                }
                return Ok(());
            }
            "str" | "String" | "PathBuf" | "Timestamp" | "IpAddr" | "GoDuration" | "Text" => "string",
            "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" | "f64" => "number",
            "bool" => "boolean",
            "Kind" if file.starts_with("crates/decisions/coverage/") => "string",
            // A macro defines the parts of an observation. Their fields are in the list of observations.
            "Observation" => "object",
            name if source::rust(file)?.contains(&format!("use trawl_events::observation::{name};")) => {
                "object"
            }
            name => return self.add_definition(path, &self.resolve(file, name)?),
        };
        self.entries.insert(format!("{}: type {kind}", path.trim_end()));
        Ok(())
    }

    /// The definition with this name in the file, else in its crate, else in a crate that it names.
    fn resolve(&self, file: &str, name: &str) -> Result<Definition> {
        let crate_of = |file: &str| match file.split('/').nth(2).unwrap_or_default() {
            "src" => "trawlctl".to_owned(),
            name => format!("trawl_{}", name.replace('-', "_")),
        };
        let code = source::rust(file)?;
        let scopes: [&dyn Fn(&str) -> bool; 4] = [
            &|other| other == file,
            &|other| crate_of(other) == crate_of(file),
            &|other| code.contains(&crate_of(other)),
            &|_| true,
        ];
        for is_in_scope in scopes {
            let named = self
                .definitions
                .iter()
                .filter(|definition| definition.name == name);
            if let [definition] = named
                .filter(|definition| is_in_scope(&definition.file))
                .collect::<Vec<_>>()[..]
            {
                return Ok(definition.clone());
            }
        }
        bail!("found no single definition of {name}, which {file} uses; teach `Types::add` its JSON type")
    }

    fn add_definition(&mut self, path: &str, definition: &Definition) -> Result<()> {
        let Definition {
            file,
            attributes,
            body,
            ..
        } = definition;
        if let Some(inner) = body.strip_prefix('(') {
            return self.add(path, file, inner.trim_start_matches("pub ").trim_end_matches(')'));
        }
        if !definition.is_enum {
            return self.add_fields(path, file, attributes, body);
        }
        for [own, name, data] in members(body)? {
            let name = wire_name(name, own, attributes)?;
            let (tag, content) = match (setting(attributes, "tag"), setting(attributes, "content")) {
                (Some(tag), Some(content)) => (format!("{path}.{tag}"), format!("{path}.{content}")),
                (Some(tag), None) => (format!("{path}.{tag}"), path.into()),
                (None, _) => (path.into(), format!("{path}.{name}")),
            };
            self.entries
                .insert(format!("{}: value \"{name}\"", tag.trim_end()));
            if let Some(inner) = data.strip_prefix('(') {
                self.add(&content, file, inner.trim_end_matches(')'))?;
            } else if let Some(fields) = data.strip_prefix(" {") {
                self.add_fields(
                    &content,
                    file,
                    own,
                    &fields.trim_end_matches('}').replace(", ", ",\n"),
                )?;
            }
        }
        Ok(())
    }

    fn add_fields(&mut self, path: &str, file: &str, attributes: &str, body: &str) -> Result<()> {
        let mut required = Vec::new();
        for [own, name, rest] in members(body)? {
            let written = rest
                .strip_prefix(": ")
                .with_context(|| format!("{name} in {file} has no type"))?;
            if has_word(own, "flatten") {
                self.add(path, file, written)?;
            } else if !has_word(own, "skip")
                && !has_word(
                    own,
                    if self.is_input {
                        "skip_deserializing"
                    } else {
                        "skip_serializing"
                    },
                )
            {
                let name = wire_name(name, own, attributes)?;
                let alias = setting(own, "alias").filter(|_| self.is_input);
                for name in alias.into_iter().chain([name.as_str()]) {
                    self.add(&format!("{path}.{name}"), file, written)?;
                }
                if !written.starts_with("Option<")
                    && !has_word(own, "default")
                    && !has_word(attributes, "default")
                {
                    required.push(name);
                }
            }
        }
        if self.is_input {
            self.entries.insert(list::requires(
                path.trim_end(),
                required.iter().map(String::as_str),
            ));
        }
        Ok(())
    }
}

fn members(mut body: &str) -> Result<Vec<[&str; 3]>> {
    let mut members = Vec::new();
    while !body.trim().is_empty() {
        let member = MEMBER
            .captures(body)
            .with_context(|| format!("cannot parse the members in\n{body}"))?;
        let (whole, parts) = member.extract();
        members.push(parts);
        body = &body[whole.len()..];
    }
    ensure!(!members.is_empty(), "found a type without members");
    Ok(members)
}

fn has_word(attributes: &str, word: &str) -> bool {
    attributes.split(['(', ')', ',', ' ']).any(|found| found == word)
}

/// The value of `key = "value"` in attributes.
fn setting<'a>(attributes: &'a str, key: &str) -> Option<&'a str> {
    attributes.split_once(&format!("{key} = \""))?.1.split('"').next()
}

/// The name of a field or variant after `rename` in its own attributes, or `rename_all` in those of its type.
fn wire_name(name: &str, own: &str, of_type: &str) -> Result<String> {
    if let Some(renamed) = setting(own, "rename") {
        return Ok(renamed.into());
    }
    let separated = |separator: &str| {
        let pieces = name.char_indices().map(|(at, letter)| match letter {
            '_' => separator.into(),
            _ if at > 0 && letter.is_uppercase() => format!("{separator}{letter}"),
            _ => letter.to_string(),
        });
        pieces.collect::<String>().to_lowercase()
    };
    Ok(match setting(of_type, "rename_all") {
        None => name.into(),
        Some("lowercase") => name.to_lowercase(),
        Some("snake_case") => separated("_"),
        Some("kebab-case") => separated("-"),
        Some("camelCase") => {
            let words = name.split('_').map(|word| word[..1].to_uppercase() + &word[1..]);
            let joined: String = words.collect();
            joined[..1].to_lowercase() + &joined[1..]
        }
        Some(other) => bail!("teach `wire_name` the case {other}"),
    })
}

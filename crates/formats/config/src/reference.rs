//! Generates `docs/reference/configuration.md` from the schema of the configuration file.

use std::fmt::Write as _;

use crate::fields::INSTALLATION;
use crate::schema::{Field, Presence, ValueType};

const HEAD: &str = "# Configuration

<!-- Made by `trawl-operator config reference`; a test fails when it differs. -->

One file per installation, `trawl.yaml` in the ConfigMap `trawl-config`, read by operator and gateway when they start, and by
`trawlctl` for the public keys. It contains no secret. An invalid file is refused as a whole, and every problem is listed with its field:

```sh
trawl-operator config check trawl.yaml   # every problem at once; exit 1 when there is one
trawl-operator config show trawl.yaml    # the file with every default filled in
```

*Required* fields have an example, the others their default; a dash means that the field has no default.
An unknown field is an error.

| field | type | | default or example | meaning |
|---|---|---|---|---|
";

/// The page, in Markdown.
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    rows(&mut page, INSTALLATION, "");
    page
}

fn rows(page: &mut String, fields: &[Field], at: &str) {
    for field in fields {
        let path = if at.is_empty() {
            field.name.to_owned()
        } else {
            format!("{at}.{}", field.name)
        };
        let (kind, inner) = match &field.value_type {
            ValueType::String | ValueType::Word(_) => ("string", None),
            ValueType::StringList | ValueType::WordList(_) => ("list of strings", None),
            ValueType::StringMap => ("map of strings", None),
            ValueType::Bool => ("true or false", None),
            ValueType::Integer => ("number", None),
            ValueType::Object(fields) => ("object", Some(fields)),
            ValueType::ObjectList(fields) => ("list of objects", Some(fields)),
            ValueType::OneOf(fields) => ("exactly one of", Some(fields)),
        };
        let value = match (field.value, field.presence) {
            ("", _) => String::new(),
            (_, Presence::Optional) => "-".into(),
            (value, Presence::Required) => format!("for example `{value}`"),
            (value, Presence::Default) => format!("`{value}`"),
        };
        let required = if field.presence == Presence::Required {
            "required"
        } else {
            ""
        };
        // Writing to a string cannot fail.
        let _ = writeln!(
            page,
            "| `{path}` | {kind} | {required} | {value} | {} |",
            field.meaning
        );
        if let Some(inner) = inner {
            let is_list = matches!(field.value_type, ValueType::ObjectList(_));
            rows(page, inner, &if is_list { path + "[]" } else { path });
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::installation::Installation;

    #[test]
    fn documentation_is_up_to_date() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/reference/configuration.md"
        );
        let current = std::fs::read_to_string(path).expect("docs/reference/configuration.md is there");
        assert_eq!(
            current,
            page(),
            "run: trawl-operator config reference > docs/reference/configuration.md"
        );
    }

    #[test]
    fn documented_defaults_are_the_real_ones() {
        fn compare(fields: &[Field], value: &Value) {
            for field in fields {
                match &field.value_type {
                    ValueType::Object(inner) if field.presence != Presence::Optional => {
                        compare(inner, &value[field.name]);
                    }
                    ValueType::OneOf(inner) if field.presence != Presence::Optional => {
                        let ValueType::Object(s3) = &inner[0].value_type else {
                            panic!("s3 is an object")
                        };
                        compare(s3, &value[field.name][inner[0].name]);
                    }
                    _ if field.presence == Presence::Default => {
                        assert_eq!(value[field.name], field.example(), "{}", field.name);
                    }
                    _ => {}
                }
            }
        }
        let text = crate::schema::example(INSTALLATION).to_string();
        let config = Installation::from_yaml(&text).expect("all that is required is enough");
        compare(INSTALLATION, &serde_json::to_value(config).unwrap());
    }
}

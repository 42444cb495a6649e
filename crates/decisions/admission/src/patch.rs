//! Operations of a JSON patch (RFC 6902), which can also be applied here.

use serde_json::{Map, Value, json};

/// Sets one field.
#[derive(Clone, Debug, PartialEq)]
pub struct PatchOperation {
    path: Vec<String>,
    value: Value,
}

impl PatchOperation {
    /// Sets the field at `path`, whose parents exist.
    pub fn set(path: &[&str], value: impl Into<Value>) -> Self {
        Self {
            path: path.iter().map(ToString::to_string).collect(),
            value: value.into(),
        }
    }

    /// The operation in JSON. `add` also replaces.
    pub fn to_json(&self) -> Value {
        let mut path = String::new();
        for step in &self.path {
            path.push('/');
            path.push_str(&step.replace('~', "~0").replace('/', "~1"));
        }
        json!({"op": "add", "path": path, "value": self.value})
    }

    /// Applies the operation to an object.
    pub fn apply(&self, object: &mut Value) {
        let mut field = object;
        for step in &self.path {
            if !field.is_object() {
                *field = Value::Object(Map::new());
            }
            field = &mut field[step.as_str()];
        }
        *field = self.value.clone();
    }
}

//! The position of the copying, stored in a ConfigMap so that the next leader continues there.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::json;
use trawl_api::names::OPERATOR_FIELD_MANAGER;

use crate::error::{Error, Step as _};

/// Name of the ConfigMap.
pub const CONFIG_MAP: &str = "trawl-audit-replay";

/// Position of the copying.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// Key of the last copied record.
    pub after: Option<String>,
    /// Time of the last search for records that appeared late.
    pub looked_back: Timestamp,
    /// Keys of records to skip, which a person adds to the ConfigMap, separated by spaces.
    pub skip: Vec<String>,
}

impl Cursor {
    fn from_data(data: &BTreeMap<String, String>) -> Self {
        Self {
            after: data
                .get("after")
                .filter(|key| trawl_audit::time_of(key).is_some())
                .cloned(),
            looked_back: data
                .get("lookedBack")
                .and_then(|t| t.parse().ok())
                .unwrap_or_default(),
            skip: data
                .get("skip")
                .map(|keys| keys.split_whitespace().map(str::to_owned).collect())
                .unwrap_or_default(),
        }
    }

    /// The fields that the operator writes. `skip` belongs to the user.
    fn to_data(&self) -> serde_json::Value {
        json!({"after": self.after, "lookedBack": self.looked_back.to_string()})
    }
}

/// Stores a cursor.
pub trait Cursors {
    fn load(&mut self) -> impl Future<Output = Result<Cursor, Error>> + Send;
    fn save(&mut self, cursor: &Cursor) -> impl Future<Output = Result<(), Error>> + Send;
}

/// Stores the cursor in the ConfigMap.
pub struct ConfigMapCursor {
    api: Api<ConfigMap>,
    saved: Option<Cursor>,
}

impl ConfigMapCursor {
    pub fn new(client: Client, namespace: &str) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            saved: None,
        }
    }
}

impl Cursors for ConfigMapCursor {
    async fn load(&mut self) -> Result<Cursor, Error> {
        let found = self.api.get_opt(CONFIG_MAP).await;
        let found = found.step("read the position of the audit log")?;
        if found.is_none() {
            let new = serde_json::from_value(json!({"metadata": {"name": CONFIG_MAP}}));
            let new = new.map_err(|source| Error::Encode {
                what: "a ConfigMap",
                source,
            })?;
            let made = self.api.create(&PostParams::default(), &new).await;
            made.step("store the position of the audit log")?;
        }
        let cursor = Cursor::from_data(&found.and_then(|f| f.data).unwrap_or_default());
        self.saved = Some(cursor.clone());
        Ok(cursor)
    }

    async fn save(&mut self, cursor: &Cursor) -> Result<(), Error> {
        if self.saved.as_ref() == Some(cursor) {
            return Ok(());
        }
        let params = PatchParams {
            field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
            ..PatchParams::default()
        };
        let patch = Patch::Merge(json!({"data": cursor.to_data()}));
        let written = self.api.patch(CONFIG_MAP, &params, &patch).await;
        written.step("store the position of the audit log")?;
        self.saved = Some(cursor.clone());
        Ok(())
    }
}

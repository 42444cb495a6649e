//! A hash key that makes both directions of a connection come to the same receive queue.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::failure;
use crate::interface::InterfaceName;
use crate::nic::facts::{HASH_KEY, NicFacts, RepairAttempt, key_text};
use crate::sys::ethtool::Ethtool;

/// A change of the key. Displays the former one, as `ethtool` takes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HashKey {
    pub before: Vec<u8>,
    pub symmetric: Vec<u8>,
}

impl HashKey {
    /// The change that is needed. `None` when the queues are symmetric, or when no key would make them so.
    pub fn needed(facts: &NicFacts) -> Option<Self> {
        Some(Self {
            symmetric: facts.symmetric_key()?,
            before: facts.hash.as_ref().ok()?.key.clone(),
        })
    }

    pub fn make_symmetric(&self, tool: &Ethtool, name: &InterfaceName) -> RepairAttempt {
        RepairAttempt {
            feature: HASH_KEY.into(),
            failure: set(tool, name, &self.symmetric),
        }
    }

    /// Sets the former key, unless another program has changed it meanwhile. Returns why that failed.
    pub fn restore(&self, tool: &Ethtool, name: &InterfaceName) -> Option<String> {
        if tool.hash(name).is_ok_and(|now| now.key != self.symmetric) {
            return None;
        }
        set(tool, name, &self.before)
    }
}

impl fmt::Display for HashKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&key_text(&self.before))
    }
}

/// Sets a key and reads it back. Returns why it is not set.
fn set(tool: &Ethtool, name: &InterfaceName, key: &[u8]) -> Option<String> {
    let request = tool.set_hash_key(name, key);
    failure(tool.hash(name).map(|now| now.key == key), &request)
}

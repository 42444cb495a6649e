//! The command socket of Suricata.

use std::io;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use trawl_supervisor::{connect_untrusted, receive, send};

use super::eviction::FlowCap;

/// In the log directory.
pub(super) const NAME: &str = ".suricata.sock";
/// Reloading a large rule set on a fraction of a CPU takes minutes.
const TIMEOUT: Duration = Duration::from_secs(900);
/// About a hundred flows.
const FLOW_CAP_STEP: u64 = 32 << 10;

/// Sends a command to the socket in `logs`, and waits until it is done.
pub async fn command(logs: &Path, name: &str) -> io::Result<()> {
    let answer = request(logs, json!({"command": name})).await?;
    answer.map(drop).ok_or_else(|| io::Error::other("refused"))
}

/// A refusal is no error, because it changes nothing and a memory cap that is reached shows in the status.
pub async fn set_flow_cap(logs: &Path, cap: FlowCap) -> io::Result<()> {
    let sizes = match cap {
        // Suricata refuses a cap below the memory in use, which has grown since its statistics.
        FlowCap::Lowered(bytes) => {
            Vec::from_iter((0..12).map(|n| (bytes + (FLOW_CAP_STEP << n)).to_string().into()))
        }
        FlowCap::Configured => {
            let question = json!({"command": "conf-get", "arguments": {"variable": "flow.memcap"}});
            // Suricata's default, for content that replaces suricata.yaml.
            vec![request(logs, question).await?.unwrap_or(Value::from("32mb"))]
        }
    };
    for size in sizes {
        let order = json!({"command": "memcap-set", "arguments": {"config": "flow", "memcap": size}});
        if request(logs, order).await?.is_some() {
            break;
        }
    }
    Ok(())
}

/// The message of the answer, or `None` for a refusal.
async fn request(logs: &Path, command: Value) -> io::Result<Option<Value>> {
    let exchange = async {
        let mut socket = connect_untrusted(&logs.join(NAME)).await?;
        let mut answer = Value::Null;
        for message in [json!({"version": "0.2"}), command] {
            send(&mut socket, &message).await?;
            answer = receive(&mut socket).await?;
            if answer["return"] != "OK" {
                return Ok(None);
            }
        }
        Ok(Some(answer["message"].clone()))
    };
    tokio::time::timeout(TIMEOUT, exchange).await?
}

//! Redirects connections of pods to a proxy.

use std::io::Write;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

/// Rules on this machine, where the node's connections come in, until it is dropped. By then the node's own rules have
/// judged them by the address that they were sent to. Connections that were there before stay as they are.
pub struct Redirect {
    table: String,
}

/// Connections to `from` go to `to`.
pub struct Diversion {
    pub from: SocketAddr,
    pub to: SocketAddr,
}

impl Redirect {
    /// Diverts the connections of `pods`, a network in CIDR form.
    pub fn install(table: &str, pods: &str, diversions: &[Diversion]) -> Result<Self> {
        let this = Self { table: table.into() };
        this.remove();
        let mut text =
            format!("table ip {table} {{\n chain arriving {{\n  type nat hook prerouting priority dstnat\n");
        for Diversion { from, to } in diversions {
            let (address, port) = (from.ip(), from.port());
            text += &format!("  ip saddr {pods} ip daddr {address} tcp dport {port} dnat to {to}\n");
        }
        text += " }\n}\n";
        let mut nft = Command::new("nft")
            .args(["-f", "-"])
            .stdin(Stdio::piped())
            .spawn()
            .context("cannot start nft")?;
        nft.stdin
            .take()
            .context("stdin of nft")?
            .write_all(text.as_bytes())?;
        if !nft.wait()?.success() {
            bail!("nft did not take the redirections");
        }
        Ok(this)
    }

    fn remove(&self) {
        let mut nft = Command::new("nft");
        nft.args(["delete", "table", "ip", &self.table]);
        let _ = nft.stderr(Stdio::null()).status();
    }
}

impl Drop for Redirect {
    fn drop(&mut self) {
        self.remove();
    }
}

//! The UDP ports of tunnels.
//!
//! The configured ports belong to the process, and never change. Filters, the index of the history and feeds must agree on
//! them: with a list for each, an index could hide packets that a filter matches.

use std::sync::OnceLock;

use super::tunnel::TEREDO_PORT;
use super::tzsp;

static CONFIGURED: OnceLock<Vec<u16>> = OnceLock::new();

/// Makes this process recognise VXLAN, Geneve and TZSP by their headers on these UDP ports too. Call it before the first
/// frame is decoded. Only the first call that names a port has an effect.
pub fn configure_ports(ports: &[u16]) {
    if !ports.is_empty() {
        CONFIGURED.get_or_init(|| ports.to_vec());
    }
}

/// The ports of [`configure_ports`].
#[must_use]
#[inline(always)]
pub fn configured_ports() -> &'static [u16] {
    CONFIGURED.get().map_or(&[], Vec::as_slice)
}

#[inline(always)]
pub(super) fn is_configured(port: u16) -> bool {
    CONFIGURED.get().is_some_and(|ports| ports.contains(&port))
}

/// Whether a port is the default of a tunnel, or configured.
#[inline(always)]
pub(crate) fn is_tunnel_port(port: u16) -> bool {
    /// Each port at the place of its low byte, in which they all differ.
    const DEFAULTS: [u16; 256] = {
        let ports = [4789, 8472, 6081, 2152, 2123, 4754, 5072, TEREDO_PORT, tzsp::PORT];
        let (mut table, mut at) = ([0; 256], 0);
        while at < ports.len() {
            assert!(table[ports[at] as usize % 256] == 0);
            table[ports[at] as usize % 256] = ports[at];
            at += 1;
        }
        table
    };
    DEFAULTS[usize::from(port) % 256] == port || is_configured(port)
}

/// Whether datagrams to this port may be TZSP.
#[inline(always)]
pub(crate) fn is_tzsp_port(port: u16) -> bool {
    port == tzsp::PORT || is_configured(port)
}

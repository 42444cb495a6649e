//! Proxies between two programs that stall, delay, refuse or falsify exchanges. The programs need no hook: connections
//! are redirected on the node, and the control socket is renamed.

mod falsify;
mod http;
mod redirect;
mod rule;
mod socket;

pub use http::{Proxy, Upstream, caller_by_access_key, caller_by_token};
pub use redirect::{Diversion, Redirect};
pub use rule::{Action, Matcher, Rule, Rules, Side, Verdict};
pub use socket::SocketProxy;

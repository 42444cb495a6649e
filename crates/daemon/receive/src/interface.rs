//! Interface names, and one type for each kind of interface, so that AF_XDP cannot open a node interface.

use std::fmt;
use std::str::FromStr;

/// A Linux interface name: 1 to 15 bytes, no slash, no colon, no blank.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InterfaceName(String);

/// The text is not a valid interface name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an interface name; 1 to 15 printable characters without space, slash or colon are allowed")]
pub struct BadInterfaceName;

impl FromStr for InterfaceName {
    type Err = BadInterfaceName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fits = (1..=15).contains(&text.len());
        let clean = text
            .bytes()
            .all(|b| b.is_ascii_graphic() && b != b'/' && b != b':');
        if fits && clean && text != "." && text != ".." {
            Ok(Self(text.to_owned()))
        } else {
            Err(BadInterfaceName)
        }
    }
}

impl InterfaceName {
    /// The name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for InterfaceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An interface that receives copies of traffic and carries none of the node's own. The node's network stack gets none
/// of its frames while it is open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorInterface(pub InterfaceName);

/// An interface that carries the node's own traffic. Opened by AF_PACKET only: AF_XDP takes a [`MirrorInterface`],
/// and there is no conversion between the two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInterface {
    /// Its name.
    pub name: InterfaceName,
    /// Enables promiscuous mode while it is captured.
    pub promiscuous: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_names_that_the_kernel_rejects() {
        for bad in ["", "a/b", "eth0:1", "sixteen-letters-", "a b", "..", "e\u{e9}"] {
            assert!(bad.parse::<InterfaceName>().is_err(), "{bad}");
        }
        assert_eq!("enp1s0f0np0.4000".parse::<InterfaceName>(), Err(BadInterfaceName));
        assert!("enp1s0f0np0.400".parse::<InterfaceName>().is_ok());
    }
}

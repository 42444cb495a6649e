//! What compilation adds to a filter, so that it also matches behind VLAN tags, extension headers, ERSPAN and
//! tunnels.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Filter;

/// Options of a compilation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Options {
    /// Compile exactly as libpcap does, without expansion.
    pub literal: bool,
    /// Also match the packets inside tunnels and other encapsulations.
    pub tunnels: bool,
    /// With `tunnels`: one more UDP port, on which a tunnel is recognised by its header.
    pub tunnel_port: Option<u16>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            literal: false,
            tunnels: true,
            tunnel_port: None,
        }
    }
}

/// What was added to a filter, and what was left out and why; goes into the manifest of a capture.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Expansion {
    /// Most VLAN tags that are skipped.
    pub vlan_tags: u8,
    /// A test of ports also accepts later fragments, which carry none.
    pub later_fragments: bool,
    /// Skips IPv6 extension headers.
    pub ip6_extension_headers: bool,
    /// Judges the mirrored frame inside ERSPAN or TZSP in place of the packet that carries it.
    pub erspan: bool,
    /// Also matches the packets inside tunnels and other encapsulations.
    pub tunnels: bool,
    /// What would have been added otherwise.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<LeftOut>,
}

/// One thing that was not added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LeftOut {
    /// What.
    pub layer: Layer,
    /// Why, as the end of a sentence; never repeats a value of the text.
    pub reason: String,
}

/// What can be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Layer {
    /// Up to 2 tags, of 0x8100, 0x88a8 or 0x9100.
    VlanTags,
    /// Later fragments for tests of ports.
    LaterFragments,
    /// Hop-by-hop, routing, fragment, destination options, authentication, mobility, HIP, Shim6.
    Ip6ExtensionHeaders,
    /// Remote mirroring: ERSPAN of the types I, II and III, and TZSP.
    Erspan,
    /// Inner packets.
    Tunnels,
}

impl Layer {
    pub(crate) const ALL: [Self; 5] = [
        Self::VlanTags,
        Self::LaterFragments,
        Self::Ip6ExtensionHeaders,
        Self::Erspan,
        Self::Tunnels,
    ];
}

impl Layer {
    /// Its name in manifests.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::VlanTags => "vlanTags",
            Self::LaterFragments => "laterFragments",
            Self::Ip6ExtensionHeaders => "ip6ExtensionHeaders",
            Self::Erspan => "erspan",
            Self::Tunnels => "tunnels",
        }
    }
}

impl fmt::Display for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::VlanTags => "VLAN tags",
            Self::LaterFragments => "later fragments",
            Self::Ip6ExtensionHeaders => "IPv6 extension headers",
            Self::Erspan => "ERSPAN and TZSP",
            Self::Tunnels => "tunnels",
        })
    }
}

impl Expansion {
    /// One sentence for each thing that was added or left out.
    #[must_use]
    pub fn sentences(&self) -> Vec<String> {
        let added = [
            (
                self.vlan_tags > 0,
                format!(
                    "Frames with up to {} VLAN tags are read as if they had none.",
                    self.vlan_tags
                ),
            ),
            (
                self.later_fragments,
                "Tests of ports also accept later fragments of their transport, which carry no ports.".into(),
            ),
            (
                self.ip6_extension_headers,
                "IPv6 packets with extension headers are read as if they had none.".into(),
            ),
            (
                self.erspan,
                "Frames that were mirrored with ERSPAN or TZSP are read as if they had arrived without it; lengths include its headers."
                    .into(),
            ),
            (
                self.tunnels,
                "A frame also matches when a packet inside its tunnels, MPLS, PPPoE or other encapsulations does.".into(),
            ),
        ];
        let added = added
            .into_iter()
            .filter_map(|(is_added, text)| is_added.then_some(text));
        let left_out = self.left_out.iter();
        let left_out =
            left_out.map(|out| format!("Nothing is done about {}, because {}.", out.layer, out.reason));
        added.chain(left_out).collect()
    }
}

/// A filter that is legal but probably not meant. `Display` does not repeat its text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Warning {
    /// `(vlan and F) or F` and the like.
    #[error(
        "the filter tests vlan before other tests, which libpcap then reads behind the tag: it cannot see untagged \
         traffic; leave vlan out, or write it last, as in F or (vlan and F)"
    )]
    MissesUntagged,
    /// The same with mpls, pppoes or geneve.
    #[error(
        "the filter tests {0} before other tests, which libpcap then reads behind that header: it cannot see traffic \
         without it; write the test of {0} last, as in F or ({0} and F)"
    )]
    MissesUnencapsulated(&'static str),
    /// `tcp[13]` and the like.
    #[error(
        "the filter reads bytes of the {0} header, which libpcap finds behind IPv4 only: no IPv6 packet passes this test"
    )]
    HeaderBytesOfIp4(&'static str),
    /// `host ::ffff:192.0.2.1` without `host 192.0.2.1`.
    #[error(
        "the filter has an IPv4 address inside IPv6, which matches IPv6 packets only; if a program has logged an IPv4 \
         peer in this form, write the IPv4 address"
    )]
    MappedAddress,
}

/// A filter that is ready to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compiled {
    /// The filter for captures.
    pub filter: Filter,
    /// The text with every test written out in full; empty for everything.
    pub normalized: String,
    /// What was added.
    pub expansion: Expansion,
    /// What its author should know.
    pub warnings: Vec<Warning>,
}

impl Compiled {
    pub(crate) fn everything() -> Self {
        Self {
            filter: Filter::Everything,
            normalized: String::new(),
            expansion: Expansion::default(),
            warnings: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compile_with;

    #[test]
    fn expansion_round_trips_through_json() {
        let options = Options {
            literal: true,
            tunnels: true,
            tunnel_port: None,
        };
        let expansion = compile_with("tcp", &options).unwrap().expansion;
        let json = serde_json::to_value(&expansion).unwrap();
        let layers = json["leftOut"].as_array().unwrap();
        for (layer, expected) in layers.iter().zip(Layer::ALL) {
            assert_eq!(layer["layer"], expected.as_str());
        }
        assert_eq!(layers.len(), Layer::ALL.len());
        assert_eq!(serde_json::from_value::<Expansion>(json).unwrap(), expansion);
    }

    #[test]
    fn every_addition_and_omission_has_a_sentence() {
        let options = Options {
            literal: false,
            tunnels: true,
            tunnel_port: None,
        };
        let all = compile_with("tcp port 443", &options).unwrap().expansion;
        assert_eq!(all.sentences().len(), Layer::ALL.len());
        let few = compile_with("vlan 77 and ip6[6] = 0", &options)
            .unwrap()
            .expansion;
        let sentences = few.sentences();
        assert_eq!(sentences.len(), 4, "ERSPAN and tunnels, and twice nothing");
        assert!(
            sentences.iter().all(|s| s.ends_with('.') && !s.contains("77")),
            "{sentences:?}"
        );
    }
}

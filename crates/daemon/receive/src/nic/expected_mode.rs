//! How captured reads a mirror interface, or will once it is attached. Applies the rules of [`crate::ring::mirror`] to the
//! settings that were read.

use trawl_control::CaptureMode;

use super::facts::NicFacts;
use crate::ring::xdp::{UmemLayout, XdpSupport};
use crate::sys::ethtool::VLAN_STRIPPING;

impl NicFacts {
    /// The mode in use, or else the first that captured would try.
    pub(super) fn expected_mode(&self) -> CaptureMode {
        if let Some(mode) = self.mode {
            return mode;
        }
        let support = self.xdp_support();
        let mut modes = [CaptureMode::ZeroCopy, CaptureMode::Copy, CaptureMode::Generic].into_iter();
        let first = modes.find(|mode| support.obstacle(*mode).is_none());
        first
            .filter(|_| !self.always_strips_tags())
            .unwrap_or(CaptureMode::AfPacket)
    }

    pub(super) fn xdp_support(&self) -> XdpSupport {
        XdpSupport {
            features: self.xdp.as_ref().ok().map(|xdp| xdp.features),
            multi_buffer: self.layout(1).is_some_and(|layout| layout.multi_buffer),
            lacks_multi_buffer_sockets: self.lacks_multi_buffer_sockets,
        }
    }

    /// The buffers of AF_XDP with so many queues, before they grow for the rings of the NIC.
    pub(super) fn layout(&self, queues: u32) -> Option<UmemLayout> {
        Some(UmemLayout::new(
            self.link.as_ref().ok()?.mtu,
            self.driver_name(),
            queues,
        ))
    }

    /// Empty when it is unknown.
    pub(super) fn driver_name(&self) -> &str {
        self.driver.as_ref().map_or("", |driver| &driver.name)
    }

    fn always_strips_tags(&self) -> bool {
        let mut features = self.features.iter().flatten();
        features.any(|f| f.on && f.fixed && VLAN_STRIPPING.contains(&f.name.as_str()))
    }
}

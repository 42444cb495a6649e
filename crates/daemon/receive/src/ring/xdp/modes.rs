//! Decides which modes of AF_XDP are tried. A try is not free: many drivers reset the link for an XDP program.

use trawl_control::CaptureMode;

// `NETDEV_XDP_ACT_*`.
const BASIC_AND_REDIRECT: u64 = 0b11;
const ZERO_COPY: u64 = 1 << 3;
const RX_SG: u64 = 1 << 5;

/// What is known about an interface and its kernel before anything is attached.
#[derive(Clone, Copy, Debug)]
pub(crate) struct XdpSupport {
    /// The XDP features of the driver. `None` before Linux 6.3, which does not report them.
    pub features: Option<u64>,
    /// Whether a frame of the MTU needs several buffers.
    pub multi_buffer: bool,
    /// Whether the sockets of the kernel refuse such frames.
    pub lacks_multi_buffer_sockets: bool,
}

impl XdpSupport {
    /// Why a mode is not tried. `None` when it is.
    pub fn obstacle(&self, mode: CaptureMode) -> Option<&'static str> {
        let lacks = |wanted: u64| self.features.is_some_and(|features| features & wanted != wanted);
        match mode {
            _ if self.multi_buffer && self.lacks_multi_buffer_sockets => {
                Some("frames of this MTU need several buffers, which AF_XDP supports since Linux 6.6")
            }
            CaptureMode::Generic | CaptureMode::AfPacket => None,
            _ if lacks(BASIC_AND_REDIRECT) => Some("the driver has no XDP of its own"),
            _ if self.multi_buffer && lacks(RX_SG) => {
                Some("frames of this MTU need several buffers, which the XDP of the driver does not support")
            }
            CaptureMode::Copy => None,
            CaptureMode::ZeroCopy if lacks(ZERO_COPY) => Some("the driver does not support it"),
            // i40e and ice wrote their list of fragments over the end of the first buffer until Linux 6.12.83, and 7.3.7
            // still mends this path. The version of a vendor's kernel does not say which of these fixes it has.
            CaptureMode::ZeroCopy => self.multi_buffer.then_some(
                "not used with this MTU, because some kernels corrupt frames of several buffers in this mode",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use CaptureMode::{Copy, Generic, ZeroCopy};

    use super::*;

    const ICE: Option<u64> = Some(0b10_1011);

    fn support(features: Option<u64>, multi_buffer: bool) -> XdpSupport {
        XdpSupport {
            features,
            multi_buffer,
            lacks_multi_buffer_sockets: false,
        }
    }

    fn tried(support: XdpSupport) -> Vec<CaptureMode> {
        let all = [ZeroCopy, Copy, Generic].into_iter();
        all.filter(|mode| support.obstacle(*mode).is_none()).collect()
    }

    #[test]
    fn jumbo_frames_never_use_zero_copy() {
        for features in [ICE, None] {
            assert_eq!(tried(support(features, false)), [ZeroCopy, Copy, Generic]);
            assert_eq!(tried(support(features, true)), [Copy, Generic]);
            assert!(
                support(features, true)
                    .obstacle(ZeroCopy)
                    .unwrap()
                    .contains("corrupt")
            );
        }
    }

    #[test]
    fn modes_that_the_driver_lacks_are_not_tried() {
        assert_eq!(tried(support(Some(0), false)), [Generic]);
        assert_eq!(tried(support(Some(0b1), false)), [Generic]);
        assert_eq!(tried(support(Some(0b11), false)), [Copy, Generic]);
        assert_eq!(tried(support(Some(0b1011), true)), [Generic]);
    }

    #[test]
    fn a_kernel_without_multi_buffer_sockets_tries_nothing_for_jumbo_frames() {
        let old = |multi_buffer| XdpSupport {
            lacks_multi_buffer_sockets: true,
            ..support(None, multi_buffer)
        };
        assert_eq!(tried(old(true)), []);
        assert_eq!(tried(old(false)), [ZeroCopy, Copy, Generic]);
    }
}

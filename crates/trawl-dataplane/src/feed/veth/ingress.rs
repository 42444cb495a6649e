//! Makes a feed one-way. Otherwise an analyzer could send frames into the network stack of its node, past every
//! NetworkPolicy.

use crate::sys::netlink::{Message, Netlink, NetlinkError};

const NEW_QDISC: u16 = 36;
const NEW_FILTER: u16 = 44;
const CREATE: u16 = 0x400;
const KIND: u16 = 1;
const OPTIONS: u16 = 2;
const INGRESS_HANDLE: u32 = 0xffff_0000;
const INGRESS_PARENT: u32 = 0xffff_fff1;
const BPF_OPS_LEN: u16 = 4;
const BPF_OPS: u16 = 5;
const BPF_FLAGS: u16 = 8;
const DIRECT_ACTION: u32 = 1;
const TC_ACT_SHOT: u32 = 2;

/// Drops all that an interface receives. A classic tc filter needs no CAP_BPF, and stays when captured is killed.
pub(super) fn drop_all(netlink: &mut Netlink, index: u32) -> Result<(), NetlinkError> {
    let qdisc = tcmsg(index, INGRESS_HANDLE, INGRESS_PARENT, 0);
    netlink.request(Message::new(NEW_QDISC, CREATE, &qdisc).string(KIND, "ingress"))?;
    let priority_and_protocol = 1 << 16 | u32::from((libc::ETH_P_ALL as u16).to_be());
    let program = [
        &(libc::BPF_RET as u16).to_ne_bytes()[..],
        &[0, 0],
        &TC_ACT_SHOT.to_ne_bytes(),
    ]
    .concat();
    let filter = Message::new(
        NEW_FILTER,
        CREATE,
        &tcmsg(index, 0, INGRESS_HANDLE, priority_and_protocol),
    )
    .string(KIND, "bpf")
    .nest(OPTIONS, &[], |m| {
        m.attribute(BPF_OPS_LEN, &1u16.to_ne_bytes())
            .attribute(BPF_OPS, &program)
            .attribute(BPF_FLAGS, &DIRECT_ACTION.to_ne_bytes())
    });
    netlink.request(filter).map(drop)
}

/// `struct tcmsg`.
fn tcmsg(index: u32, handle: u32, parent: u32, info: u32) -> Vec<u8> {
    [0, index, handle, parent, info].map(u32::to_ne_bytes).concat()
}

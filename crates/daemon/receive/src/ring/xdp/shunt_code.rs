//! The instructions of the XDP program that drop the flows in the [`ShuntTable`].
//!
//! They add only constants to pointers, because the kernel allows nothing else without CAP_PERFMON. So IPv4 with options and
//! IPv6 with extension headers pass, like everything else that has no [`ShuntKey`](super::shunt_key::ShuntKey).

use std::mem::offset_of;
use std::os::fd::AsRawFd;

use super::assembler::Operation::{Add, And, Multiply, Or, ShiftLeft, ShiftRight};
use super::assembler::Register::{self, R0, R1, R2, R3, R4, R5, R7, R10};
use super::assembler::Size::{U8, U16, U32, U64};
use super::assembler::Test::{AnyBit, AtLeast, Equal, Greater, NotEqual};
use super::assembler::{Assembler, Label};
use super::program::{CONTEXT, NOW, context};
use super::shunt_key::{self as key, IpLayout, kind};
use super::shunt_table::{Bucket, Header, ShuntTable, Slot};

/// The frame, less its tags, so that the offsets of an [`IpLayout`] hold.
const FRAME: Register = R7;
const FRAME_END: Register = R2;
/// The [`kind`] of the frame's key, as far as it is known.
const KIND: Register = R3;
/// Places on the stack, for the values that are needed after a call.
const SAVED_KIND: i16 = -16;
const SAVED_FROM_NS: i16 = -24;

/// The length of the frame, at [`Exits::unwanted`].
pub(super) const FRAME_BYTES: Register = R2;

/// Where the instructions end.
#[derive(Clone, Copy)]
pub(super) struct Exits {
    pub overload: Label,
    pub unwanted: Label,
    pub pass: Label,
}

/// Adds instructions that jump to one of the exits. They overwrite `R0` to `R5`, and `R7`.
pub(super) fn add(code: &mut Assembler, table: &ShuntTable, exits: Exits) {
    let ([untagged, ip6], pass) = (code.labels(), exits.pass);
    code.load(U32, R1, CONTEXT, context::RX_QUEUE_INDEX);
    code.jump_if(R1, AtLeast, table.headers.cast_signed(), pass);
    // The header stays in R0 until the frame is parsed.
    code.look_up(table.map.as_raw_fd(), R1, pass);
    code.load(U32, FRAME, CONTEXT, context::DATA);
    code.load(U32, FRAME_END, CONTEXT, context::DATA_END);
    code.set(KIND, 0);
    for _ in 0..key::MAX_TAGS {
        let [tagged] = code.labels();
        code.require_bytes(FRAME, 16, FRAME_END, pass);
        code.load_big_endian(R1, FRAME, 12);
        code.jump_if(R1, Equal, i32::from(key::VLAN_TYPES[0]), tagged);
        code.jump_if(R1, NotEqual, i32::from(key::VLAN_TYPES[1]), untagged);
        code.place(tagged);
        code.load_big_endian(R1, FRAME, 14);
        code.compute(Or, KIND, R1);
        code.compute(ShiftLeft, KIND, i32::from(kind::TAGS_SHIFT));
        code.compute(Add, FRAME, 4);
    }
    code.place(untagged);
    code.require_bytes(FRAME, 22, FRAME_END, pass);
    code.load_big_endian(R1, FRAME, 12);
    code.load(U8, R4, FRAME, 14);
    code.jump_if(R1, Equal, i32::from(key::IP6), ip6);
    code.jump_if(R1, NotEqual, i32::from(key::IP4), pass);
    code.jump_if(R4, NotEqual, i32::from(key::IP4_WITHOUT_OPTIONS), pass);
    code.load_big_endian(R1, FRAME, 20);
    code.jump_if(R1, AnyBit, i32::from(key::IP4_FRAGMENT_BITS), pass);
    add_for_version(code, table, IpLayout::IP4, exits);
    code.place(ip6);
    code.compute(ShiftRight, R4, 4);
    code.jump_if(R4, NotEqual, 6, pass);
    code.compute(Or, KIND, i32::from(kind::IS_IP6));
    add_for_version(code, table, IpLayout::IP6, exits);
}

fn add_for_version(code: &mut Assembler, table: &ShuntTable, layout: IpLayout, exits: Exits) {
    let ([needs_bucket, boundary], pass) = (code.labels(), exits.pass);
    read_transport(code, layout, pass);
    // A boundary is always noted, because the daemon names flows by frames that have waited in the ring.
    code.jump_if(KIND, AnyBit, i32::from(kind::IS_BOUNDARY), needs_bucket);
    code.load(U64, R1, R0, offset_of!(Header, until_ns) as i16);
    code.jump_if(NOW, AtLeast, R1, pass);
    code.place(needs_bucket);
    code.load(U64, R1, R0, offset_of!(Header, from_ns) as i16);
    code.store(U64, R10, SAVED_FROM_NS, R1);
    find_bucket(code, table, layout, pass);
    code.jump_if(KIND, AnyBit, i32::from(kind::IS_BOUNDARY), boundary);
    compare_slot(code, layout, pass);
    code.load(U16, R1, R0, slot_field(offset_of!(Slot, is_unwanted)));
    code.jump_if(R1, Equal, 0, exits.overload);
    code.load(U16, R1, R0, slot_field(offset_of!(Slot, uncounted_bytes)));
    code.load_big_endian(FRAME_BYTES, FRAME, layout.length_at as i16);
    code.compute(Add, FRAME_BYTES, R1);
    code.jump(exits.unwanted);
    code.place(boundary);
    code.store(U64, R0, offset_of!(Bucket, boundary_ns) as i16, NOW);
    code.jump(pass);
}

/// Adds the protocol to [`KIND`], and whether the frame is empty or a boundary.
fn read_transport(code: &mut Assembler, layout: IpLayout, pass: Label) {
    let ([tcp, boundary, done], transport) = (code.labels(), layout.transport_at as i16);
    code.require_bytes(FRAME, transport + 9, FRAME_END, pass);
    code.load(U8, R4, FRAME, layout.protocol_at as i16);
    code.compute(Or, KIND, R4);
    code.jump_if(R4, Equal, i32::from(key::TCP), tcp);
    code.jump_if(R4, NotEqual, i32::from(key::UDP), pass);
    code.load(U8, R1, FRAME, transport + 8);
    code.jump_if(R1, AnyBit, i32::from(key::QUIC_LONG_HEADER), boundary);
    code.jump(done);
    code.place(tcp);
    code.require_bytes(FRAME, transport + 14, FRAME_END, pass);
    code.load(U8, R1, FRAME, transport + 13);
    code.jump_if(R1, AnyBit, i32::from(key::TCP_BOUNDARY_FLAGS), boundary);
    code.load(U8, R1, FRAME, transport + 12);
    code.compute(ShiftRight, R1, 4);
    code.compute(ShiftLeft, R1, 2);
    code.compute(Add, R1, i32::from(layout.counted_header_bytes));
    code.load_big_endian(R4, FRAME, layout.length_at as i16);
    code.jump_if(R1, NotEqual, R4, done);
    code.compute(Or, KIND, i32::from(kind::IS_EMPTY));
    code.jump(done);
    code.place(boundary);
    code.compute(Or, KIND, i32::from(kind::IS_BOUNDARY));
    code.place(done);
}

/// Puts the address of the frame's bucket into `R0`, and completes [`KIND`].
fn find_bucket(code: &mut Assembler, table: &ShuntTable, layout: IpLayout, pass: Label) {
    let ([is_first], words) = (code.labels(), layout.address_words() / 2);
    let (source, destination, multiplier) = (R1, R4, R5);
    code.set_u64(multiplier, table.multiplier);
    for (side, hash) in [source, destination].into_iter().enumerate() {
        let address = (0..words).map(|word| (U32, layout.addresses_at + 4 * (side * words + word)));
        code.set(hash, 0);
        for (size, at) in address.chain([(U16, layout.transport_at + 2 * side)]) {
            code.load(size, R0, FRAME, at as i16);
            code.compute(Add, hash, R0);
            code.compute(Multiply, hash, multiplier);
        }
    }
    code.jump_if(destination, AtLeast, source, is_first);
    code.compute(Or, KIND, i32::from(kind::IS_SECOND));
    code.place(is_first);
    code.store(U64, R10, SAVED_KIND, KIND);
    code.compute(ShiftRight, KIND, i32::from(kind::TAGS_SHIFT));
    code.compute(And, KIND, key::VLAN_IDS.cast_signed());
    code.compute(Add, R1, destination);
    code.compute(Add, R1, KIND);
    code.compute(Multiply, R1, multiplier);
    code.compute(ShiftRight, R1, (u64::BITS - table.bucket_bits).cast_signed());
    code.load(U32, R0, CONTEXT, context::RX_QUEUE_INDEX);
    code.compute(ShiftLeft, R0, table.bucket_bits.cast_signed());
    code.compute(Add, R1, R0);
    code.compute(Add, R1, table.headers.cast_signed());
    code.look_up(table.map.as_raw_fd(), R1, pass);
    code.load(U64, KIND, R10, SAVED_KIND);
}

fn slot_field(offset: usize) -> i16 {
    (offset_of!(Bucket, slots) + offset) as i16
}

/// Jumps to `pass` unless the frame's slot in the bucket at `R0` is in force and has its key. Otherwise a [`slot_field`] of
/// `R0` is of that slot.
fn compare_slot(code: &mut Assembler, layout: IpLayout, pass: Label) {
    let [has_slot] = code.labels();
    code.load(U64, R2, R0, offset_of!(Bucket, boundary_ns) as i16);
    code.set(R1, KIND);
    code.compute(And, R1, i32::from(kind::IS_SECOND));
    code.jump_if(R1, Equal, 0, has_slot);
    code.compute(Add, R0, (size_of::<Slot>() as u32).cast_signed());
    code.place(has_slot);
    code.load(U64, R1, R0, slot_field(offset_of!(Slot, named_ns)));
    code.jump_if(R2, AtLeast, R1, pass);
    code.load(U64, R2, R10, SAVED_FROM_NS);
    code.jump_if(R2, Greater, R1, pass);
    code.load(U64, R1, R0, slot_field(offset_of!(Slot, kind)));
    code.jump_if(R1, NotEqual, KIND, pass);
    for word in 0..=layout.address_words() {
        code.load(U32, R1, R0, slot_field(offset_of!(Slot, words) + 4 * word));
        code.load(U32, R2, FRAME, (layout.addresses_at + 4 * word) as i16);
        code.jump_if(R1, NotEqual, R2, pass);
    }
}

//! Which registers the code may still read. Paths that differ only in the others continue with the same steps.

use crate::interpreter::{Op, Operand, SCRATCH};

/// The numbers of the two registers. The scratch cells have those below.
pub(super) const A: u8 = SCRATCH as u8;
pub(super) const X: u8 = A + 1;

/// For each operation, a bit for each register whose content before it may be read.
pub(super) fn live_registers(ops: &[Op]) -> Vec<u32> {
    let (a, x) = (1 << A, 1 << X);
    let of = |operand| if operand == Operand::X { x } else { 0 };
    let mut live = vec![0; ops.len()];
    for (at, op) in ops.iter().enumerate().rev() {
        let behind = |skip: usize| live[at + 1 + skip];
        let passing = |reads: u32, writes: u32| reads | (behind(0) & !writes);
        live[at] = match *op {
            Op::LoadAt(..) | Op::LoadConstant(_) | Op::LoadLength => passing(0, a),
            Op::LoadFromX(..) | Op::XToA => passing(x, a),
            Op::LoadScratch(cell) => passing(1 << cell, a),
            Op::LoadXConstant(_) | Op::LoadXLength | Op::LoadXHeader(_) => passing(0, x),
            Op::LoadXScratch(cell) => passing(1 << cell, x),
            Op::Store(cell) => passing(a, 1 << cell),
            Op::StoreX(cell) => passing(x, 1 << cell),
            Op::AToX => passing(a, x),
            Op::Compute(_, operand) => passing(a | of(operand), a),
            Op::Negate => passing(a, a),
            Op::Jump(skip) => behind(skip as usize),
            Op::Branch(_, operand, jt, jf) => a | of(operand) | behind(jt.into()) | behind(jf.into()),
            Op::ReturnA => a,
            Op::Return(_) => 0,
        };
    }
    live
}

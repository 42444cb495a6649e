//! Finds the bytes of a frame that decide whether code accepts it: one pass over the code with what is known of the
//! registers, as the kernel's verifier does it. Jumps only go forward, so that every state is complete when it is read.

use super::frame_shape::FrameShape;
use crate::interpreter::{Alu, Code, Comparison, Op, Operand, Size, compute};

/// Stands for the length on the wire among the bytes that a value depends on.
const LENGTH: u128 = 1 << 127;

/// What decides the verdict on frames of one shape.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RelevantBytes {
    /// Bit n is set when the verdict may depend on byte n.
    pub(super) bytes: u128,
    /// Number of bytes that a frame needs so that no load lies outside of it.
    pub(super) min_length: usize,
}

/// What is known of a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Value {
    known: u32,
    /// The known bits; all others are 0.
    bits: u32,
    /// The bytes that the unknown bits depend on.
    from: u128,
}

#[derive(Clone, Copy, Debug)]
struct Registers {
    a: Value,
    x: Value,
}

struct Analysis {
    shape: FrameShape,
    /// Bytes of VLAN tags that the code does not see.
    cut: usize,
    found: RelevantBytes,
}

impl RelevantBytes {
    /// `None` when they have no bound, or when the code depends on the length on the wire. The code does not see the
    /// VLAN tags of the frame if `without_tags`.
    pub(super) fn of(code: &Code, shape: FrameShape, without_tags: bool) -> Option<Self> {
        let mut analysis = Analysis {
            shape,
            cut: if without_tags { shape.tag_bytes() } else { 0 },
            found: Self::default(),
        };
        let zero = Value::constant(0);
        let mut states = vec![None; code.ops().len()];
        *states.first_mut()? = Some(Registers { a: zero, x: zero });
        for (at, op) in code.ops().iter().enumerate() {
            if let Some(registers) = states[at] {
                let (next, exits) = analysis.step(*op, registers)?;
                for skip in exits.into_iter().flatten() {
                    let state = states.get_mut(at + 1 + skip as usize)?;
                    *state = Some(state.map_or(next, |other: Registers| other.or(next)));
                }
            }
        }
        (analysis.found.bytes & LENGTH == 0).then_some(analysis.found)
    }
}

impl Analysis {
    /// Executes one operation. Returns the registers after it, and how many operations are skipped on each way out.
    fn step(&mut self, op: Op, registers: Registers) -> Option<(Registers, [Option<u32>; 2])> {
        let Registers { mut a, mut x } = registers;
        let mut exits = [Some(0), None];
        match op {
            Op::LoadAt(size, k) => a = self.load(size, k)?,
            Op::LoadFromX(size, k) => a = self.load(size, x.as_constant()?.checked_add(k)?)?,
            Op::LoadConstant(k) => a = Value::constant(k),
            Op::LoadLength => a = Value::unknown(LENGTH),
            Op::LoadXConstant(k) => x = Value::constant(k),
            Op::LoadXLength => x = Value::unknown(LENGTH),
            Op::LoadXHeader(k) => {
                let byte = self.load(Size::Byte, k)?;
                x = match byte.as_constant() {
                    Some(byte) => Value::constant((byte & 0xf) << 2),
                    None => Value::unknown(byte.from),
                };
            }
            // Only code that calculates needs scratch cells; it mostly reads lengths, which are not stable anyway.
            Op::LoadScratch(_) | Op::LoadXScratch(_) => return None,
            Op::Store(_) | Op::StoreX(_) => {}
            Op::Compute(alu, operand) => a = a.computed(alu, Value::of(operand, x))?,
            Op::Negate => a = Value::constant(0).computed(Alu::Sub, a)?,
            Op::Jump(skip) => exits = [Some(skip), None],
            Op::Branch(test, operand, jt, jf) => {
                let (yes, no) = (Some(u32::from(jt)), Some(u32::from(jf)));
                let operand = Value::of(operand, x);
                exits = match a.decide(test, operand) {
                    Some(true) => [yes, None],
                    Some(false) => [no, None],
                    None => {
                        self.found.bytes |= a.from | operand.from;
                        [yes, no]
                    }
                };
            }
            Op::ReturnA => {
                self.found.bytes |= a.from;
                exits = [None, None];
            }
            Op::Return(_) => exits = [None, None],
            Op::AToX => x = a,
            Op::XToA => a = x,
        }
        Some((Registers { a, x }, exits))
    }

    fn load(&mut self, size: Size, at: u32) -> Option<Value> {
        let bytes = match size {
            Size::Word => 4,
            Size::Half => 2,
            Size::Byte => 1,
        };
        let mut value = Value::constant(0);
        for at in (at as usize..).take(bytes) {
            let place = if at < 12 { at } else { at.checked_add(self.cut)? };
            // Bit 127 is taken.
            (place < 127).then_some(())?;
            self.found.min_length = self.found.min_length.max(place + 1);
            let known = self.shape.known_bits(place);
            value.known = value.known << 8 | u32::from(known.mask);
            value.bits = value.bits << 8 | u32::from(known.value);
            value.from |= u128::from(known.mask != 0xff) << place;
        }
        Some(value)
    }
}

impl Registers {
    fn or(self, other: Self) -> Self {
        Self {
            a: self.a.or(other.a),
            x: self.x.or(other.x),
        }
    }
}

impl Value {
    fn constant(bits: u32) -> Self {
        Self {
            known: u32::MAX,
            bits,
            from: 0,
        }
    }

    fn unknown(from: u128) -> Self {
        Self {
            known: 0,
            bits: 0,
            from,
        }
    }

    fn of(operand: Operand, x: Self) -> Self {
        match operand {
            Operand::K(k) => Self::constant(k),
            Operand::X => x,
        }
    }

    fn as_constant(self) -> Option<u32> {
        (self.known == u32::MAX).then_some(self.bits)
    }

    /// What is known when it is one of both. Which one depends on a branch, whose bytes are relevant already.
    fn or(self, other: Self) -> Self {
        let known = self.known & other.known & !(self.bits ^ other.bits);
        Self {
            known,
            bits: self.bits & known,
            from: self.from | other.from,
        }
    }

    /// `None` when the operation could end the code, as a division by 0 does.
    fn computed(self, alu: Alu, by: Self) -> Option<Self> {
        match (self.as_constant(), by.as_constant()) {
            (Some(a), Some(b)) => compute(alu, a, b).map(Self::constant),
            (_, None) if matches!(alu, Alu::Div | Alu::Mod) => None,
            _ => Some(Self::unknown(self.from | by.from)),
        }
    }

    /// The result of a comparison when all that the values can be gives the same.
    fn decide(self, test: Comparison, by: Self) -> Option<bool> {
        let (least, most) = (self.bits, self.bits | !self.known);
        let (by_least, by_most) = (by.bits, by.bits | !by.known);
        let (is_true, is_false) = match test {
            Comparison::Equal => (
                least == most && by_least == by_most && least == by_least,
                (self.bits ^ by.bits) & self.known & by.known != 0,
            ),
            Comparison::Greater => (least > by_most, most <= by_least),
            Comparison::AtLeast => (least >= by_most, most < by_least),
            Comparison::AnySet => (least & by_least != 0, most & by_most == 0),
        };
        (is_true || is_false).then_some(is_true)
    }
}

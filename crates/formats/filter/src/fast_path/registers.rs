//! Runs the operations between two comparisons on values instead of numbers.

use std::collections::{BTreeMap, BTreeSet};

use super::liveness::{A, X};
use super::scale::Scale;
use super::source::Source;
use super::value::{Term, Value};
use super::{MIN_FRAME_BYTES, Usage};
use crate::interpreter::{Alu, Op, Operand, Size};

const ETHERTYPE: u32 = 12;
/// Code can double the size of a value with every two operations, although that of a filter text does not.
const MAX_TERMS: usize = 1024;

/// The content of a register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Content {
    pub value: Value,
    /// The places in [`Registers::unchecked`] of the values that are part of it.
    includes: BTreeSet<usize>,
}

/// Those that are absent hold 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Registers {
    contents: BTreeMap<u8, Content>,
    /// The loads and divisions since the last step. Each refuses a frame when it fails, also if nothing compares it.
    unchecked: Vec<Content>,
}

impl From<Value> for Content {
    fn from(value: Value) -> Self {
        Self {
            value,
            includes: BTreeSet::new(),
        }
    }
}

impl Content {
    pub fn joined(mut self, other: Self, join: impl FnOnce(Value, Value) -> Value) -> Self {
        self.includes.extend(other.includes);
        self.value = join(self.value, other.value);
        self
    }
}

impl Registers {
    pub fn get(&self, register: u8) -> Content {
        let content = self.contents.get(&register).cloned();
        content.unwrap_or_else(|| Value::constant(0).into())
    }

    pub fn operand(&self, operand: Operand) -> Content {
        match operand {
            Operand::K(k) => Value::constant(k).into(),
            Operand::X => self.get(X),
        }
    }

    /// Runs an operation that neither jumps nor returns, on frames of an EtherType if that is known.
    pub fn run(&mut self, op: Op, ethertype: Option<u16>, usage: Usage) -> Option<()> {
        let zero = || Value::constant(0).into();
        let length = || Value::from(Term::new(Source::Length, u32::MAX)).into();
        let (register, content) = match op {
            Op::LoadAt(Size::Half, ETHERTYPE) if ethertype.is_some() => {
                (A, Value::constant(ethertype?.into()).into())
            }
            Op::LoadAt(size, k) => (A, self.load(zero(), k, size, usage)?),
            Op::LoadFromX(size, k) => (A, self.load(self.get(X), k, size, usage)?),
            Op::LoadXHeader(k) => {
                let mut byte = self.load(zero(), k, Size::Byte, usage)?;
                byte.value = header_length(byte.value);
                (X, byte)
            }
            Op::LoadConstant(k) => (A, Value::constant(k).into()),
            Op::LoadXConstant(k) => (X, Value::constant(k).into()),
            Op::LoadLength => (A, length()),
            Op::LoadXLength => (X, length()),
            Op::LoadScratch(cell) => (A, self.get(cell)),
            Op::LoadXScratch(cell) => (X, self.get(cell)),
            Op::Store(cell) => (cell, self.get(A)),
            Op::StoreX(cell) => (cell, self.get(X)),
            Op::AToX => (X, self.get(A)),
            Op::XToA => (A, self.get(X)),
            Op::Compute(alu, operand) => (A, self.compute(alu, self.operand(operand))),
            Op::Negate => (A, self.compute(Alu::Mul, Value::constant(u32::MAX).into())),
            Op::Jump(_) | Op::Branch(..) | Op::ReturnA | Op::Return(_) => return None,
        };
        (content.value.size() <= MAX_TERMS).then(|| drop(self.contents.insert(register, content)))
    }

    fn compute(&mut self, alu: Alu, operand: Content) -> Content {
        let may_fail =
            matches!(alu, Alu::Div | Alu::Mod) && operand.value.as_constant().is_none_or(|k| k == 0);
        let result = self.get(A).joined(operand, |a, b| a.computed(alu, b));
        if may_fail {
            self.note_unchecked(result)
        } else {
            result
        }
    }

    fn load(&mut self, mut index: Content, k: u32, size: Size, usage: Usage) -> Option<Content> {
        let (width, mask) = match size {
            Size::Word => (4, u32::MAX),
            Size::Half => (2, 0xffff),
            Size::Byte => (1, 0xff),
        };
        let fixed = index.value.as_constant();
        let header = header_offset(&index.value).filter(|_| k >= 4);
        // No frame reaches the offset at which this saturates.
        let begin = k.saturating_add(fixed.or(header.map(|header| header.beyond)).unwrap_or(0));
        let end = begin.saturating_add(width);
        let is_address = fixed.is_some() && end <= ETHERTYPE;
        if usage.cuts_tags && begin < ETHERTYPE && !is_address {
            return None;
        }
        let at = end.saturating_sub(4);
        let shift = 8 * (at + 4 - end) as u8;
        let term = |source| Value::from(Term::new(source, mask));
        index.value = match header {
            Some(HeaderOffset { length_at, .. }) => term(Source::BehindHeader { length_at, at }),
            None if is_address => term(Source::Address { shift, at }),
            None if fixed.is_some() => term(Source::Field { at }),
            None => index.value.indexing(end, mask),
        };
        let may_fail = fixed.is_none() || end as usize > MIN_FRAME_BYTES;
        Some(if may_fail {
            self.note_unchecked(index)
        } else {
            index
        })
    }

    fn note_unchecked(&mut self, mut content: Content) -> Content {
        content.includes.insert(self.unchecked.len());
        self.unchecked.push(content.clone());
        content
    }

    /// The values that must be calculated beside the one that a step compares, because they can refuse a frame.
    pub fn take_unchecked(&mut self, compared: &Content) -> Vec<Value> {
        let (mut covered, mut left) = (compared.includes.clone(), Vec::new());
        for (place, content) in self.unchecked.drain(..).enumerate().rev() {
            if !covered.contains(&place) {
                covered.extend(content.includes);
                left.push(content.value);
            }
        }
        self.contents
            .values_mut()
            .for_each(|content| content.includes.clear());
        left
    }

    /// Only the registers whose bits are set.
    pub fn only(&self, live: u32) -> Self {
        let mut kept = self.clone();
        kept.contents.retain(|register, _| live >> register & 1 == 1);
        kept
    }
}

fn header_length(first_byte: Value) -> Value {
    let words = first_byte.computed(Alu::And, Value::constant(0xf));
    words.computed(Alu::Mul, Value::constant(4))
}

/// An offset behind an IPv4 header.
#[derive(Clone, Copy)]
struct HeaderOffset {
    /// Where the length of the header is.
    length_at: u8,
    beyond: u32,
}

fn header_offset(value: &Value) -> Option<HeaderOffset> {
    let term = value.as_term()?;
    let Source::Field { at } = term.source else {
        return None;
    };
    let beyond = term.scale.summand;
    let length = Scale {
        factor: 4,
        summand: beyond,
        ..Scale::masking(0xf)
    };
    // The sum in the register wraps, and that of an offset does not.
    (term.scale == length && beyond <= u16::MAX.into()).then_some(HeaderOffset {
        length_at: u8::try_from(at + 3).ok()?,
        beyond,
    })
}

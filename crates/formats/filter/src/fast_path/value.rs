//! Values that code calculates from a frame, in a form that takes few operations: a source with its scale is one term,
//! and operations follow it from left to right.

use std::num::NonZeroU32;

use super::scale::Scale;
use super::source::{Frame, Source};
use crate::interpreter::{Alu, compute};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Term {
    pub source: Source,
    pub scale: Scale,
}

/// Changes the result of what comes before it. A scale applies last.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
enum Operation {
    Scale(Scale),
    Divide(NonZeroU32, Scale),
    Remainder(NonZeroU32, Scale),
    /// Reads the field that ends this far behind the offset that the result is.
    Index(u32, Scale),
    Add(Term),
    Multiply(Term),
    And(Term),
    Or(Term),
    Xor(Term),
    /// 1 if the result is at least the term, else 0.
    AtLeast(Term),
    Compute(Alu, Term),
}

/// No change of a value drops a field or a divisor, because each of them can refuse a frame.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Value {
    first: Term,
    rest: Vec<Operation>,
}

impl Term {
    pub fn new(source: Source, mask: u32) -> Self {
        let scale = Scale::masking(mask);
        Self { source, scale }
    }

    #[inline(always)]
    fn read(&self, frame: Frame<'_>) -> Option<u32> {
        // Not `Source::read`: a few comparisons cost less than its table of jumps.
        let read = match self.source {
            Source::Field { at } => frame.field(at)?,
            Source::BehindHeader { length_at, at } => frame.behind_header(length_at, at)?,
            Source::Length => frame.wire_length,
            _ => self
                .source
                .read_outlined(frame.bytes, frame.cut, frame.wire_length)?,
        };
        Some(self.scale.apply(read))
    }
}

impl From<Term> for Value {
    fn from(first: Term) -> Self {
        Self {
            first,
            rest: Vec::new(),
        }
    }
}

impl Value {
    /// A term without bits, of a source that cannot fail.
    pub fn constant(k: u32) -> Self {
        let mut term = Term::new(Source::Length, 0);
        term.scale.summand = k;
        term.into()
    }

    pub fn as_constant(&self) -> Option<u32> {
        let Term { source, scale } = self.as_term()?;
        (*source == Source::Length && scale.mask == 0).then(|| scale.apply(0))
    }

    pub fn as_term(&self) -> Option<&Term> {
        self.rest.is_empty().then_some(&self.first)
    }

    pub fn into_term(self) -> Term {
        match self.rest.is_empty() {
            true => self.first,
            false => self.nested(),
        }
    }

    pub fn nested(self) -> Term {
        Term::new(Source::Nested(Box::new(self)), u32::MAX)
    }

    /// Its terms and operations, with the nested ones.
    pub fn size(&self) -> usize {
        use Operation::{Add, And, AtLeast, Compute, Multiply, Or, Xor};
        let of_term = |term: &Term| match &term.source {
            Source::Nested(value) => 1 + value.size(),
            _ => 1,
        };
        let of_operation = |operation: &Operation| match operation {
            Add(term) | Multiply(term) | And(term) | Or(term) | Xor(term) => of_term(term),
            AtLeast(term) | Compute(_, term) => of_term(term),
            _ => 1,
        };
        of_term(&self.first) + self.rest.iter().map(of_operation).sum::<usize>()
    }

    /// The field that ends `end` bytes behind the offset that this value is.
    pub fn indexing(self, end: u32, mask: u32) -> Self {
        self.followed_by(Operation::Index(end, Scale::masking(mask)))
    }

    pub fn at_least(self, other: Self) -> Self {
        self.followed_by(Operation::AtLeast(other.into_term()))
    }

    pub fn computed(self, alu: Alu, other: Self) -> Self {
        let commutes = matches!(alu, Alu::Add | Alu::Mul | Alu::And | Alu::Or | Alu::Xor);
        let constants = (self.as_constant(), other.as_constant());
        if let (Some(a), Some(b)) = constants
            && let Some(result) = compute(alu, a, b)
        {
            return Self::constant(result);
        }
        match (constants, alu) {
            ((_, Some(k)), _) => self.computed_with(alu, k),
            ((Some(k), _), _) if commutes => other.computed_with(alu, k),
            (_, Alu::Sub) => self.computed(Alu::Add, other.computed_with(Alu::Mul, u32::MAX)),
            // The longer one goes first, where it needs no nesting.
            _ if commutes && self.rest.len() < other.rest.len() => other.computed(alu, self),
            (_, Alu::Add) => self.followed_by(Operation::Add(other.into_term())),
            (_, Alu::Mul) => self.followed_by(Operation::Multiply(other.into_term())),
            (_, Alu::And) => self.followed_by(Operation::And(other.into_term())),
            (_, Alu::Or) => self.followed_by(Operation::Or(other.into_term())),
            (_, Alu::Xor) => self.followed_by(Operation::Xor(other.into_term())),
            _ => self.followed_by(Operation::Compute(alu, other.into_term())),
        }
    }

    fn computed_with(mut self, alu: Alu, k: u32) -> Self {
        let (alu, k) = match alu {
            Alu::Sub => (Alu::Add, k.wrapping_neg()),
            Alu::Lsh => (Alu::Mul, 1u32.checked_shl(k).unwrap_or(0)),
            Alu::Div if k.is_power_of_two() => (Alu::Rsh, k.ilog2()),
            Alu::Mod if k.is_power_of_two() => (Alu::And, k - 1),
            _ => (alu, k),
        };
        if self.last_scale(alu).is_some_and(|scale| scale.absorb(alu, k)) {
            return self;
        }
        let mut scale = Scale::IDENTITY;
        let is_scale = scale.absorb(alu, k);
        self.followed_by(match (alu, NonZeroU32::new(k)) {
            _ if is_scale => Operation::Scale(scale),
            (Alu::Div, Some(divisor)) => Operation::Divide(divisor, scale),
            (Alu::Mod, Some(divisor)) => Operation::Remainder(divisor, scale),
            _ => Operation::Compute(alu, Self::constant(k).first),
        })
    }

    /// The scale at which an operation has the same effect as on the whole value.
    fn last_scale(&mut self, alu: Alu) -> Option<&mut Scale> {
        use Operation::{Add, Divide, Index, Multiply, Remainder};
        match self.rest.last_mut() {
            None => Some(&mut self.first.scale),
            Some(Operation::Scale(scale) | Divide(_, scale) | Remainder(_, scale) | Index(_, scale)) => {
                Some(scale)
            }
            Some(Add(term)) if alu == Alu::Add => Some(&mut term.scale),
            Some(Multiply(term)) if alu == Alu::Mul => Some(&mut term.scale),
            Some(_) => None,
        }
    }

    fn followed_by(mut self, operation: Operation) -> Self {
        self.rest.push(operation);
        self
    }

    /// `None` for a field outside of the frame and for a division by zero.
    #[inline(always)]
    pub fn calculate(&self, frame: Frame<'_>) -> Option<u32> {
        let mut result = self.first.read(frame)?;
        for operation in &self.rest {
            result = match operation {
                Operation::Scale(scale) => scale.apply(result),
                Operation::Divide(divisor, scale) => scale.apply(result / *divisor),
                Operation::Remainder(divisor, scale) => scale.apply(result % *divisor),
                Operation::Index(end, scale) => {
                    scale.apply(frame.word_before(u64::from(result) + u64::from(*end))?)
                }
                Operation::Add(term) => result.wrapping_add(term.read(frame)?),
                Operation::Multiply(term) => result.wrapping_mul(term.read(frame)?),
                Operation::And(term) => result & term.read(frame)?,
                Operation::Or(term) => result | term.read(frame)?,
                Operation::Xor(term) => result ^ term.read(frame)?,
                Operation::AtLeast(term) => (result >= term.read(frame)?).into(),
                Operation::Compute(alu, term) => compute(*alu, result, term.read(frame)?)?,
            };
        }
        Some(result)
    }
}

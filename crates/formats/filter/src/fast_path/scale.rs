//! Several operations with constants as one, which needs no branch.

use crate::interpreter::Alu;

/// `((((value >> shift) & mask) ^ flip) * factor) + summand`
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Scale {
    pub shift: u32,
    pub mask: u32,
    pub flip: u32,
    pub factor: u32,
    pub summand: u32,
}

impl Scale {
    pub const IDENTITY: Self = Self::masking(u32::MAX);

    pub const fn masking(mask: u32) -> Self {
        Self {
            shift: 0,
            mask,
            flip: 0,
            factor: 1,
            summand: 0,
        }
    }

    /// Whether it does no more than to mask and to add.
    pub fn is_mask_and_summand(&self) -> bool {
        (self.shift, self.flip, self.factor) == (0, 0, 1)
    }

    #[inline(always)]
    pub fn apply(&self, value: u32) -> u32 {
        let bits = (value.wrapping_shr(self.shift) & self.mask) ^ self.flip;
        bits.wrapping_mul(self.factor).wrapping_add(self.summand)
    }

    /// Appends an operation, if the result is a scale again.
    pub fn absorb(&mut self, alu: Alu, k: u32) -> bool {
        let is_bits = (self.factor, self.summand) == (1, 0);
        match alu {
            Alu::Add => self.summand = self.summand.wrapping_add(k),
            Alu::Mul => {
                (self.factor, self.summand) = (self.factor.wrapping_mul(k), self.summand.wrapping_mul(k));
            }
            Alu::And if is_bits => (self.mask, self.flip) = (self.mask & k, self.flip & k),
            Alu::Or if is_bits => (self.mask, self.flip) = (self.mask & !k, self.flip | k),
            Alu::Xor if is_bits => self.flip ^= k,
            Alu::Rsh if is_bits && k < 32 - self.shift => {
                (self.shift, self.mask, self.flip) = (self.shift + k, self.mask >> k, self.flip >> k);
            }
            _ => return false,
        }
        true
    }
}

//! Whether two pieces of code accept the same frames, by symbolic execution: both run on a frame of unknown bytes, and each
//! branch that the earlier ones do not decide is followed both ways.

use std::collections::{BTreeSet, HashMap};

use crate::interpreter::{Alu, Code, Comparison, Op, Operand, SCRATCH, Size, compute, holds};

/// Operations after which the search gives up. A list of a hundred hosts needs fewer.
const MAX_STEPS: usize = 500_000;

/// `true` is certain for frames that are long enough for all loads.
pub(crate) fn is_equivalent(first: &Code, second: &Code) -> bool {
    first == second || Search::default().agrees(first, Machine::default(), Next::Run(second))
}

/// An unknown plus a constant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Value {
    unknown: Option<usize>,
    plus: u32,
}

/// Equal terms have the same value in one frame.
#[derive(PartialEq, Eq, Hash)]
enum Term {
    Load(Size, Value),
    Length,
    Compute(Alu, Value, Value),
    /// 1 when it holds, else 0.
    Test(Comparison, Value, Value),
}

/// A test of one unknown.
#[derive(Clone, Copy)]
enum Predicate {
    Is(u32),
    IsAtLeast(u32),
}

#[derive(Clone, Default)]
struct Machine {
    at: usize,
    a: Value,
    x: Value,
    scratch: [Value; SCRATCH],
}

/// What to do with the verdict of the code that runs.
#[derive(Clone, Copy)]
enum Next<'a> {
    Run(&'a Code),
    Compare(bool),
}

/// The lowest and highest value of an unknown.
#[derive(Clone, Copy)]
struct Bounds {
    low: u32,
    high: u32,
}

/// A branch as a predicate on one unknown.
struct Condition {
    unknown: usize,
    predicate: Predicate,
    /// Whether the branch tests the negation of the predicate.
    is_negated: bool,
}

#[derive(Default)]
struct Search {
    unknowns: HashMap<Term, usize>,
    /// The path condition: the bounds of each unknown,
    ranges: Vec<Bounds>,
    /// and the values that it does not have.
    excluded: BTreeSet<(usize, u32)>,
    steps: usize,
}

const fn constant(plus: u32) -> Value {
    Value { unknown: None, plus }
}

impl Search {
    fn agrees(&mut self, code: &Code, mut machine: Machine, next: Next<'_>) -> bool {
        while self.steps < MAX_STEPS {
            self.steps += 1;
            let op = code.ops()[machine.at];
            machine.at += 1;
            match op {
                Op::Return(length) => {
                    return match next {
                        Next::Run(second) => {
                            self.agrees(second, Machine::default(), Next::Compare(length != 0))
                        }
                        Next::Compare(first) => first == (length != 0),
                    };
                }
                Op::ReturnA => return false,
                Op::Branch(test, operand, yes, no) => {
                    let (a, b) = (machine.a, machine.operand(operand));
                    if a.unknown.or(b.unknown).is_none() {
                        machine.at += usize::from(if holds(test, a.plus, b.plus) { yes } else { no });
                        continue;
                    }
                    let Condition {
                        unknown,
                        predicate,
                        is_negated,
                    } = self.predicate(test, a, b);
                    let skip = |is_true| usize::from(if is_true == is_negated { no } else { yes });
                    let Some(is_true) = self.decide(unknown, predicate) else {
                        return [true, false].into_iter().all(|is_true| {
                            let mut machine = machine.clone();
                            machine.at += skip(is_true);
                            self.assuming(unknown, predicate, is_true, |search| {
                                search.agrees(code, machine, next)
                            })
                        });
                    };
                    machine.at += skip(is_true);
                }
                _ => self.execute(op, &mut machine),
            }
        }
        false
    }

    /// `None` when the path condition does not decide it.
    fn decide(&self, unknown: usize, predicate: Predicate) -> Option<bool> {
        let Bounds { low, high } = self.ranges[unknown];
        match predicate {
            Predicate::Is(k) if k < low || k > high || self.excluded.contains(&(unknown, k)) => Some(false),
            Predicate::Is(_) => (low == high).then_some(true),
            Predicate::IsAtLeast(k) => (low >= k || high < k).then_some(low >= k),
        }
    }

    fn assuming(
        &mut self,
        unknown: usize,
        predicate: Predicate,
        is_true: bool,
        run: impl FnOnce(&mut Self) -> bool,
    ) -> bool {
        let Bounds { low, high } = self.ranges[unknown];
        match (predicate, is_true) {
            (Predicate::Is(k), true) => self.ranges[unknown] = Bounds { low: k, high: k },
            (Predicate::Is(k), false) => _ = self.excluded.insert((unknown, k)),
            (Predicate::IsAtLeast(k), true) => self.ranges[unknown] = Bounds { low: k, high },
            (Predicate::IsAtLeast(k), false) => self.ranges[unknown] = Bounds { low, high: k - 1 },
        }
        let result = run(self);
        self.ranges[unknown] = Bounds { low, high };
        if let Predicate::Is(k) = predicate {
            self.excluded.remove(&(unknown, k));
        }
        result
    }

    fn execute(&mut self, op: Op, machine: &mut Machine) {
        match op {
            Op::LoadAt(size, k) => machine.a = self.value(Term::Load(size, constant(k))),
            Op::LoadFromX(size, k) => {
                let at = self.compute(Alu::Add, machine.x, constant(k));
                machine.a = self.value(Term::Load(size, at));
            }
            Op::LoadConstant(k) => machine.a = constant(k),
            Op::LoadScratch(cell) => machine.a = machine.scratch[usize::from(cell)],
            Op::LoadLength => machine.a = self.value(Term::Length),
            Op::LoadXConstant(k) => machine.x = constant(k),
            Op::LoadXScratch(cell) => machine.x = machine.scratch[usize::from(cell)],
            Op::LoadXLength => machine.x = self.value(Term::Length),
            Op::LoadXHeader(k) => {
                let byte = self.value(Term::Load(Size::Byte, constant(k)));
                let words = self.compute(Alu::And, byte, constant(0xf));
                machine.x = self.compute(Alu::Lsh, words, constant(2));
            }
            Op::Store(cell) => machine.scratch[usize::from(cell)] = machine.a,
            Op::StoreX(cell) => machine.scratch[usize::from(cell)] = machine.x,
            Op::Compute(alu, operand) => machine.a = self.compute(alu, machine.a, machine.operand(operand)),
            Op::Negate => machine.a = self.compute(Alu::Sub, constant(0), machine.a),
            Op::Jump(skip) => machine.at += skip as usize,
            Op::AToX => machine.x = machine.a,
            Op::XToA => machine.a = machine.x,
            Op::Branch(..) | Op::Return(_) | Op::ReturnA => {}
        }
    }

    /// Writes a result as libpcap's optimizer would, so that both pieces of code have the same terms.
    fn compute(&mut self, alu: Alu, a: Value, b: Value) -> Value {
        let known = |value: Value| value.unknown.is_none().then_some(value.plus);
        let plus = |value: Value, k: u32| Value {
            plus: value.plus.wrapping_add(k),
            ..value
        };
        if let Some(result) = known(a).zip(known(b)).and_then(|(a, b)| compute(alu, a, b)) {
            return constant(result);
        }
        match (alu, known(a), known(b)) {
            (Alu::Add, Some(k), _) => plus(b, k),
            (Alu::Add, _, Some(k)) => plus(a, k),
            (Alu::Sub, _, Some(k)) => plus(a, k.wrapping_neg()),
            (Alu::And | Alu::Mul, _, Some(0)) => b,
            (Alu::And, _, Some(u32::MAX)) | (Alu::Or | Alu::Xor | Alu::Lsh | Alu::Rsh, _, Some(0)) => a,
            _ => self.value(Term::Compute(alu, a, b)),
        }
    }

    /// Turns a test into a predicate on one unknown.
    fn predicate(&mut self, test: Comparison, a: Value, b: Value) -> Condition {
        let is = |unknown, predicate| Condition {
            unknown,
            predicate,
            is_negated: false,
        };
        let is_not_zero = |unknown| Condition {
            unknown,
            predicate: Predicate::Is(0),
            is_negated: true,
        };
        match (test, a.unknown, b.unknown) {
            (Comparison::AnySet, ..) => is_not_zero(self.unknown(Term::Compute(Alu::And, a, b))),
            (Comparison::Equal, Some(unknown), None) => {
                is(unknown, Predicate::Is(b.plus.wrapping_sub(a.plus)))
            }
            (Comparison::Equal, ..) => is(self.unknown(Term::Compute(Alu::Sub, a, b)), Predicate::Is(0)),
            (Comparison::AtLeast, Some(unknown), None) if a.plus == 0 => {
                is(unknown, Predicate::IsAtLeast(b.plus))
            }
            (Comparison::Greater, Some(unknown), None) if a.plus == 0 && b.plus < u32::MAX => {
                is(unknown, Predicate::IsAtLeast(b.plus + 1))
            }
            _ => is_not_zero(self.unknown(Term::Test(test, a, b))),
        }
    }

    fn value(&mut self, term: Term) -> Value {
        Value {
            unknown: Some(self.unknown(term)),
            plus: 0,
        }
    }

    fn unknown(&mut self, term: Term) -> usize {
        *self.unknowns.entry(term).or_insert_with(|| {
            self.ranges.push(Bounds {
                low: 0,
                high: u32::MAX,
            });
            self.ranges.len() - 1
        })
    }
}

impl Machine {
    fn operand(&self, operand: Operand) -> Value {
        match operand {
            Operand::K(k) => constant(k),
            Operand::X => self.x,
        }
    }
}

#[cfg(test)]
mod tests;

//! Whether two pieces of code accept the same frames. Both run on a frame of unknown bytes, and each test that the earlier
//! ones do not decide is followed both ways.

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

/// A test as a question about one unknown.
#[derive(Clone, Copy)]
enum Question {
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

#[derive(Default)]
struct Search {
    unknowns: HashMap<Term, usize>,
    /// What the answers so far have left of each unknown: its lowest and highest value,
    ranges: Vec<(u32, u32)>,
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
                    let (unknown, question, is_negated) = self.question(test, a, b);
                    let skip = |answer| usize::from(if answer == is_negated { no } else { yes });
                    let Some(answer) = self.answer(unknown, question) else {
                        return [true, false].into_iter().all(|answer| {
                            let mut machine = machine.clone();
                            machine.at += skip(answer);
                            self.assuming(unknown, question, answer, |search| {
                                search.agrees(code, machine, next)
                            })
                        });
                    };
                    machine.at += skip(answer);
                }
                _ => self.execute(op, &mut machine),
            }
        }
        false
    }

    /// `None` when the earlier answers do not decide it.
    fn answer(&self, unknown: usize, question: Question) -> Option<bool> {
        let (low, high) = self.ranges[unknown];
        match question {
            Question::Is(k) if k < low || k > high || self.excluded.contains(&(unknown, k)) => Some(false),
            Question::Is(_) => (low == high).then_some(true),
            Question::IsAtLeast(k) => (low >= k || high < k).then_some(low >= k),
        }
    }

    fn assuming(
        &mut self,
        unknown: usize,
        question: Question,
        answer: bool,
        run: impl FnOnce(&mut Self) -> bool,
    ) -> bool {
        let (low, high) = self.ranges[unknown];
        match (question, answer) {
            (Question::Is(k), true) => self.ranges[unknown] = (k, k),
            (Question::Is(k), false) => _ = self.excluded.insert((unknown, k)),
            (Question::IsAtLeast(k), true) => self.ranges[unknown] = (k, high),
            (Question::IsAtLeast(k), false) => self.ranges[unknown] = (low, k - 1),
        }
        let result = run(self);
        self.ranges[unknown] = (low, high);
        if let Question::Is(k) = question {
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

    /// A test as a question, and whether the test holds when the answer is no.
    fn question(&mut self, test: Comparison, a: Value, b: Value) -> (usize, Question, bool) {
        let zero = Question::Is(0);
        match (test, a.unknown, b.unknown) {
            (Comparison::AnySet, ..) => (self.unknown(Term::Compute(Alu::And, a, b)), zero, true),
            (Comparison::Equal, Some(unknown), None) => {
                (unknown, Question::Is(b.plus.wrapping_sub(a.plus)), false)
            }
            (Comparison::Equal, ..) => (self.unknown(Term::Compute(Alu::Sub, a, b)), zero, false),
            (Comparison::AtLeast, Some(unknown), None) if a.plus == 0 => {
                (unknown, Question::IsAtLeast(b.plus), false)
            }
            (Comparison::Greater, Some(unknown), None) if a.plus == 0 && b.plus < u32::MAX => {
                (unknown, Question::IsAtLeast(b.plus + 1), false)
            }
            _ => (self.unknown(Term::Test(test, a, b)), zero, true),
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
            self.ranges.push((0, u32::MAX));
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

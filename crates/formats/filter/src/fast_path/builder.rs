//! Builds the graph of the fast path: a node for each comparison of the code and each content that the registers have there.

use std::collections::HashMap;

use super::graph::Node;
use super::liveness::{A, live_registers};
use super::ranges::Span;
use super::registers::{Content, Registers};
use super::source::Source;
use super::value::{Term, Value};
use super::{ACCEPT, REJECT, Usage};
use crate::interpreter::{Alu, Code, Comparison, Op};
use crate::view::IP4;

/// Code that needs more nodes is left to the interpreter.
const MAX_NODES: usize = 16_384;
/// The fragment offset of IPv4.
const FRAGMENT_FIELD: Source = Source::Field { at: 18 };
const FRAGMENT_MASK: u32 = 0x1fff;

/// Where a run is between two nodes.
#[derive(PartialEq, Eq, Hash)]
enum State {
    Before(usize, Registers),
    Ended(u32),
}

/// Where the index of a node is to be noted.
enum Exit {
    Entry,
    Yes(usize),
    No(usize),
}

/// Whether a value is in a span.
struct Test {
    content: Content,
    span: Span,
}

pub(super) struct Builder<'a> {
    ops: &'a [Op],
    live: Vec<u32>,
    usage: Usage,
    nodes: Vec<Node>,
    waiting: Vec<(State, Exit)>,
}

impl<'a> Builder<'a> {
    pub fn new(code: &'a Code, usage: Usage) -> Self {
        Self {
            ops: code.ops(),
            live: live_registers(code.ops()),
            usage,
            nodes: Vec::new(),
            waiting: Vec::new(),
        }
    }

    /// Adds the graph for frames of an EtherType, or of any, and returns its entry. Visits each state once, without
    /// recursion.
    pub fn build(&mut self, ethertype: Option<u16>) -> Option<u32> {
        let (mut known, mut entry) = (HashMap::new(), None);
        self.waiting
            .push((State::Before(0, Registers::default()), Exit::Entry));
        while let Some((state, exit)) = self.waiting.pop() {
            let index = match state {
                State::Ended(verdict) => verdict,
                State::Before(at, registers) => self.run_to_node(at, registers, ethertype, &mut known)?,
            };
            match exit {
                Exit::Entry => entry = Some(index),
                Exit::Yes(node) => self.nodes[node].yes = index,
                Exit::No(node) => self.nodes[node].no = index,
            }
        }
        entry
    }

    pub fn into_nodes(self) -> Vec<Node> {
        self.nodes
    }

    /// Follows the code to its end, or to the next comparison that depends on the frame.
    fn run_to_node(
        &mut self,
        mut at: usize,
        mut registers: Registers,
        ethertype: Option<u16>,
        known: &mut HashMap<State, u32>,
    ) -> Option<u32> {
        let (test, yes, no) = loop {
            let op = *self.ops.get(at)?;
            let next = |skip: u8| at + 1 + usize::from(skip);
            match op {
                Op::Jump(skip) => at += 1 + skip as usize,
                Op::Return(0) => return Some(REJECT),
                Op::Return(_) => break (Test::always(Value::constant(0)), None, None),
                Op::ReturnA => {
                    let zero = Value::constant(0).into();
                    break (Test::of(Comparison::Greater, registers.get(A), zero), None, None);
                }
                Op::Branch(comparison, operand, jt, jf) => {
                    let test = Test::of(comparison, registers.get(A), registers.operand(operand));
                    match self.outcome(&test, ethertype) {
                        Some(holds) => at = next(if holds { jt } else { jf }),
                        None => break (test, Some(next(jt)), Some(next(jf))),
                    }
                }
                _ => {
                    registers.run(op, ethertype, self.usage)?;
                    at += 1;
                }
            }
        };
        let state = State::Before(at, registers.only(self.live[at]));
        if let Some(index) = known.get(&state) {
            return Some(*index);
        }
        let checks = registers.take_unchecked(&test.content);
        if checks.is_empty()
            && let Some(holds) = self.outcome(&test, ethertype)
        {
            return Some(if holds { ACCEPT } else { REJECT });
        }
        let first = self.nodes.len() as u32;
        for value in checks {
            self.add(Test::always(value))?;
        }
        let node = self.add(test)?;
        for (to, verdict, exit) in [(yes, ACCEPT, Exit::Yes(node)), (no, REJECT, Exit::No(node))] {
            let before = |at: usize| State::Before(at, registers.only(self.live[at]));
            self.waiting
                .push((to.map_or(State::Ended(verdict), before), exit));
        }
        known.insert(state, first);
        Some(first)
    }

    /// The result of a test, if it is the same for all frames.
    fn outcome(&self, test: &Test, ethertype: Option<u16>) -> Option<bool> {
        let value = &test.content.value;
        let is_zero = self.usage.excludes_later_fragments
            && ethertype == Some(IP4)
            && value.as_term() == Some(&Term::new(FRAGMENT_FIELD, FRAGMENT_MASK));
        let constant = value.as_constant().or(is_zero.then_some(0))?;
        Some(test.span.contains(constant))
    }

    /// Adds a node that leads to the next one, and returns its index.
    fn add(&mut self, Test { content, span }: Test) -> Option<usize> {
        let mut term = content.value.into_term();
        if !term.scale.is_mask_and_summand() {
            term = Value::from(term).nested();
        }
        let (index, low) = (self.nodes.len(), span.low.wrapping_sub(term.scale.summand));
        self.nodes.push(Node {
            source: term.source,
            mask: term.scale.mask,
            set: Span { low, ..span }.into(),
            yes: index as u32 + 1,
            no: REJECT,
        });
        (index < MAX_NODES).then_some(index)
    }
}

impl Test {
    /// Holds unless the value cannot be calculated.
    fn always(value: Value) -> Self {
        Self::at_least(value.into(), 0)
    }

    /// Holds for this number and all above it.
    fn at_least(content: Content, low: u32) -> Self {
        let span = Span {
            low,
            size: u32::MAX - low,
        };
        Self { content, span }
    }

    fn equals(content: Content, low: u32) -> Self {
        let span = Span { low, size: 0 };
        Self { content, span }
    }

    fn of(comparison: Comparison, a: Content, b: Content) -> Self {
        match (comparison, b.value.as_constant()) {
            (Comparison::Equal, Some(k)) => Self::equals(a, k),
            (Comparison::AtLeast, Some(k)) => Self::at_least(a, k),
            (Comparison::Greater, Some(k)) if k < u32::MAX => Self::at_least(a, k + 1),
            (Comparison::Equal, _) => Self::equals(a.joined(b, |a, b| a.computed(Alu::Sub, b)), 0),
            (Comparison::AtLeast, _) => Self::equals(a.joined(b, Value::at_least), 1),
            (Comparison::Greater, _) => Self::equals(b.joined(a, Value::at_least), 0),
            (Comparison::AnySet, _) => Self::at_least(a.joined(b, |a, b| a.computed(Alu::And, b)), 1),
        }
    }
}

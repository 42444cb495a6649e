//! The compiled form of an exclusion.
//!
//! libpcap reads every test after `vlan` behind that tag, so `vlan 30 or vlan 40` would look for 40 in a second tag. Here `vlan`
//! asks whether a frame has the tag anywhere, and the other parts of the text are filters of their own, which skip all tags.

use super::{Ambiguity, ExclusionError};
use crate::analysis::tested_layers;
use crate::compile::compile_any_length;
use crate::decode::has_tag;
use crate::libpcap::NEVER;
use crate::syntax_tree::{Expression, Test, TestKind, number};
use crate::{Compiled, Filter, FilterError, Layer, Options, compile_with, lexer, parser};

#[derive(Clone, Debug)]
pub(super) enum Rule {
    Filter { filter: Box<Filter>, reads_tags: bool },
    Vlan { id: Option<u16>, is_negated: bool },
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
}

impl Rule {
    pub fn compile(text: &str) -> Result<Self, ExclusionError> {
        let whole = compile_with(text, &Options::default());
        let tree = parser::parse(&lexer::tokenize(text)?).ok();
        match (tree.filter(has_separable_vlans), whole) {
            // libpcap finds that `tcp and vlan 5` contradicts itself.
            (Some(tree), Ok(_) | Err(FilterError::RejectsAll)) => Self::of_tree(&tree),
            // The ambiguity is the better error, because it suggests a filter.
            (_, Err(FilterError::RejectsAll)) if Ambiguity::of(text).is_some() => Self::of_part(NEVER.into()),
            (_, whole) => Self::of_filter(whole?),
        }
    }

    fn of_tree(node: &Expression<'_>) -> Result<Self, ExclusionError> {
        if !node.tests().iter().any(|(test, _)| is_vlan(test)) {
            return Self::of_part(node.text());
        }
        let both = |a, b| Ok::<_, ExclusionError>(Box::new([Self::of_tree(a)?, Self::of_tree(b)?]));
        let vlan = |test: &Test<'_>, is_negated| {
            let id = match test.kind {
                TestKind::Encapsulation(_, Some(id)) => number(id).map(|id| id as u16),
                _ => None,
            };
            Self::Vlan { id, is_negated }
        };
        Ok(match node {
            Expression::And(a, b) => Self::And(both(a, b)?),
            Expression::Or(a, b) => Self::Or(both(a, b)?),
            Expression::Test(test) => vlan(test, false),
            Expression::Not(inner) => match &**inner {
                Expression::Test(test) => vlan(test, true),
                inner => Self::of_tree(&inner.complement())?,
            },
        })
    }

    fn of_part(text: String) -> Result<Self, ExclusionError> {
        Self::of_filter(match compile_any_length(text, Options::default()) {
            Err(FilterError::RejectsAll) => compile_any_length(NEVER.into(), Options::default()),
            compiled => compiled,
        }?)
    }

    fn of_filter(mut compiled: Compiled) -> Result<Self, ExclusionError> {
        let mut left_out = compiled.expansion.left_out.into_iter();
        if let Some(tunnels) = left_out.find(|out| out.layer == Layer::Tunnels) {
            return Err(ExclusionError::MissesTunnels(tunnels.reason));
        }
        if let Some(warning) = compiled.warnings.into_iter().next() {
            return Err(ExclusionError::MissesTraffic(warning));
        }
        // One matching packet excludes a frame, whatever its other packets are.
        if let Filter::Program(program) = &mut compiled.filter {
            program.negations = None;
        }
        Ok(Self::Filter {
            filter: Box::new(compiled.filter),
            reads_tags: compiled.expansion.vlan_tags == 0 && !compiled.normalized.contains("not "),
        })
    }

    pub fn reads_tags(&self) -> bool {
        matches!(self, Self::Filter { reads_tags: true, .. })
    }

    /// Tests of `vlan` apply to `whole`, of which `frame` may be a part.
    #[inline]
    pub fn matches(&self, frame: &[u8], whole: &[u8], wire_length: u32) -> bool {
        match self {
            Self::Filter { filter, .. } => filter.matches(frame, wire_length),
            Self::Vlan { id, is_negated } => has_tag(whole, *id) != *is_negated,
            Self::And(both) => both.iter().all(|rule| rule.matches(frame, whole, wire_length)),
            Self::Or(both) => both.iter().any(|rule| rule.matches(frame, whole, wire_length)),
        }
    }
}

fn is_vlan(test: &Test<'_>) -> bool {
    matches!(test.kind, TestKind::Encapsulation("vlan", _))
}

/// Whether the filter has `vlan`, and no other test that depends on the place of the tags.
fn has_separable_vlans(tree: &Expression<'_>) -> bool {
    let (vlans, others): (Vec<_>, Vec<_>) = tree.tests().into_iter().partition(|(test, _)| is_vlan(test));
    let mut layers = others.into_iter().flat_map(|(test, _)| tested_layers(test));
    !vlans.is_empty() && layers.all(|(layer, _)| layer != Layer::VlanTags)
}

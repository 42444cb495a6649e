//! Compilation of a filter text: lexer, libpcap, parser and analysis in this order.

use std::time::Duration;

use crate::expansion::{Compiled, Expansion, Layer, LeftOut, Options};
use crate::index::{IndexKey, KeyCondition};
use crate::interpreter::{Code, Instruction};
use crate::lexer::{self, Token};
use crate::negations::Negations;
use crate::parser::{self, ParseError};
use crate::program::{Program, SkippedLayers};
use crate::syntax_tree::{Expression, Polarity};
use crate::view::MAX_TAGS;
use crate::{Filter, FilterError, analysis, deadline, decode, libpcap};

/// Longest time that one compilation may take. Usual filters need microseconds.
pub const COMPILE_DEADLINE: Duration = Duration::from_secs(2);

/// Compiles a filter with the usual [`Options`], within [`COMPILE_DEADLINE`].
///
/// # Errors
/// See [`FilterError`].
pub fn compile(text: &str) -> Result<Filter, FilterError> {
    compile_with(text, &Options::default()).map(|compiled| compiled.filter)
}

/// Compiles a filter within [`COMPILE_DEADLINE`]. Blocks: call it with `spawn_blocking` from async code.
///
/// # Errors
/// See [`FilterError`].
pub fn compile_with(text: &str, options: &Options) -> Result<Compiled, FilterError> {
    if lexer::tokenize(text)?.is_empty() {
        return Ok(Compiled::everything());
    }
    compile_any_length(text.to_owned(), *options)
}

/// Also compiles a normalized text, which may be longer than the user's.
pub(crate) fn compile_any_length(text: String, options: Options) -> Result<Compiled, FilterError> {
    deadline::run_with_timeout(COMPILE_DEADLINE, move || {
        let tokens = lexer::tokenize_any_length(&text)?;
        ParsedFilter::of(&tokens, options)?.into_compiled(options.tunnel_port)
    })
}

/// A text that libpcap has compiled, with its syntax tree when ours means the same.
pub(crate) struct ParsedFilter<'a> {
    pub(crate) tree: Option<Expression<'a>>,
    main: Vec<Instruction>,
    normalized: String,
    pub(crate) skipped: SkippedLayers,
    left_out: Vec<LeftOut>,
}

impl<'a> ParsedFilter<'a> {
    /// Compiles the text with libpcap and parses it beside that.
    pub(crate) fn of(tokens: &[Token<'a>], options: Options) -> Result<Self, FilterError> {
        let original = lexer::join(tokens);
        let parsed = parser::parse(tokens);
        let main = libpcap::compile(&original).map_err(|error| with_position(error, &parsed))?;
        let misused = parsed.as_ref().ok().and_then(|tree| {
            let mut tests = tree.tests().into_iter();
            tests.find_map(|(test, _)| Some((test.position, test.misuse()?)))
        });
        if let Some((position, advice)) = misused {
            return Err(FilterError::Refused { position, advice });
        }
        let normalized_tree = parsed.ok().map(|tree| (tree.text(), tree));
        // The tree is right only if libpcap compiles its text to the same code.
        let normalized_tree =
            normalized_tree.filter(|(text, _)| *text == original || libpcap::compiles_to(text, &main));
        let (normalized, tree) = match normalized_tree {
            Some((text, tree)) => (text, Some(tree)),
            None => (original, None),
        };
        let (skipped, left_out) = match &tree {
            Some(tree) if !options.literal => analysis::skipped_layers(tree, options.tunnels),
            Some(_) => skip_none(options, "it was asked for as written"),
            None => skip_none(options, "the text has a form that only libpcap understands"),
        };
        Ok(Self {
            tree,
            main,
            normalized,
            skipped,
            left_out,
        })
    }

    /// Whether later fragments may have code of their own.
    pub(crate) fn separates_later_fragments(&self) -> bool {
        !self.left_out.iter().any(|out| out.layer == Layer::LaterFragments)
    }

    fn into_compiled(self, tunnel_port: Option<u16>) -> Result<Compiled, FilterError> {
        let tests = self.tree.as_ref().map(Expression::tests).unwrap_or_default();
        let widened = |(test, polarity): &(&crate::syntax_tree::Test<'_>, Polarity)| {
            test.ports_of().is_some() && *polarity == Polarity::Positive
        };
        let later_fragments = self.separates_later_fragments() && tests.iter().any(widened);
        let apart = tests.iter().any(|(test, _)| test.differs_for_later_fragments());
        let later = self
            .tree
            .as_ref()
            .filter(|_| apart && self.separates_later_fragments());
        let later = later.map(|tree| libpcap::compile_part(&tree.text_for_later_fragments()));
        let later = later.transpose()?.filter(|code| *code != self.main);
        let warnings = self.tree.as_ref().map(analysis::warnings);
        let mut program = program(self.main, later, self.skipped)?;
        program.key_condition = self.tree.as_ref().map(KeyCondition::of).unwrap_or_default();
        if let Some(tree) = self.tree.as_ref().filter(|_| self.skipped.tunnels) {
            program.negations = Negations::of(tree, self.skipped)?.map(Box::new);
            program.carrier_addresses = analysis::wanted_addresses(&tests);
            program.tunnel_port = tunnel_port.filter(|port| !decode::is_tunnel_port(*port));
        }
        if let Some(port) = program.tunnel_port {
            // The index has only the outer keys of such a tunnel.
            let outer = KeyCondition::Has(IndexKey::Port(port));
            program.key_condition = KeyCondition::Or(Box::new([program.key_condition, outer]));
        }
        Ok(Compiled {
            filter: Filter::Program(program),
            normalized: self.normalized,
            expansion: Expansion {
                vlan_tags: if self.skipped.tags { MAX_TAGS as u8 } else { 0 },
                later_fragments,
                ip6_extension_headers: self.skipped.extensions,
                erspan: self.skipped.erspan,
                tunnels: self.skipped.tunnels,
                left_out: self.left_out,
            },
            warnings: warnings.unwrap_or_default(),
        })
    }
}

pub(crate) fn program(
    main: Vec<Instruction>,
    later: Option<Vec<Instruction>>,
    skipped: SkippedLayers,
) -> Result<Program, FilterError> {
    let checked = |code| Code::new(code).map_err(FilterError::Internal);
    Ok(Program::new(
        checked(main)?,
        later.map(checked).transpose()?,
        skipped,
    ))
}

fn skip_none(options: Options, reason: &str) -> (SkippedLayers, Vec<LeftOut>) {
    let wanted = Layer::ALL.into_iter();
    let wanted = wanted.filter(|layer| *layer != Layer::Tunnels || options.tunnels);
    let left_out = wanted.map(|layer| LeftOut {
        layer,
        reason: reason.into(),
    });
    (SkippedLayers::default(), left_out.collect())
}

/// Adds a position to an error of libpcap, which has none: that of our parser, or of the first test that is wrong by
/// itself.
fn with_position(error: FilterError, parsed: &Result<Expression<'_>, ParseError>) -> FilterError {
    let FilterError::Syntax { advice } = error else {
        return error;
    };
    let tree = match parsed {
        Ok(tree) => tree,
        Err(ParseError { position, advice }) => {
            return FilterError::Refused {
                position: *position,
                advice,
            };
        }
    };
    let misused = tree
        .tests()
        .into_iter()
        .find_map(|(test, _)| match libpcap::compile(&test.text()) {
            Err(FilterError::Syntax { advice }) => Some(FilterError::Refused {
                position: test.position,
                advice,
            }),
            _ => None,
        });
    misused.unwrap_or(FilterError::Syntax { advice })
}

//! Comparisons of header bytes and lengths: `tcp[13] & 2 != 0`, `len - 14 > 100`.

use super::{ParseError, Parser, is_protocol};
use crate::lexer::TokenKind;
use crate::syntax_tree::{FieldRange, HeaderField, TestKind, number};

const ARITHMETIC: &[&str] = &["+", "-", "*", "/", "%", "&", "|", "^", "<<", ">>"];
const COMPARISONS: &[&str] = &["=", "==", "!=", "<", ">", "<=", ">="];

impl<'a> Parser<'_, 'a> {
    /// Parses one comparison.
    pub(super) fn relation(&mut self) -> Result<TestKind<'a>, ParseError> {
        let start = self.at;
        let mut fields = Vec::new();
        self.arithmetic(&mut fields)?;
        if !self.next_is(0, COMPARISONS) {
            return Err(
                self.error_here("a value is compared with nothing; write = or another comparison after it")
            );
        }
        self.take();
        self.arithmetic(&mut fields)?;
        Ok(TestKind::Relation(self.since(start), fields))
    }

    /// Whether the next test is a comparison.
    pub(super) fn at_relation(&self) -> bool {
        let Some(token) = self.peek(0) else { return false };
        match token.kind {
            TokenKind::Number => self.operator_at(1),
            TokenKind::Keyword if is_protocol(token.text) => self.next_is(1, &["["]),
            TokenKind::Keyword => matches!(token.text, "len" | "length") || is_constant(token.text),
            TokenKind::Operator if token.text == "-" => true,
            TokenKind::Operator if token.text == "(" => self
                .closing_bracket()
                .is_some_and(|ahead| self.operator_at(ahead + 1)),
            _ => false,
        }
    }

    fn operator_at(&self, ahead: usize) -> bool {
        self.next_is(ahead, ARITHMETIC) || self.next_is(ahead, COMPARISONS)
    }

    /// Distance to the bracket that closes the next one.
    fn closing_bracket(&self) -> Option<usize> {
        let (mut open, mut ahead) = (0usize, 0);
        loop {
            match self.peek(ahead)?.text {
                "(" => open += 1,
                ")" => open -= 1,
                _ => {}
            }
            if open == 0 {
                return Some(ahead);
            }
            ahead += 1;
        }
    }

    fn arithmetic(&mut self, fields: &mut Vec<HeaderField<'a>>) -> Result<(), ParseError> {
        self.term(fields)?;
        while self.next_is(0, ARITHMETIC) {
            self.take();
            self.term(fields)?;
        }
        Ok(())
    }

    fn term(&mut self, fields: &mut Vec<HeaderField<'a>>) -> Result<(), ParseError> {
        const ADVICE: &str = "a number or a header field such as tcp[13] is missing here";
        let Some(token) = self.take() else {
            return Err(self.error_here(ADVICE));
        };
        match (token.text, token.kind) {
            ("-", _) => self.nested(|parser| parser.term(fields)),
            ("(", _) => {
                self.nested(|parser| parser.arithmetic(fields))?;
                self.expect(")")
            }
            ("len" | "length", _) | (_, TokenKind::Number) => Ok(()),
            (protocol, _) if is_protocol(protocol) && self.next_is(0, &["["]) => self.field(protocol, fields),
            (constant, _) if is_constant(constant) => Ok(()),
            _ => Err(ParseError {
                position: token.position,
                advice: ADVICE,
            }),
        }
    }

    fn field(&mut self, protocol: &'a str, fields: &mut Vec<HeaderField<'a>>) -> Result<(), ParseError> {
        self.take();
        let start = self.at;
        self.nested(|parser| parser.arithmetic(fields))?;
        let offset = match self.since(start).as_slice() {
            [token] => number(token.text),
            _ => None,
        };
        let mut size = Some(1);
        if self.next_is(0, &[":"]) {
            self.take();
            size = self.take().and_then(|token| number(token.text));
            if size.is_none() {
                return Err(self.error_here("the size of a field is 1, 2 or 4"));
            }
        }
        fields.push(HeaderField {
            protocol,
            range: offset.zip(size).map(|(offset, size)| FieldRange { offset, size }),
        });
        self.expect("]")
    }

    fn expect(&mut self, bracket: &str) -> Result<(), ParseError> {
        if !self.next_is(0, &[bracket]) {
            return Err(self.error_here("the expression in these brackets does not end before the next word"));
        }
        self.take();
        Ok(())
    }
}

fn is_constant(token: &str) -> bool {
    ["icmp-", "icmp6-", "tcp-"]
        .iter()
        .any(|begin| token.starts_with(begin))
        || matches!(
            token,
            "tcpflags" | "icmptype" | "icmpcode" | "icmp6type" | "icmp6code"
        )
}

//! Parser of libpcap's grammar: `and` and `or` bind equally and from the left, `not` binds tighter, and a value without
//! qualifiers takes those of the value before it.

mod relation;
use crate::lexer::{Token, TokenKind};
use crate::syntax_tree::{Expression, Qualifiers, Test, TestKind};

/// Nesting of brackets and negations; only libpcap reads what is deeper.
const MAX_DEPTH: usize = 64;
/// Keywords that qualify a test by protocol, or are a test themselves.
const PROTOCOLS: &[&str] = &[
    "aarp", "ah", "arp", "atalk", "carp", "clnp", "csnp", "decnet", "es-is", "esis", "esp", "ether", "icmp",
    "icmp6", "igmp", "igrp", "iih", "ip", "ip6", "ipx", "is-is", "isis", "iso", "l1", "l2", "lat", "link",
    "lsp", "mopdl", "moprc", "netbeui", "pim", "psnp", "rarp", "sca", "sctp", "snp", "stp", "tcp", "udp",
    "vrrp",
];

/// Where the tokens stop forming an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ParseError {
    pub(crate) position: usize,
    pub(crate) advice: &'static str,
}

/// Parses at least one token.
pub(crate) fn parse<'a>(tokens: &[Token<'a>]) -> Result<Expression<'a>, ParseError> {
    Ok(Parser::new(tokens, false).whole()?.0)
}

/// Parses as people read: values in a list belong together, and `and` binds tighter than `or`. `None` unless the tokens mix
/// the two without brackets.
pub(crate) fn parse_mixed<'a>(tokens: &[Token<'a>]) -> Option<Expression<'a>> {
    let (node, is_mixed) = Parser::new(tokens, true).whole().ok()?;
    is_mixed.then_some(node)
}

/// An operand after the first, and the operator before it.
struct Link<'a> {
    is_and: bool,
    is_value: bool,
    node: Expression<'a>,
}

/// Joins each operand to the one before it if `binds`, and returns the links that are left.
fn join<'a>(
    mut first: Expression<'a>,
    links: Vec<Link<'a>>,
    binds: fn(&Link<'a>) -> bool,
) -> (Expression<'a>, Vec<Link<'a>>) {
    let both = |left, link: Link<'a>| match link.is_and {
        true => Expression::And(Box::new(left), Box::new(link.node)),
        false => Expression::Or(Box::new(left), Box::new(link.node)),
    };
    let mut rest: Vec<Link<'a>> = Vec::new();
    for link in links {
        if !binds(&link) {
            rest.push(link);
        } else if let Some(last) = rest.pop() {
            let node = both(last.node, link);
            rest.push(Link { node, ..last });
        } else {
            first = both(first, link);
        }
    }
    (first, rest)
}

/// A parsed operand, and the qualifiers that the values after it inherit.
struct Operand<'a> {
    node: Expression<'a>,
    qualifiers: Option<Qualifiers<'a>>,
    /// A value without qualifiers of its own, or several of them in brackets.
    is_value: bool,
}

struct Parser<'w, 'a> {
    tokens: &'w [Token<'a>],
    at: usize,
    depth: usize,
    has_precedence: bool,
    /// Whether `and` and `or` were found side by side.
    is_mixed: bool,
}

impl<'w, 'a> Parser<'w, 'a> {
    fn new(tokens: &'w [Token<'a>], has_precedence: bool) -> Self {
        Self {
            tokens,
            at: 0,
            depth: 0,
            has_precedence,
            is_mixed: false,
        }
    }

    fn whole(mut self) -> Result<(Expression<'a>, bool), ParseError> {
        let node = self.expression(None)?.node;
        match self.peek(0) {
            None => Ok((node, self.is_mixed)),
            Some(token) => Err(self.unexpected(token)),
        }
    }

    fn peek(&self, ahead: usize) -> Option<Token<'a>> {
        self.tokens.get(self.at + ahead).copied()
    }

    fn next_is(&self, ahead: usize, texts: &[&str]) -> bool {
        self.peek(ahead).is_some_and(|token| texts.contains(&token.text))
    }

    fn take(&mut self) -> Option<Token<'a>> {
        let token = self.peek(0);
        self.at += usize::from(token.is_some());
        token
    }

    fn since(&self, start: usize) -> Vec<Token<'a>> {
        self.tokens[start..self.at].to_vec()
    }

    /// An error at the next token, or after the last.
    fn error_here(&self, advice: &'static str) -> ParseError {
        let behind = self.tokens.last().map_or(1, |w| w.position + w.text.len());
        ParseError {
            position: self.peek(0).map_or(behind, |w| w.position),
            advice,
        }
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, ParseError>) -> Result<T, ParseError> {
        if self.depth >= MAX_DEPTH {
            return Err(self.error_here("the brackets are nested too deep; write fewer"));
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    fn unexpected(&self, token: Token<'a>) -> ParseError {
        let advice = match token.kind {
            TokenKind::Operator if token.text == "/" => {
                "a mask is only allowed behind a whole address or net prefix, as in net 10.0.0.0/8"
            }
            TokenKind::Operator => "this operator has no two sides here; each test needs its value",
            TokenKind::Keyword => "two tests need and or or between them",
            _ => "two values need and or or between them",
        };
        ParseError {
            position: token.position,
            advice,
        }
    }

    fn expression(&mut self, qualifiers: Option<Qualifiers<'a>>) -> Result<Operand<'a>, ParseError> {
        let mut left = self.operand(qualifiers)?;
        let mut links = Vec::new();
        while let Some(token) = self.peek(0) {
            let is_and = match token.text {
                "and" | "&&" => true,
                "or" | "||" => false,
                _ => break,
            };
            self.at += 1;
            let error = self.error_here(
                "the brackets began with a value that takes its qualifiers from before them; write host, net or \
                 port before that value as well",
            );
            let right = self.operand(left.qualifiers)?;
            if left.is_value && !right.is_value {
                return Err(error);
            }
            left.qualifiers = right.qualifiers;
            links.push(Link {
                is_and,
                is_value: right.is_value,
                node: right.node,
            });
        }
        self.is_mixed |= links.iter().any(|link| link.is_and != links[0].is_and);
        if self.has_precedence {
            (left.node, links) = join(left.node, links, |link| link.is_value && !link.is_and);
            (left.node, links) = join(left.node, links, |link| link.is_and);
        }
        left.node = join(left.node, links, |_| true).0;
        Ok(left)
    }

    fn operand(&mut self, qualifiers: Option<Qualifiers<'a>>) -> Result<Operand<'a>, ParseError> {
        let Some(token) = self.peek(0) else {
            return Err(
                self.error_here("the text ends where a test is missing; write it, such as host 192.0.2.1")
            );
        };
        match token.text {
            "not" | "!" => {
                self.at += 1;
                let inner = self.nested(|parser| parser.operand(qualifiers))?;
                Ok(Operand {
                    node: Expression::Not(Box::new(inner.node)),
                    ..inner
                })
            }
            _ if self.at_relation() => self.test(Self::relation),
            "(" => {
                self.at += 1;
                let inner = self.nested(|parser| parser.expression(qualifiers))?;
                match self.peek(0) {
                    Some(token) if token.text == ")" => self.at += 1,
                    Some(token) => return Err(self.unexpected(token)),
                    None => return Err(self.error_here("a bracket is missing")),
                }
                // Values in brackets pass on the qualifiers that they inherited, and so do tests.
                let qualifiers = if inner.is_value {
                    inner.qualifiers
                } else {
                    qualifiers
                };
                Ok(Operand { qualifiers, ..inner })
            }
            _ if !matches!(token.kind, TokenKind::Keyword | TokenKind::Operator) => {
                let Some(qualifiers) = qualifiers else {
                    return Err(self.error_here(
                        "nothing says what this value is; write host, net, port, portrange or proto before it",
                    ));
                };
                self.value(qualifiers)
            }
            _ => self.qualified(token),
        }
    }

    /// A test that begins with a keyword.
    fn qualified(&mut self, token: Token<'a>) -> Result<Operand<'a>, ParseError> {
        let protocol = PROTOCOLS.contains(&token.text).then_some(token.text);
        let start = usize::from(protocol.is_some());
        if self.next_is(
            start,
            &["src", "dst", "host", "net", "port", "portrange", "proto"],
        ) {
            self.at += start;
            let qualifiers = self.qualifiers(protocol)?;
            let mut operand = self.nested(|parser| parser.values(qualifiers))?;
            if let Expression::Test(test) = &mut operand.node {
                test.position = token.position;
            }
            operand.is_value = false;
            return Ok(operand);
        }
        if self.next_is(start, &["broadcast", "multicast"]) {
            self.at += start;
            return self.test(|parser| {
                let token = parser.take().map_or("", |w| w.text);
                Ok(TestKind::Cast(protocol, token))
            });
        }
        match (token.text, protocol) {
            ("ether" | "link", _) => {
                self.at += 1;
                Err(self.error_here("ether needs host, proto, broadcast, multicast or [ after it"))
            }
            (_, Some(protocol)) => self.test(|parser| {
                parser.at += 1;
                Ok(TestKind::Protocol(protocol))
            }),
            ("less" | "greater", _) => self.test(|parser| {
                parser.at += 1;
                match parser.number() {
                    Some(number) => Ok(TestKind::Length(token.text, number)),
                    None => Err(parser.error_here("less and greater need a number of bytes after them")),
                }
            }),
            ("vlan" | "mpls" | "pppoes" | "geneve", _) => self.test(|parser| {
                parser.at += 1;
                Ok(TestKind::Encapsulation(token.text, parser.number()))
            }),
            ("pppoed", _) => self.test(|parser| {
                parser.at += 1;
                Ok(TestKind::Encapsulation("pppoed", None))
            }),
            _ => {
                Err(self
                    .error_here("a test is missing here; write it, such as host 192.0.2.1 or tcp port 443"))
            }
        }
    }

    fn qualifiers(&mut self, protocol: Option<&'a str>) -> Result<Qualifiers<'a>, ParseError> {
        let mut qualifiers = Qualifiers {
            protocol,
            direction: None,
            kind: None,
        };
        if self.next_is(0, &["src", "dst"]) {
            let first = self.take().map_or("", |w| w.text);
            let other = if first == "src" { "dst" } else { "src" };
            qualifiers.direction = Some(if first == "src" { "src" } else { "dst" });
            if self.next_is(0, &["or", "||", "and", "&&"]) && self.next_is(1, &[other]) {
                let both = self.next_is(0, &["and", "&&"]);
                qualifiers.direction = Some(if both { "src and dst" } else { "src or dst" });
                self.at += 2;
            }
        }
        if self.next_is(0, &["host", "net", "port", "portrange"])
            || (qualifiers.direction.is_none() && self.next_is(0, &["proto"]))
        {
            qualifiers.kind = self.take().map(|w| w.text);
        }
        Ok(qualifiers)
    }

    /// The operand of qualifiers: a value, a negated one, or several in brackets.
    fn values(&mut self, qualifiers: Qualifiers<'a>) -> Result<Operand<'a>, ParseError> {
        const ADVICE: &str = "the words before need a value here: an address after host, a number after port";
        let begins = self.peek(0).is_some_and(|token| {
            matches!(token.text, "not" | "!" | "(")
                || !matches!(token.kind, TokenKind::Keyword | TokenKind::Operator)
        });
        if !begins {
            return Err(self.error_here(ADVICE));
        }
        if self.next_is(0, &["not", "!", "("]) {
            let error = self.error_here(ADVICE);
            let operand = self.operand(Some(qualifiers))?;
            return if operand.is_value { Ok(operand) } else { Err(error) };
        }
        self.value(qualifiers)
    }

    fn value(&mut self, qualifiers: Qualifiers<'a>) -> Result<Operand<'a>, ParseError> {
        let (start, position) = (self.at, self.peek(0).map_or(1, |w| w.position));
        let first = self.take().map(|w| w.kind);
        let masked = matches!(first, Some(TokenKind::Address | TokenKind::Prefix));
        if masked && self.next_is(0, &["/", "mask"]) {
            self.at += 1;
            if !self
                .peek(0)
                .is_some_and(|w| !matches!(w.kind, TokenKind::Keyword | TokenKind::Operator))
            {
                return Err(self
                    .error_here("a mask is missing; write a number of bits after /, an address after mask"));
            }
            self.at += 1;
        }
        let kind = TestKind::Value(qualifiers, self.since(start));
        Ok(Operand {
            node: Expression::Test(Test { position, kind }),
            qualifiers: Some(qualifiers),
            is_value: true,
        })
    }

    fn number(&mut self) -> Option<&'a str> {
        let number = self.peek(0).filter(|w| w.kind == TokenKind::Number)?;
        self.at += 1;
        Some(number.text)
    }

    fn test(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<TestKind<'a>, ParseError>,
    ) -> Result<Operand<'a>, ParseError> {
        let position = self.peek(0).map_or(1, |w| w.position);
        let kind = read(self)?;
        Ok(Operand {
            node: Expression::Test(Test { position, kind }),
            qualifiers: None,
            is_value: false,
        })
    }
}

/// Whether a keyword names a protocol.
fn is_protocol(token: &str) -> bool {
    PROTOCOLS.contains(&token)
}

#[cfg(test)]
mod tests;

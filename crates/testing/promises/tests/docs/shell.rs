//! Finds the simple commands in shell text, without running it.

use std::iter::Peekable;
use std::mem;
use std::str::Chars;

use anyhow::{Context, Result};

use crate::manual::{Example, INLINE};

/// A program without the words that start it, such as `sudo`, and then its arguments.
pub type Words = Vec<String>;

/// Words that the name of a program can follow.
const PREFIXES: [&str; 12] = [
    "!", "{", "do", "else", "env", "exec", "if", "sudo", "then", "until", "while", "xargs",
];

/// Runs `check` on each command of an example. It returns whether it knew the program, and those commands are counted.
pub fn check_commands(example: &Example, check: impl Fn(&[String]) -> Result<bool>) -> Result<usize> {
    let mut count = 0;
    for words in commands(example) {
        count += usize::from(check(&words).with_context(|| words.join(" "))?);
    }
    Ok(count)
}

/// The values of a flag, whether a space or `=` precedes them.
pub fn values<'a>(words: &'a [String], flag: &'a str) -> impl Iterator<Item = &'a str> {
    words
        .iter()
        .enumerate()
        .filter_map(move |(index, word)| match word.strip_prefix(flag)? {
            "" => words.get(index + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        })
}

/// Whether the reader or the shell replaces this word: `NAME`, `FILE...`, `[AREA]` or `$name`.
pub fn is_placeholder(word: &str) -> bool {
    word.starts_with(['$', '[']) || word.starts_with(char::is_uppercase) && !word.contains(char::is_lowercase)
}

/// The simple commands of an example.
pub fn commands(example: &Example) -> Vec<Words> {
    match &*example.language {
        "sh" | INLINE => parse(&example.text),
        "console" => {
            let text = example.text.replace("\\\n", "");
            let typed = text.lines().filter_map(|line| line.strip_prefix("$ "));
            typed.flat_map(parse).collect()
        }
        _ => vec![],
    }
}

fn parse(text: &str) -> Vec<Words> {
    let (mut chars, mut lines) = (text.chars().peekable(), vec![]);
    // A `)` without its `(`, as in `case`, ends one round.
    while chars.peek().is_some() {
        split(&mut chars, &mut lines);
    }
    let commands = lines.iter().filter_map(|line| shlex::split(line));
    commands.flat_map(unwrap).collect()
}

/// Cuts the text at operators and redirections, which `shlex` takes for words, up to a closing parenthesis.
fn split(chars: &mut Peekable<Chars>, lines: &mut Vec<String>) {
    let (mut line, mut quote) = (String::new(), None);
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if c == open => {
                quote = None;
                line.push(c);
            }
            (Some('\''), _) => line.push(c),
            (_, '\\') if chars.next_if_eq(&'\n').is_some() => {}
            (_, '\\') => line.extend([c].into_iter().chain(chars.next())),
            (_, '$') if chars.next_if_eq(&'(').is_some() => {
                split(chars, lines);
                line.push_str("$output");
            }
            (Some(_), _) => line.push(c),
            (None, '\'' | '"') => {
                quote = Some(c);
                line.push(c);
            }
            (None, '#') if line.is_empty() || line.ends_with(' ') => {
                while chars.next_if(|c| *c != '\n').is_some() {}
            }
            (None, '(') => split(chars, lines),
            (None, ')') => break,
            (None, '2') if line.ends_with(' ') && chars.peek() == Some(&'>') => {}
            // The operator stays, so that the name of a file is not taken for a program.
            (None, '<' | '>') => lines.push(mem::replace(&mut line, format!("{c} "))),
            (None, '|' | '&' | ';' | '\n') => lines.push(mem::take(&mut line)),
            (None, _) => line.push(c),
        }
    }
    lines.push(line);
}

/// The command itself, and the commands that it runs elsewhere.
fn unwrap(words: Words) -> Vec<Words> {
    let is_prefixed = words.first().is_some_and(|word| PREFIXES.contains(&&**word));
    let words: Words = words
        .into_iter()
        .skip_while(|word| {
            let is_option = word.starts_with('-');
            PREFIXES.contains(&&**word) || is_option && is_prefixed || !is_option && word.contains('=')
        })
        .collect();
    let after = |mark: fn(&str) -> bool| words.iter().skip_while(move |word| !mark(word)).skip(1).cloned();
    let inner = match words.first().map(String::as_str) {
        None => return vec![],
        Some("ssh") => parse(&Vec::from_iter(after(|word| word.contains('@'))).join(" ")),
        Some("kubectl") => unwrap(after(|word| word == "--").collect()),
        Some(_) => values(&words, "--token-exec").flat_map(parse).collect(),
    };
    [vec![words], inner].concat()
}

#[test]
fn finds_commands_behind_pipes_prefixes_and_substitutions() {
    let text = "X=1 sudo a 'b | c' \\\n  d 2>&1 | xargs -r e \"$(f g)\" # h's\nssh root@HOST 'i && j'; kubectl exec k -- l";
    let found = Vec::from_iter(parse(text).into_iter().map(|words| words.join(",")));
    let wanted = [
        "a,b | c,d",
        ">",
        "1",
        "f,g",
        "e,$output",
        "ssh,root@HOST,i && j",
        "i",
        "j",
        "kubectl,exec,k,--,l",
        "l",
    ];
    assert_eq!(found, wanted);
}

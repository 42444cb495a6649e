//! Reads a response of S3 into a tree. The server is not trusted: depth and number of elements are bounded.

use crate::listing::{self, Item};

/// Deepest nesting of elements. Responses have three or four levels.
const MAX_DEPTH: usize = 16;
/// Most elements. A page of 1000 objects has about 15,000.
const MAX_ELEMENTS: usize = 200_000;

/// An element with its text or its children.
#[derive(Debug, Default)]
pub(crate) struct Element {
    pub(crate) name: String,
    text: String,
    children: Vec<Self>,
}

impl Element {
    /// The root of a document. The error completes the sentence "the response ...".
    pub(crate) fn parse(body: &[u8]) -> Result<Self, &'static str> {
        let text = std::str::from_utf8(body).map_err(|_| "is not UTF-8")?;
        let (mut open, mut roots, mut count) = (Vec::<Self>::new(), vec![], 0);
        listing::read(text, |item| {
            match item {
                Item::Open(_) if open.len() == MAX_DEPTH => return Err("is nested too deeply"),
                Item::Open(_) if count == MAX_ELEMENTS => return Err("has too many elements"),
                Item::Open(name) => {
                    count += 1;
                    open.push(Self {
                        name: String::from_utf8_lossy(name).into(),
                        ..Self::default()
                    });
                }
                Item::Text(text) => {
                    if let Some(element) = open.last_mut() {
                        element.text.push_str(text);
                    }
                }
                Item::Close => {
                    let closed = open.pop().ok_or("is not well-formed XML")?;
                    let siblings = open.last_mut().map_or(&mut roots, |parent| &mut parent.children);
                    siblings.push(closed);
                }
            }
            Ok(())
        })?;
        match roots.pop() {
            _ if !open.is_empty() => Err("is cut off"),
            Some(root) if roots.is_empty() => Ok(root),
            _ => Err("is not an XML document"),
        }
    }

    pub(crate) fn children<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// The text of the first child with this name.
    pub(crate) fn value<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.children(name).next().map(|child| child.text.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_what_is_not_one_bounded_document() {
        let deep = "<a>".repeat(17) + &"</a>".repeat(17);
        let wide = format!("<a>{}</a>", "<b/>".repeat(MAX_ELEMENTS));
        for text in [
            "",
            "text",
            "<a>",
            "<a/><a/>",
            "</a>",
            "<!DOCTYPE a><a/>",
            &deep,
            &wide,
        ] {
            assert!(Element::parse(text.as_bytes()).is_err(), "{text:.40}");
        }
        let root = Element::parse(b"<a><b>1&amp;</b><b>2</b></a>").unwrap();
        assert_eq!((root.value("b"), root.children("b").count()), (Some("1&"), 2));
    }
}

//! Parses the responses to `ListObjectVersions` and `ListMultipartUploads`, and single values of other responses.
//!
//! The server is not trusted: text is bounded, document types and unknown entities are refused.

use quick_xml::Reader;
use quick_xml::events::{BytesRef, Event};

/// Longest value, in bytes. Keys and version identifiers have at most 1024.
const MAX_VALUE: usize = 4096;
/// Longest identifier of a version or an upload, in bytes.
const MAX_ID: usize = 1024;
/// Deepest nesting of elements. Responses have three or four levels.
const MAX_DEPTH: usize = 16;

/// A list that a bucket offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum List {
    /// Versions and delete markers.
    Versions,
    /// Unfinished multipart uploads.
    Uploads,
}

impl List {
    /// Its query parameter, which is also its name in messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Versions => "versions",
            Self::Uploads => "uploads",
        }
    }

    /// The query parameter for the start of the next page, beside the key.
    pub(crate) fn id_marker(self) -> &'static str {
        match self {
            Self::Versions => "version-id-marker",
            Self::Uploads => "upload-id-marker",
        }
    }

    /// The permission that it needs.
    pub(crate) fn permission(self) -> &'static str {
        match self {
            Self::Versions => "s3:ListBucketVersions",
            Self::Uploads => "s3:ListBucketMultipartUploads",
        }
    }

    fn root(self) -> &'static [u8] {
        match self {
            Self::Versions => b"ListVersionsResult",
            Self::Uploads => b"ListMultipartUploadsResult",
        }
    }
}

/// One version, delete marker or upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) id: String,
    pub(crate) is_marker: bool,
}

/// Start of the next page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Marker {
    pub(crate) key: String,
    pub(crate) id: String,
}

/// One page, newest version first within a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Page {
    pub(crate) entries: Vec<Entry>,
    pub(crate) next: Option<Marker>,
}

/// The entries of exactly `key`, or all entries. `None` when the server lists objects instead, because it does not support
/// this list.
pub(crate) fn parse(list: List, text: &str, key: Option<&str>) -> Result<Option<Page>, &'static str> {
    let mut parser = ListParser {
        list,
        path: vec![],
        root: None,
        value: String::new(),
        entry_key: None,
        entry_id: None,
        entries: 0,
        found: vec![],
        truncated: None,
        next_key: None,
        next_id: None,
    };
    read(text, |item| match item {
        Item::Open(name) => parser.open(name),
        Item::Close => parser.close(key),
        Item::Text(text) => parser.text(text),
    })?;
    parser.finish()
}

/// The text of the only element `name` directly below the element `root`, as an identifier.
pub(crate) fn value(text: &str, root: &str, name: &str) -> Result<String, &'static str> {
    let (mut depth, mut inside, mut found) = (0, false, vec![]);
    read(text, |item| {
        match item {
            Item::Open(opened) => {
                if depth == 0 && opened != root.as_bytes() {
                    return Err("is another response");
                }
                depth += 1;
                inside = depth == 2 && opened == name.as_bytes();
                if inside {
                    found.push(String::new());
                }
            }
            Item::Close => (depth, inside) = (depth - 1, false),
            Item::Text(text) => match found.last_mut().filter(|_| inside) {
                Some(value) if value.len() + text.len() > MAX_ID => {
                    return Err("has a value that is too long");
                }
                Some(value) => value.push_str(text),
                None => {}
            },
        }
        Ok(())
    })?;
    match (depth, found.pop(), found.pop()) {
        (0, Some(value), None) if is_id(&value) => Ok(value),
        _ => Err("lacks the expected value"),
    }
}

/// Whether the text can be an identifier in a request.
fn is_id(text: &str) -> bool {
    (1..=MAX_ID).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic())
}

pub(crate) enum Item<'a> {
    Open(&'a [u8]),
    Close,
    Text(&'a str),
}

pub(crate) fn read(
    text: &str,
    mut take: impl FnMut(Item<'_>) -> Result<(), &'static str>,
) -> Result<(), &'static str> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    loop {
        match reader.read_event().map_err(|_| "is not well-formed XML")? {
            Event::Start(start) => take(Item::Open(start.local_name().as_ref()))?,
            Event::End(_) => take(Item::Close)?,
            Event::Text(text) => take(Item::Text(&text.decode().map_err(|_| "is not UTF-8")?))?,
            Event::CData(text) => take(Item::Text(&text.decode().map_err(|_| "is not UTF-8")?))?,
            Event::GeneralRef(reference) => {
                take(Item::Text(resolve(&reference)?.encode_utf8(&mut [0; 4])))?;
            }
            Event::DocType(_) => return Err("has a document type"),
            Event::Eof => return Ok(()),
            _ => {}
        }
    }
}

fn resolve(reference: &BytesRef<'_>) -> Result<char, &'static str> {
    if reference.is_char_ref() {
        let char = reference
            .resolve_char_ref()
            .map_err(|_| "has a bad character reference")?;
        return char.ok_or("has a bad character reference");
    }
    match reference.as_ref() {
        b"lt" => Ok('<'),
        b"gt" => Ok('>'),
        b"amp" => Ok('&'),
        b"apos" => Ok('\''),
        b"quot" => Ok('"'),
        _ => Err("has an unknown entity"),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Element {
    Listed,
    Objects,
    Entry,
    DeleteMarker,
    Key,
    Id,
    IsTruncated,
    NextKeyMarker,
    NextIdMarker,
    Other,
}

struct ListParser {
    list: List,
    path: Vec<Element>,
    root: Option<Element>,
    value: String,
    entry_key: Option<String>,
    entry_id: Option<String>,
    entries: usize,
    found: Vec<Entry>,
    truncated: Option<String>,
    next_key: Option<String>,
    next_id: Option<String>,
}

impl ListParser {
    fn open(&mut self, name: &[u8]) -> Result<(), &'static str> {
        use Element as E;
        let element = match (self.path.as_slice(), name) {
            ([], _) if self.root.is_some() => return Err("has more than one root"),
            ([], name) if name == self.list.root() => E::Listed,
            ([], b"ListBucketResult") => E::Objects,
            ([], _) => return Err("is another response"),
            ([_], b"Version" | b"Upload") => E::Entry,
            ([_], b"DeleteMarker") => E::DeleteMarker,
            ([_], b"IsTruncated") => E::IsTruncated,
            ([_], b"NextKeyMarker") => E::NextKeyMarker,
            ([_], b"NextVersionIdMarker" | b"NextUploadIdMarker") => E::NextIdMarker,
            ([_, E::Entry | E::DeleteMarker], b"Key") => E::Key,
            ([_, E::Entry | E::DeleteMarker], b"VersionId" | b"UploadId") => E::Id,
            (path, _) if path.len() >= MAX_DEPTH => return Err("is nested too deeply"),
            _ => E::Other,
        };
        if self.path.is_empty() {
            self.root = Some(element);
        }
        self.path.push(element);
        self.value.clear();
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), &'static str> {
        use Element as E;
        match self.path.last() {
            Some(E::Key | E::Id | E::IsTruncated | E::NextKeyMarker | E::NextIdMarker) => {}
            _ => return Ok(()),
        }
        if self.value.len() + text.len() > MAX_VALUE {
            return Err("has a value that is too long");
        }
        self.value.push_str(text);
        Ok(())
    }

    fn close(&mut self, key: Option<&str>) -> Result<(), &'static str> {
        let element = self.path.pop().ok_or("is not well-formed XML")?;
        let slot = match element {
            Element::Key => &mut self.entry_key,
            Element::Id => &mut self.entry_id,
            Element::IsTruncated => &mut self.truncated,
            Element::NextKeyMarker => &mut self.next_key,
            Element::NextIdMarker => &mut self.next_id,
            Element::Entry | Element::DeleteMarker => return self.close_entry(element, key),
            _ => return Ok(()),
        };
        match slot.replace(std::mem::take(&mut self.value)) {
            None => Ok(()),
            Some(_) => Err("gives a value twice"),
        }
    }

    fn close_entry(&mut self, element: Element, key: Option<&str>) -> Result<(), &'static str> {
        self.entries += 1;
        let entry_key = self.entry_key.take().ok_or("has an entry without a key")?;
        let id = self.entry_id.take();
        if key.is_some_and(|key| entry_key != key) {
            return Ok(());
        }
        let mut id = id.ok_or("has an entry without an identifier")?;
        if id.is_empty() && self.list == List::Versions {
            // An object without versioning has the version "null", which some servers leave out.
            id.push_str("null");
        }
        if !is_id(&id) {
            return Err("has an invalid identifier");
        }
        self.found.push(Entry {
            key: entry_key,
            id,
            is_marker: element == Element::DeleteMarker,
        });
        Ok(())
    }

    fn finish(self) -> Result<Option<Page>, &'static str> {
        if !self.path.is_empty() {
            return Err("is cut off");
        }
        match self.root {
            None => return Err("is empty"),
            Some(Element::Objects) if self.entries == 0 => return Ok(None),
            _ => {}
        }
        let next = match self.truncated.as_deref().map(str::trim) {
            Some("true") => Some(Marker {
                key: self.next_key.ok_or("continues without a marker")?,
                id: self.next_id.unwrap_or_default(),
            }),
            _ => None,
        };
        Ok(Some(Page {
            entries: self.found,
            next,
        }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn list(inner: &str) -> String {
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<ListVersionsResult \
             xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">{inner}</ListVersionsResult>"
        )
    }

    fn version(name: &str, key: &str, id: &str) -> String {
        format!("<{name}><Key>{key}</Key><VersionId>{id}</VersionId><Owner><ID>1</ID></Owner></{name}>")
    }

    fn ids(text: &str, key: &str) -> Vec<(String, bool)> {
        let page = parse(List::Versions, text, Some(key)).unwrap().unwrap();
        page.entries.into_iter().map(|v| (v.id, v.is_marker)).collect()
    }

    #[test]
    fn reads_versions_and_delete_markers_of_exactly_the_key() {
        let text = list(
            &[
                version("DeleteMarker", "a/b", "m1"),
                version("Version", "a/b", "v2"),
                version("Version", "a/bc", "other"),
                version("Version", "a/b/c", "other"),
                version("Version", "a&#47;b", "v1"),
            ]
            .concat(),
        );
        let expected = [("m1", true), ("v2", false), ("v1", false)];
        assert_eq!(ids(&text, "a/b"), expected.map(|(id, m)| (id.to_owned(), m)));
        assert_eq!(
            parse(List::Versions, &text, Some("a/b")).unwrap().unwrap().next,
            None
        );
    }

    #[test]
    fn reads_the_next_marker_only_from_a_truncated_list() {
        let markers = "<NextKeyMarker>a&amp;b</NextKeyMarker><NextVersionIdMarker>v7</NextVersionIdMarker>";
        let next = |truncated: &str| {
            let text = list(&format!("<IsTruncated>{truncated}</IsTruncated>{markers}"));
            parse(List::Versions, &text, Some("a")).unwrap().unwrap().next
        };
        let marker = Marker {
            key: "a&b".into(),
            id: "v7".into(),
        };
        assert_eq!((next("true"), next("false")), (Some(marker), None));
        assert!(
            parse(
                List::Versions,
                &list("<IsTruncated>true</IsTruncated>"),
                Some("a")
            )
            .is_err()
        );
    }

    #[test]
    fn missing_version_id_is_the_null_version() {
        let text = list("<Version><Key>a</Key><VersionId/></Version>");
        assert_eq!(ids(&text, "a"), [("null".to_owned(), false)]);
        assert_eq!(ids(&list(&version("Version", "a", "null")), "a"), ids(&text, "a"));
    }

    #[test]
    fn list_of_objects_is_not_a_list_of_versions() {
        let objects = "<ListBucketResult><Contents><Key>a</Key></Contents></ListBucketResult>";
        assert_eq!(parse(List::Versions, objects, Some("a")), Ok(None));
        let generations = "<ListBucketResult><Version><Key>a</Key><Generation>1</Generation></Version>\
            </ListBucketResult>";
        assert!(parse(List::Versions, generations, Some("a")).is_err());
    }

    #[test]
    fn reads_unfinished_uploads_of_exactly_the_key() {
        let text = "<ListMultipartUploadsResult><IsTruncated>true</IsTruncated><NextKeyMarker>a</NextKeyMarker>\
            <NextUploadIdMarker>u1</NextUploadIdMarker><Upload><Key>a</Key><UploadId>u1</UploadId></Upload>\
            <Upload><Key>ab</Key><UploadId>u2</UploadId></Upload></ListMultipartUploadsResult>";
        let page = parse(List::Uploads, text, Some("a")).unwrap().unwrap();
        let (key, id) = ("a".to_owned(), "u1".to_owned());
        assert_eq!(page.entries.iter().map(|e| &e.id).collect::<Vec<_>>(), [&id]);
        assert_eq!(page.next, Some(Marker { key, id }));
        assert!(parse(List::Versions, text, Some("a")).is_err());
        assert!(parse(List::Uploads, &list(""), Some("a")).is_err());
        let nameless = text.replace("u1</UploadId>", "</UploadId>");
        assert!(parse(List::Uploads, &nameless, Some("a")).is_err());
    }

    #[test]
    fn reads_a_single_value_only_below_its_root() {
        let read = |text: &str| value(text, "R", "V");
        assert_eq!(read("<R><W>x</W><V>a&amp;b</V></R>").unwrap(), "a&b");
        for wrong in [
            "<R><W><V>a</V></W></R>",
            "<R><V>a</V><V>b</V></R>",
            "<E><V>a</V></E>",
            "<R><V>a</V>",
            "<R><V/></R>",
            "<R><V>a b</V></R>",
            "",
        ] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn refuses_hostile_responses() {
        let deep = list(&("<a>".repeat(64) + &"</a>".repeat(64)));
        let long = list(&version("Version", &"a".repeat(MAX_VALUE + 1), "v"));
        let bomb = "<!DOCTYPE x [<!ENTITY a \"aaaa\"><!ENTITY b \"&a;&a;\">]>".to_owned()
            + &list(&version("Version", "&b;", "v"));
        let cases = [
            String::new(),
            "no markup".into(),
            "<html></html>".into(),
            deep,
            long,
            bomb,
            list("<Version><Key>&b;</Key></Version>"),
            list("<Version><Key>&#0;</Key></Version>"),
            list("<Version><VersionId>v</VersionId></Version>"),
            list("<Version><Key>a</Key></Version>"),
            list("<Version><Key>a</Key><Key>a</Key><VersionId>v</VersionId></Version>"),
            list(&version("Version", "a", "v 1")),
            list(&version("Version", "a", "v&#10;")),
            list(&version("Version", "a", &"v".repeat(MAX_ID + 1))),
            list("").repeat(2),
            list("<Version>").replace("</ListVersionsResult>", ""),
            list("<Version></DeleteMarker>"),
        ];
        for text in cases {
            assert!(parse(List::Versions, &text, Some("a")).is_err(), "{text:.80}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_parsed_without_panic(text in "(<|>|/|&|;|#|\"|Version|Key|VersionId|ListVersionsResult|[ -~é\\n]){0,60}") {
            let _ = parse(List::Versions, &text, Some("a"));
            let _ = parse(List::Versions, &list(&text), Some("a"));
        }

        #[test]
        fn refuses_a_list_that_is_cut_anywhere(cut in 0usize..1000) {
            let text = list(&[version("Version", "a", "v1"), version("DeleteMarker", "a", "m1")].concat());
            let cut = cut % text.len();
            prop_assert!(parse(List::Versions, &text[..cut], Some("a")).is_err());
        }
    }
}

//! Which records `trawlctl audit list` prints.

use std::fmt;

use jiff::Timestamp;
use trawl_audit::{Action, Entry, Resource};
use trawl_text::{TypedTime, clean, split_list, unwrap_pasted};

use crate::Failure;

use super::args::FilterArgs;

/// The kind of the object in the record of a search.
const SEARCHED_KIND: &str = "Observation";
const HUNTED_KIND: &str = "Hunt";
const KINDS: [&str; 6] = [
    "CaptureJob",
    "CapturePolicy",
    "NetworkTap",
    "PortMirror",
    SEARCHED_KIND,
    HUNTED_KIND,
];
const SEARCH: &str = "search";
const HUNT: &str = "hunt";
const DOWNLOAD: &str = "download";
const MIN_PREFIX_DIGITS: usize = 4;
const MAX_NAME_BYTES: usize = 253;

/// A record must match one value of each list that is not empty.
#[derive(Debug)]
pub struct Filter {
    users: Vec<String>,
    objects: Vec<Object>,
    actions: Vec<&'static str>,
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
}

/// A name, a UID or the start of an ID, with or without its kind. An empty name stands for all objects of the kind.
#[derive(Debug)]
struct Object {
    kind: Option<&'static str>,
    name: String,
}

/// The action of a record for people. The ledger stores searches, hunts and downloads under one action, because earlier releases
/// cannot open a ledger with an action that they do not know.
pub fn shown_action(entry: &Entry) -> &'static str {
    match entry.action {
        Action::ArtifactDownload if entry.resource.kind == SEARCHED_KIND => SEARCH,
        Action::ArtifactDownload if entry.resource.kind == HUNTED_KIND => HUNT,
        Action::ArtifactDownload => DOWNLOAD,
        other => other.as_str(),
    }
}

impl Filter {
    pub fn new(args: &FilterArgs, now: Timestamp) -> Result<Self, Failure> {
        let (since, until) = TypedTime::period(args.since, args.until, now, now);
        match (since, until) {
            (Some(since), _) if since > now => Err(Failure::usage(format!(
                "--since: {since:.0} is in the future; times without a zone are in UTC"
            ))),
            (Some(since), Some(until)) if since > until => Err(Failure::usage(format!(
                "--since {since:.0} is after --until {until:.0}"
            ))),
            _ => Ok(Self {
                users: values("--user", &args.user, split_users, Ok)?,
                objects: values("--name", &args.name, split_list, |text| Object::parse(&text))?,
                actions: values("--action", &args.action, split_list, |text| action(&text))?,
                since,
                until,
            }),
        }
    }

    pub fn matches(&self, entry: &Entry) -> bool {
        let actions = [shown_action(entry), entry.action.as_str()];
        self.has_time(entry.recorded_at)
            && self.has_user(&entry.actor.username)
            && (self.objects.is_empty() || self.objects.iter().any(|object| object.matches(&entry.resource)))
            && (self.actions.is_empty() || self.actions.iter().any(|action| actions.contains(action)))
    }

    pub fn has_time(&self, time: Timestamp) -> bool {
        self.since.is_none_or(|since| time >= since) && self.until.is_none_or(|until| time <= until)
    }

    /// A user also matches without the prefix of a service account or an identity provider, and without a mail domain.
    pub fn has_user(&self, username: &str) -> bool {
        let whole = username.to_lowercase();
        let short = whole.rsplit([':', '#']).next().unwrap_or_default();
        let names = [&whole, short, short.split('@').next().unwrap_or_default()];
        self.users.is_empty() || self.users.iter().any(|user| names.contains(&user.as_str()))
    }

    /// Whether a name could be the ID of a record, under which the ledger files no download.
    pub fn names_an_id(&self) -> bool {
        self.objects.iter().any(|object| is_id_prefix(&object.name))
    }
}

fn values<T>(
    flag: &str,
    texts: &[String],
    split: fn(&str) -> Vec<String>,
    parse: impl Fn(String) -> Result<T, String>,
) -> Result<Vec<T>, Failure> {
    let lists = Vec::from_iter(texts.iter().map(|text| split(&text.to_lowercase())));
    // An unset variable of a shell must not select every record.
    if lists.iter().any(Vec::is_empty) {
        return Err(Failure::usage(format!("{flag}: the value is empty")));
    }
    let parsed: Result<_, _> = lists.into_iter().flatten().map(parse).collect();
    parsed.map_err(|problem| Failure::usage(format!("{flag}: {problem}")))
}

/// A user name may have spaces.
fn split_users(text: &str) -> Vec<String> {
    let text = unwrap_pasted(text);
    let users = text.split(',').map(unwrap_pasted);
    users.filter(|user| !user.is_empty()).collect()
}

fn action(text: &str) -> Result<&'static str, String> {
    let stored = Action::ALL.iter().map(|action| action.as_str());
    let known = Vec::from_iter([DOWNLOAD, SEARCH, HUNT].into_iter().chain(stored));
    let found = known.iter().copied().find(|name| *name == text);
    found.ok_or_else(|| format!("\"{}\" is not one of {}", clean(text, 64), known.join(", ")))
}

fn is_id_prefix(text: &str) -> bool {
    text.len() >= MIN_PREFIX_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

impl Object {
    /// Takes lower case.
    fn parse(text: &str) -> Result<Self, String> {
        let invalid = |what: &str| format!("\"{}\" {what}", clean(text, 64));
        let (kind, name) = match text.split_once('/') {
            Some((kind, name)) => {
                let known = KINDS.into_iter().find(|known| known.eq_ignore_ascii_case(kind));
                let unknown = || invalid(&format!("does not begin with one of {}", KINDS.join(", ")));
                (
                    Some(known.ok_or_else(unknown)?),
                    if name == "-" { "" } else { name },
                )
            }
            None => (None, text),
        };
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.');
        if name.len() > MAX_NAME_BYTES || !name.bytes().all(is_allowed) {
            return Err(invalid("is neither the name of an object nor an ID"));
        }
        if name.parse::<std::net::IpAddr>().is_ok() {
            return Err(invalid("is an address, and the ledger has no addresses"));
        }
        Ok(Self {
            kind,
            name: name.into(),
        })
    }

    fn matches(&self, resource: &Resource) -> bool {
        let name = self.name.as_str();
        let id = match resource.kind.as_str() {
            SEARCHED_KIND => &resource.name,
            _ => &resource.uid,
        };
        let is_named = name.is_empty()
            || name == resource.name
            || name.strip_suffix(".pcapng") == Some(&resource.name)
            || is_id_prefix(name) && id.starts_with(name);
        is_named && self.kind.is_none_or(|kind| kind == resource.kind)
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Some(kind) => write!(f, "{kind}/{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// Such as `user alice, action search`. Empty if every record matches.
impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn part<T: fmt::Display>(label: &str, values: &[T]) -> Option<String> {
            let values = Vec::from_iter(values.iter().map(|value| clean(&value.to_string(), 256)));
            (!values.is_empty()).then(|| format!("{label} {}", values.join(" or ")))
        }
        let parts = [
            part("user", &self.users),
            part("name", &self.objects),
            part("action", &self.actions),
            self.since.map(|time| format!("since {time:.0}")),
            self.until.map(|time| format!("until {time:.0}")),
        ];
        f.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(", "))
    }
}

//! Reads the columns of indicators of a table, so that its links to sources and its comments are not hunted for.

use std::io::{Cursor, SeekFrom};

use super::List;
use super::words::{NO_INDICATOR, is_indicator, read_line, read_text, read_typed};

/// The header is among the first lines, and may be a comment.
const MAX_HEADER_LINE: usize = 30;
/// A column of indicators has one of these words in its name, and none of the next.
const INDICATOR_WORDS: &str = "indicator indicators ioc iocs value observable ip ips ipv4 ipv6 address cidr network domain domains \
    host hostname fqdn url urls uri hash hashes md5 sha1 sha256 sha ja4 c2";
const OTHER_WORDS: &str =
    "type id status link reference source reporter count date time name port uuid meta email";
const OTHER_COLUMN: &str = "an indicator in a column that is not searched; name that column \"indicator\"";
const TYPE_COLUMNS: [&str; 4] = ["type", "indicator type", "ioc type", "observable type"];

/// Parses lines of CSV, each as a file of its own. Making a reader takes as long as parsing a hundred lines.
struct LineParser {
    reader: csv::Reader<Cursor<String>>,
    delimiter: char,
}

impl LineParser {
    fn new(delimiter: u8) -> Self {
        let mut builder = csv::ReaderBuilder::new();
        builder.delimiter(delimiter).has_headers(false).flexible(true);
        Self {
            reader: builder.from_reader(Cursor::default()),
            delimiter: delimiter.into(),
        }
    }

    fn parse(&mut self, line: &str) -> Option<Vec<String>> {
        line.clone_into(self.reader.get_mut().get_mut());
        self.reader
            .seek_raw(SeekFrom::Start(0), csv::Position::new())
            .ok()?;
        let row = self.reader.records().next()?.ok()?;
        Some(row.iter().map(String::from).collect())
    }

    /// Takes quotes for text if one is stray, or if none encloses a delimiter.
    fn split(&mut self, line: &str) -> Vec<String> {
        let (delimiter, is_paired) = (self.delimiter, |text: &str| {
            text.matches('"').count().is_multiple_of(2)
        });
        let quoted = (is_paired(line) && !line.split(delimiter).all(is_paired))
            .then(|| self.parse(&line.replace(&format!("{delimiter} \""), &format!("{delimiter}\""))));
        quoted
            .flatten()
            .unwrap_or_else(|| line.split(delimiter).map(String::from).collect())
    }
}

/// In lower case, with single spaces between its words.
fn column_name(cell: &str) -> String {
    let words = cell
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    Vec::from_iter(words).join(" ").to_lowercase()
}

fn has_indicators(name: &str) -> bool {
    let name = name
        .replace("domain name", "domain")
        .replace("host name", "host")
        .replace("source ip", "ip");
    name.split(' ').count() <= 3 && has_word(&name, INDICATOR_WORDS) && !has_word(&name, OTHER_WORDS)
}

fn has_word(name: &str, list: &str) -> bool {
    name.split(' ')
        .any(|word| list.split_whitespace().any(|known| known == word))
}

/// A spreadsheet's row with only its first cell.
fn is_title(line: &str) -> bool {
    let first = line.trim_end_matches([';', ',', '\t']);
    first.len() < line.len() && !first.contains([';', ',', '\t'])
}

/// The delimiter and the names of the columns, if the line is a header.
fn header(line: &str) -> Option<(u8, Vec<String>)> {
    let line = line
        .strip_prefix("#fields\t")
        .unwrap_or(line)
        .trim_start_matches(['#', ' ']);
    let delimiter = [b';', b',', b'\t']
        .into_iter()
        .max_by_key(|own| line.bytes().filter(|byte| byte == own).count())?;
    let cells = LineParser::new(delimiter).parse(line)?;
    let names = Vec::from_iter(cells.iter().map(|cell| column_name(cell)));
    let is_name = |cell: &String| cell.len() <= 31 && !cell.replace("meta.", "").contains(['.', ':']);
    (names.len() > 1 && cells.iter().all(is_name) && names.iter().any(|name| has_indicators(name)))
        .then_some((delimiter, names))
}

/// Returns `false` if the text is no table with a header.
pub fn read(text: &str, list: &mut List) -> bool {
    let is_preamble =
        |line: &&str| line.starts_with('#') || line.trim().is_empty() || line.starts_with("sep=");
    let preamble = text
        .lines()
        .take(MAX_HEADER_LINE)
        .take_while(|line| is_preamble(line) || is_title(line))
        .count();
    let lines = Vec::from_iter(text.lines().take(preamble + 2));
    // A comment with commas is no header unless the rows have as many columns.
    let found = (0..lines.len().min(preamble + 1)).rev().find_map(|place| {
        let (delimiter, names) = header(lines[place])?;
        let row = lines.get(preamble.max(place + 1))?;
        let cells = LineParser::new(delimiter).parse(row)?.len();
        (cells >= names.len() || (place == preamble && cells > 1)).then_some((place, delimiter, names))
    });
    let Some((place, delimiter, names)) = found else {
        return false;
    };
    let columns = Vec::from_iter((0..names.len()).filter(|column| has_indicators(&names[*column])));
    let type_column = names
        .iter()
        .position(|name| TYPE_COLUMNS.contains(&name.as_str()));
    let used = Vec::from_iter(columns.iter().map(|column| names[*column].as_str()));
    list.format = format!("a table with indicators under \"{}\"", used.join("\", \""));
    let is_unknown = |column: &usize| !columns.contains(column) && !has_word(&names[*column], OTHER_WORDS);
    let unknown = Vec::from_iter((0..names.len()).filter(is_unknown));
    for (title, number) in lines[..place]
        .iter()
        .zip(1..)
        .filter(|(line, _)| !is_preamble(line))
    {
        read_text(title, number, list);
    }
    let mut parser = LineParser::new(delimiter);
    // Each line is a row of its own, so that a stray quote cannot swallow the later ones.
    for (line, number) in text
        .lines()
        .zip(1..)
        .skip(place + 1)
        .filter(|(line, _)| !is_preamble(line))
    {
        let row = parser.split(line);
        if row.len() == 1 {
            read_line(line, number, list);
            continue;
        }
        let cell = |column: usize| row.get(column).map_or("", |cell| cell.trim_matches([' ', '"']));
        let values = Vec::from_iter(
            columns
                .iter()
                .map(|column| cell(*column))
                .filter(|value| !["", "-"].contains(value)),
        );
        if values.is_empty() && row.iter().any(|cell| !cell.trim().is_empty()) {
            list.add(number, Err(NO_INDICATOR));
        }
        if unknown
            .iter()
            .map(|column| cell(*column))
            .any(|text| !text.contains(' ') && is_indicator(text))
        {
            list.add(number, Err(OTHER_COLUMN));
        }
        for value in values {
            read_typed(type_column.map_or("", cell), value, number, list);
        }
    }
    true
}

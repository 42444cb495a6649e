//! Tables of records. A pipe gets one whole line for each row. A terminal gets rows that fit its width, and lose nothing
//! but the ends of their IDs.

use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};
use trawl_view::table::{padded, widen};

/// Enough to be unique among billions of records, but for one in 100,000.
const ID_DIGITS: usize = 12;
/// The columns that move to a line of their own in a narrow terminal.
const SECOND_LINE: [&str; 2] = ["FLOW", "SENSOR"];
/// With less room for the last column, a terminal is narrow.
const MIN_TEXT: usize = 50;
/// With less room than this, the last column begins on the next line.
const MIN_WRAPPED_TEXT: usize = 24;
/// For a terminal that states no width, such as a serial console.
const UNKNOWN_WIDTH: usize = 120;
const INDENT: &str = "    ";

/// The width of standard output, if that is a terminal.
pub fn terminal_width() -> Option<usize> {
    let columns = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?.ws_col;
    Some(if columns == 0 {
        UNKNOWN_WIDTH
    } else {
        columns.into()
    })
}

pub struct Table {
    columns: &'static [&'static str],
    terminal: Option<usize>,
    /// The widest cell of each column so far. Empty before the first row.
    widths: Vec<usize>,
    is_narrow: bool,
}

impl Table {
    pub fn new(columns: &'static [&'static str], terminal: Option<usize>) -> Self {
        Self {
            columns,
            terminal,
            widths: Vec::new(),
            is_narrow: false,
        }
    }

    /// The head comes with the first rows, and later rows keep to their columns.
    pub fn lines(&mut self, mut rows: Vec<Vec<String>>) -> Vec<String> {
        if let Some(id) = self.index("ID").filter(|_| self.terminal.is_some()) {
            rows.iter_mut()
                .for_each(|row| row[id] = row[id].chars().take(ID_DIGITS).collect());
        }
        let has_head = self.widths.is_empty() && !rows.is_empty();
        if has_head {
            rows.insert(0, self.columns.iter().map(ToString::to_string).collect());
            self.widths = vec![0; self.columns.len()];
        }
        rows.iter().for_each(|row| widen(&mut self.widths, row));
        if let (Some(terminal), Some(head)) = (self.terminal, rows.first()) {
            let text = self.widths[self.columns.len() - 1].min(MIN_TEXT);
            self.is_narrow |= display_width(&self.start(head)) + text > terminal;
        }
        let lines = rows
            .iter()
            .enumerate()
            .map(|(number, row)| self.row(row, has_head && number == 0));
        lines.flatten().map(|line| line.trim_end().into()).collect()
    }

    fn index(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|own| *own == name)
    }

    /// The padded cells before the last one.
    fn start(&self, row: &[String]) -> String {
        let gap = if self.terminal.is_some() { 2 } else { 3 };
        let cells = (0..row.len() - 1)
            .filter(|column| !(self.is_narrow && SECOND_LINE.contains(&self.columns[*column])));
        cells
            .map(|column| padded(&row[column], self.widths[column] + gap))
            .collect()
    }

    fn row(&self, row: &[String], is_head: bool) -> Vec<String> {
        let (start, text) = (self.start(row), &row[row.len() - 1]);
        let Some(terminal) = self.terminal else {
            return vec![start + text];
        };
        let wrap = |text: &str, first: &str, later: &str| {
            let options = Options::new(terminal)
                .initial_indent(first)
                .subsequent_indent(later);
            Vec::from_iter(
                textwrap::wrap(text, options.word_splitter(WordSplitter::NoHyphenation))
                    .into_iter()
                    .map(String::from),
            )
        };
        // A hash or a URL stays in one piece if a line has room for it, so that it can be copied.
        let needed = text
            .split(' ')
            .map(display_width)
            .fold(MIN_WRAPPED_TEXT, usize::max);
        let mut lines = match display_width(&start) + needed <= terminal || is_head {
            true => wrap(text, &start, &" ".repeat(display_width(&start))),
            false => [vec![start], wrap(text, INDENT, INDENT)].concat(),
        };
        let moved = SECOND_LINE
            .iter()
            .filter_map(|name| Some(row[self.index(name)?].as_str()));
        let moved = Vec::from_iter(moved.filter(|cell| self.is_narrow && !is_head && *cell != "-"));
        if !moved.is_empty() {
            lines.extend(wrap(&moved.join(" on "), INDENT, INDENT));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: &[&str] = &["TIME", "ID", "SENSOR", "TYPE", "FLOW", "PACKETS", "SUMMARY"];
    const ID: &str = "5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b";

    #[test]
    fn rows_fit_a_terminal_and_keep_every_word() {
        let end = "[2001:db8:1111:2222:3333:4444:5555:6666]:54321";
        let (flow, summary) = (
            format!("tcp {end} -> {end}"),
            "rule 1, severity 1: ET 恶意软件 check-in ".repeat(8) + &ID.repeat(2),
        );
        let row = [
            "2026-03-01T12:00:05Z",
            ID,
            "office-mirror/sensor-1",
            "alert",
            &flow,
            "maybe-gone",
            &summary,
        ];
        let lines = |width| Table::new(COLUMNS, width).lines(vec![row.map(String::from).into(); 2]);
        for width in [80, 120, 200, 600] {
            let lines = lines(Some(width));
            assert!(
                lines.iter().all(|line| display_width(line) <= width),
                "{lines:#?}"
            );
            let text = lines.join(" ");
            for (word, count) in [
                ("check-in", 16),
                (end, 4),
                (row[2], 2),
                ("5f0c9a7e1b2d ", 2),
                (&ID.repeat(2), 2),
            ] {
                assert_eq!(text.matches(word).count(), count, "{word}: {lines:#?}");
            }
        }
        assert_eq!((lines(Some(600)).len(), lines(None).len()), (3, 3));
        assert!(lines(None)[1].contains(ID));
    }
}

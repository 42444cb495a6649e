//! Cuts the rows of a transcript into pages. Only one page is in memory.

use std::ops::ControlFlow;

use crate::{Capture, Error, Format, Row, Transcript};

const PAGE_ROWS: usize = 1000;
const PAGE_BYTES: usize = 128 << 10;

#[derive(Debug)]
pub struct Page {
    /// From 1.
    pub number: u64,
    /// The first is a [`Row::Turn`].
    pub rows: Vec<Row>,
    pub has_more: bool,
    /// Notes of gaps, conflicts and other problems on the pages before it.
    pub earlier_problems: usize,
}

impl Page {
    /// The first row that begins in this packet or a later one.
    pub fn row_at(&self, packet: u64) -> Option<&Row> {
        self.rows.iter().find(|row| row.packet() >= Some(packet))
    }
}

impl Transcript {
    /// The page with this number, or the last one. Without a number, the page of the highlight, or else the first.
    pub fn page(&self, capture: &dyn Capture, format: Format, number: Option<u64>) -> Result<Page, Error> {
        let wanted = number.or(self.highlight.is_none().then_some(1));
        self.first_page(capture, format, |page| match wanted {
            Some(wanted) => page.number >= wanted,
            None => page.rows.iter().any(Row::is_match),
        })
    }

    /// The page on which this packet begins, or the last one. Every format has other pages, but the same packets.
    pub fn page_at(&self, capture: &dyn Capture, format: Format, packet: u64) -> Result<Page, Error> {
        self.first_page(capture, format, |page| page.row_at(packet).is_some())
    }

    fn first_page(
        &self,
        capture: &dyn Capture,
        format: Format,
        is_wanted: impl Fn(&Page) -> bool,
    ) -> Result<Page, Error> {
        let mut page = Page {
            number: 1,
            rows: Vec::new(),
            has_more: false,
            earlier_problems: 0,
        };
        let mut bytes = 0;
        self.rows(capture, format, &mut |row| {
            if page.rows.len() >= PAGE_ROWS || bytes >= PAGE_BYTES {
                page.has_more = is_wanted(&page);
                if page.has_more {
                    return ControlFlow::Break(());
                }
                page.earlier_problems += page
                    .rows
                    .iter()
                    .filter(|row| matches!(row, Row::Note(_, note) if note.is_problem()))
                    .count();
                let turn = page.rows.drain(..).rfind(|row| matches!(row, Row::Turn(_)));
                page.rows.extend(turn.filter(|_| !matches!(row, Row::Turn(_))));
                (page.number, bytes) = (page.number + 1, 0);
            }
            if let Row::Line(line) = &row {
                bytes += line.text.len();
            }
            page.rows.push(row);
            ControlFlow::Continue(())
        })?;
        Ok(page)
    }
}

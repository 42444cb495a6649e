//! Reads rendered pages in tests.

fn unescape(text: &str) -> String {
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&amp;", "&")];
    entities.iter().fold(text.into(), |text, (entity, meaning)| {
        text.replace(entity, meaning)
    })
}

/// The texts in each row of the first table.
pub fn rows(page: &str) -> Vec<Vec<String>> {
    let body = page
        .split_once("<tbody>")
        .and_then(|(_, rest)| rest.split_once("</tbody>"));
    let rows = body.unwrap_or_default().0.split_terminator("</tr>");
    let texts = |row: &str| {
        let texts = row.split('<').filter_map(|part| Some(part.split_once('>')?.1));
        texts
            .filter(|text| !text.trim().is_empty())
            .map(unescape)
            .collect()
    };
    rows.map(texts).collect()
}

/// The address of the first link with this text.
pub fn link(page: &str, text: &str) -> Option<String> {
    let (before, _) = page.split_once(&format!(">{text}</a>"))?;
    Some(unescape(before.rsplit_once("href=\"")?.1.split('"').next()?))
}

//! Prints warnings of the API server (header `Warning` with code 299, RFC 7234) on standard error, as kubectl does.

use http::Response;
use tower::util::MapResponseLayer;

/// Most warnings that are printed of one response.
const MOST: usize = 32;

/// A layer that prints the warnings of every response.
pub fn print_layer<B>() -> MapResponseLayer<fn(Response<B>) -> Response<B>> {
    MapResponseLayer::new(show)
}

tokio::task_local! {
    /// How the warnings begin that are not printed.
    static SILENCED: &'static str;
}

/// Runs requests whose warnings are not printed.
pub async fn silenced<T>(requests: impl Future<Output = T>) -> T {
    without("", requests).await
}

/// Runs requests, and prints none of their warnings about `field`, with whose path a warning begins.
pub async fn without<T>(field: &'static str, requests: impl Future<Output = T>) -> T {
    SILENCED.scope(field, requests).await
}

fn is_shown(text: &str) -> bool {
    !SILENCED
        .try_with(|prefix| text.starts_with(prefix))
        .unwrap_or(false)
}

fn show<B>(response: Response<B>) -> Response<B> {
    for value in response
        .headers()
        .get_all(http::header::WARNING)
        .iter()
        .take(MOST)
    {
        if let Some(text) = value.to_str().ok().and_then(text).filter(|text| is_shown(text)) {
            eprintln!("warning: {text}");
        }
    }
    response
}

/// The text of `299 AGENT "TEXT"`, without control characters.
fn text(value: &str) -> Option<String> {
    let mut parts = value.splitn(3, ' ');
    let (code, _agent, quoted) = (parts.next()?, parts.next()?, parts.next()?);
    let inner = quoted.strip_prefix('"')?;
    let mut text = String::new();
    let mut letters = inner.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '"' => return (code == "299" && !text.is_empty()).then_some(text),
            '\\' => text.extend(letters.next()),
            control if control.is_control() => {}
            letter => text.push(letter),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn silences_all_warnings_or_those_of_one_field() {
        let shown = async || ["spec.a: x", "spec.b: x"].map(is_shown);
        assert_eq!(shown().await, [true, true]);
        assert_eq!(without("spec.a:", shown()).await, [false, true]);
        assert_eq!(silenced(shown()).await, [false, false]);
    }

    #[test]
    fn the_text_between_the_quotes_is_what_counts() {
        for (value, expected) in [
            (r#"299 - "spec.filter: is empty""#, Some("spec.filter: is empty")),
            (
                r#"299 agent "a \"quoted\" \\ word" "Mon, 01 Jan 2026 00:00:00 GMT""#,
                Some(r#"a "quoted" \ word"#),
            ),
            ("299 - \"a\tb\"", Some("ab")),
            (r#"199 - "other""#, None),
            (r#"299 - """#, None),
            (r#"299 - "never closed"#, None),
            (r#"299 - "closed by nothing\"#, None),
            ("299 -", None),
            ("", None),
        ] {
            assert_eq!(text(value).as_deref(), expected, "{value}");
        }
    }
}

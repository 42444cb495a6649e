//! The `Range` and `If-Range` headers of a request, with which clients resume a download.

use http::{HeaderMap, header};
use trawl_artifact::range::{Selection, select};

/// The bytes to send of an object of `size` bytes with the strong validator `etag`.
pub fn requested(headers: &HeaderMap, size: u64, etag: Option<&str>) -> Selection {
    let Some(range) = headers.get(header::RANGE).and_then(|v| v.to_str().ok()) else {
        return Selection::Whole;
    };
    if let Some(condition) = headers.get(header::IF_RANGE)
        && etag.is_none_or(|etag| condition.as_bytes() != etag.as_bytes())
    {
        return Selection::Whole;
    }
    select(range, size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_without_a_range_gets_the_whole_object() {
        assert_eq!(requested(&HeaderMap::new(), 100, None), Selection::Whole);
    }

    #[test]
    fn changed_object_is_sent_whole_instead_of_resumed() {
        let mut headers = HeaderMap::new();
        headers.insert(header::RANGE, "bytes=40-".parse().expect("header"));
        headers.insert(header::IF_RANGE, "\"old\"".parse().expect("header"));
        assert_eq!(requested(&headers, 100, Some("\"new\"")), Selection::Whole);
        assert_eq!(requested(&headers, 100, None), Selection::Whole);
        assert_eq!(
            requested(&headers, 100, Some("\"old\"")),
            Selection::Part(40..100)
        );
    }
}

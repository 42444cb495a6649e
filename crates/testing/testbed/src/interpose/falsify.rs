//! Falsified responses.

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http::{HeaderValue, Response, header};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;

use super::rule::Action;

pub(super) type Body = BoxBody<Bytes, std::io::Error>;

pub(super) fn whole(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into()).map_err(|e| match e {}).boxed()
}

/// An answer of our own.
pub(super) fn answer(status: u16, kind: &'static str, body: String) -> Response<Body> {
    let mut response = Response::new(whole(body));
    *response.status_mut() = http::StatusCode::from_u16(status).unwrap_or_default();
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

/// The words in which a peer of this kind refuses.
pub(super) fn refusal(status: u16, s3: bool) -> Response<Body> {
    if s3 {
        let code = if status == 403 { "AccessDenied" } else { "SlowDown" };
        let body = format!("<?xml version=\"1.0\"?><Error><Code>{code}</Code><Message>no</Message></Error>");
        return answer(status, "application/xml", body);
    }
    let body = serde_json::json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": status,
        "reason": if status == 403 { "Forbidden" } else { "ServiceUnavailable" }, "message": "no",
    });
    answer(status, "application/json", body.to_string())
}

/// "There is nothing", to whatever was asked.
pub(super) fn nothing(path: &str, bucket: &str) -> Response<Body> {
    if path.contains("list-type=") || path.contains("versions") {
        let kind = if path.contains("versions") {
            "ListVersionsResult"
        } else {
            "ListBucketResult"
        };
        return answer(
            200,
            "application/xml",
            format!(
                "<?xml version=\"1.0\"?><{kind}><Name>{bucket}</Name><KeyCount>0</KeyCount><MaxKeys>1000</MaxKeys><IsTruncated>false</IsTruncated></{kind}>"
            ),
        );
    }
    let body = "<?xml version=\"1.0\"?><Error><Code>NoSuchKey</Code><Message>none</Message></Error>";
    answer(404, "application/xml", body.into())
}

/// The answer with its body damaged as `act` says.
pub(super) fn damage<B>(response: Response<B>, action: Action) -> Response<Body>
where
    B: hyper::body::Body<Data = Bytes> + Send + Sync + 'static,
    B::Error: std::error::Error + Send + Sync + 'static,
{
    let (mut head, body) = response.into_parts();
    let length: u64 = head
        .headers
        .get(header::CONTENT_LENGTH)
        .and_then(|v| v.to_str().ok()?.parse().ok())
        .unwrap_or(0);
    let half = length / 2;
    if action == Action::Short {
        head.headers.insert(header::CONTENT_LENGTH, half.into());
    }
    let mut at = 0u64;
    let frames = http_body_util::BodyStream::new(body).filter_map(move |frame| {
        let out = match frame {
            Err(e) => Some(Err(std::io::Error::other(e))),
            Ok(frame) => match frame.into_data() {
                Ok(data) => piece(data, &mut at, half, action),
                Err(frame) => Some(Ok(frame.map_data(|d| d))),
            },
        };
        futures::future::ready(out)
    });
    Response::from_parts(head, BodyExt::boxed(StreamBody::new(frames)))
}

/// A piece that begins at `at` of a body whose middle is `half`.
fn piece(
    data: Bytes,
    at: &mut u64,
    half: u64,
    action: Action,
) -> Option<Result<Frame<Bytes>, std::io::Error>> {
    let (begin, end) = (*at, *at + data.len() as u64);
    *at = end;
    match action {
        Action::WrongBytes if begin <= half && half < end => {
            let mut wrong = BytesMut::from(&data[..]);
            wrong[(half - begin) as usize] ^= 0x20;
            Some(Ok(Frame::data(wrong.freeze())))
        }
        Action::Cut if end > half => Some(Err(std::io::Error::other("cut"))),
        Action::Short if begin >= half => None,
        Action::Short if end > half => Some(Ok(Frame::data(data.slice(..(half - begin) as usize)))),
        _ => Some(Ok(Frame::data(data))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn damaged(action: Action) -> Result<(Vec<u8>, u64), String> {
        let body = (0..100u8).collect::<Vec<_>>();
        let response = Response::builder()
            .header("content-length", 100)
            .body(Full::new(Bytes::from(body)))
            .unwrap();
        let damaged = damage(response, action);
        let length = damaged.headers()["content-length"]
            .to_str()
            .unwrap()
            .parse()
            .unwrap();
        let body = damaged.into_body().collect().await.map_err(|e| e.to_string())?;
        Ok((body.to_bytes().to_vec(), length))
    }

    #[tokio::test]
    async fn one_byte_in_the_middle_is_another() {
        let (body, length) = damaged(Action::WrongBytes).await.unwrap();
        assert_eq!(length, 100);
        let wrong: Vec<_> = (0..100u8).filter(|n| body[*n as usize] != *n).collect();
        assert_eq!(wrong, [50]);
    }

    #[tokio::test]
    async fn short_body_has_its_length_and_cut_body_fails() {
        let (body, length) = damaged(Action::Short).await.unwrap();
        assert_eq!((body.len(), length), (50, 50));
        assert!(damaged(Action::Cut).await.is_err());
    }
}

//! AWS Signature Version 4, for services other than S3.

use std::fmt::Write as _;

use aws_lc_rs::{digest, hmac};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderName, HeaderValue, Method};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::{ExposeSecret, SecretString};

use crate::token::sensitive;

/// AWS keys, and what they sign for.
#[derive(Debug, Clone)]
pub struct AwsKeys {
    /// The id.
    pub access_key_id: String,
    /// The secret.
    pub secret_access_key: SecretString,
    /// Temporary keys have one.
    pub session_token: Option<SecretString>,
    pub(crate) region: String,
    pub(crate) service: &'static str,
}

/// A request as it is sent, without authentication. It has no query.
#[derive(Debug)]
pub struct Unsigned<'a> {
    /// The method.
    pub method: &'a Method,
    /// The `Host` header.
    pub host: &'a str,
    /// Percent-encoded, as it is sent.
    pub path: &'a str,
    /// The other headers.
    pub headers: &'a [(HeaderName, HeaderValue)],
    /// The body, in segments. They are hashed in place.
    pub body: &'a [Bytes],
}

/// The headers to add. Only `host`, `content-type` and `x-amz-*` are signed, because proxies change others.
pub(crate) fn sign(keys: &AwsKeys, request: &Unsigned<'_>, now: u64) -> Option<Vec<(HeaderName, HeaderValue)>> {
    let time = chrono::DateTime::from_timestamp(now.try_into().ok()?, 0)?.format("%Y%m%dT%H%M%SZ").to_string();
    let mut added = vec![(HeaderName::from_static("x-amz-date"), HeaderValue::try_from(&time).ok()?)];
    if let Some(token) = &keys.session_token {
        added.push((HeaderName::from_static("x-amz-security-token"), sensitive(token.expose_secret().to_owned())?));
    }
    let mut signed = vec![("host", request.host)];
    for (name, value) in
        request.headers.iter().chain(&added).filter(|(name, _)| name == CONTENT_TYPE || name.as_str().starts_with("x-amz-"))
    {
        signed.push((name.as_str(), value.to_str().ok()?));
    }
    signed.sort_by_key(|(name, _)| *name);
    let names = signed.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");

    // The path is encoded a second time: `%3A` is signed as `%253A`.
    let mut canonical = format!("{}\n{}\n\n", request.method, utf8_percent_encode(request.path, RESERVED));
    for (name, value) in &signed {
        let _ = writeln!(canonical, "{name}:{}", value.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    let _ = write!(canonical, "\n{names}\n{}", sha256(request.body));

    let scope = [&time[..8], &keys.region, keys.service, "aws4_request"];
    let to_sign = format!("AWS4-HMAC-SHA256\n{time}\n{}\n{}", scope.join("/"), sha256(&[canonical]));
    let secret = format!("AWS4{}", keys.secret_access_key.expose_secret()).into_bytes();
    let step = |key: Vec<u8>, text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec();
    let signature = HEXLOWER.encode(&scope.into_iter().chain([&*to_sign]).fold(secret, step));
    let credential = format!("{}/{}", keys.access_key_id, scope.join("/"));
    added.push((
        AUTHORIZATION,
        sensitive(format!("AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={names}, Signature={signature}"))?,
    ));
    Some(added)
}

fn sha256(segments: &[impl AsRef<[u8]>]) -> String {
    let mut context = digest::Context::new(&digest::SHA256);
    segments.iter().for_each(|segment| context.update(segment.as_ref()));
    HEXLOWER.encode(context.finish().as_ref())
}

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected signature is that of botocore for the same request.
    #[test]
    fn an_arn_in_the_path_and_a_body_in_segments_are_signed_as_botocore_does() {
        let keys = AwsKeys {
            access_key_id: "AKIDTEST".into(),
            secret_access_key: "secret".into(),
            session_token: Some("token".into()),
            region: "eu-central-1".into(),
            service: "bedrock",
        };
        let headers = [("content-type", "application/json"), ("accept", "*/*"), ("x-amzn-bedrock-trace", "ENABLED")];
        let request = Unsigned {
            method: &Method::POST,
            host: "bedrock-runtime.eu-central-1.amazonaws.com",
            path: "/model/arn%3Aaws%3Abedrock%3Aeu-central-1%3A1%3Aapplication-inference-profile%2Fx/invoke",
            headers: &headers.map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))),
            body: &["{\"a\":".into(), "1}".into()],
        };
        let added = sign(&keys, &request, 1_798_300_800).unwrap();
        assert_eq!(added[0].1, "20261226T160000Z");
        let expected = "AWS4-HMAC-SHA256 Credential=AKIDTEST/20261226/eu-central-1/bedrock/aws4_request, \
            SignedHeaders=content-type;host;x-amz-date;x-amz-security-token, Signature=0ad64b352b9fb131e172d3d55107f222b677f5772784eb6c4f63c030746213b6";
        assert_eq!(added[2].1.to_str().unwrap(), expected);
    }
}

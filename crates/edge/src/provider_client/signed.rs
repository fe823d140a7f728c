//! Sends a request with the token of an identity.

use std::sync::Arc;

use http::StatusCode;
use tidegate_cloud::{Identity, Token, Unsigned};
use tidegate_http::ResponseHead;

use super::NotSent;
use crate::net::upstream::{ConnectionPool, Origin, Outgoing, ResponseBody};

/// Where a request goes, and as whom.
pub(crate) struct Signed<'a> {
    pub(crate) pool: &'a Arc<ConnectionPool>,
    pub(crate) origin: &'a Arc<Origin>,
    pub(crate) identity: &'a Identity,
    /// Returns Unix seconds.
    pub(crate) now: &'a (dyn Fn() -> u64 + Sync),
}

impl Signed<'_> {
    /// If the provider says that the token has expired, the request is sent once more with a new one.
    pub(crate) async fn send(&self, outgoing: &Outgoing, on_sent: &(dyn Fn() + Sync)) -> Result<(ResponseHead, ResponseBody), NotSent> {
        let token = self.token().await?;
        let response = self.pool.send_reporting(self.origin, &self.with(&token, outgoing)?, on_sent).await?;
        if has_expired(&response.0)
            && let Some(token) = self.identity.replace(&token, (self.now)()).await
        {
            drop(response);
            return Ok(self.pool.send_reporting(self.origin, &self.with(&token, outgoing)?, on_sent).await?);
        }
        Ok(response)
    }

    pub(super) async fn token(&self) -> Result<Arc<Token>, NotSent> {
        self.identity.token((self.now)()).await.map_err(NotSent::WithoutToken)
    }

    /// The request as it is sent with `token`.
    pub(super) fn with(&self, token: &Token, Outgoing { method, uri, body, headers }: &Outgoing) -> Result<Outgoing, NotSent> {
        let unsigned = Unsigned { method, host: self.origin.uri_authority.as_str(), path: uri.path(), headers, body: &body.segments() };
        let proof = token.authenticate(&unsigned, (self.now)());
        let proof = proof.ok_or_else(|| NotSent::WithoutToken("its token cannot be sent in a header".to_owned()))?;
        let mut headers = headers.clone();
        headers.retain(|(name, _)| proof.iter().all(|(replacing, _)| replacing != name));
        headers.extend(proof);
        Ok(Outgoing { method: method.clone(), uri: uri.clone(), body: body.clone(), headers })
    }
}

fn has_expired(head: &ResponseHead) -> bool {
    head.status == StatusCode::UNAUTHORIZED || head.fields.get("x-amzn-errortype").is_some_and(|kind| kind.starts_with(b"ExpiredToken"))
}

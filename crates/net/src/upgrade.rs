//! What takes over a connection after a response with status 101.

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream, with TLS or without.
pub trait Io: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Io for S {}

/// Gets the connection, and what was read from it after the request. It runs in the connection's task, so a drain waits for it.
pub struct Upgrade(pub Box<TakeOver>);

type TakeOver = dyn FnOnce(Box<dyn Io>, Vec<u8>) -> BoxFuture<'static, ()> + Send;

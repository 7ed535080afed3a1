//! How long a part of an upload is tried again: much was sent before it, and would be sent again.
use async_trait::async_trait;
use object_store::retry::{RetryContext, RetryFailure, RetryPolicy};
use std::time::Duration;

pub const LIMIT: Duration = Duration::from_secs(300);
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct Patience(pub Duration);

#[async_trait]
impl RetryPolicy for Patience {
    async fn retry(&self, failed: RetryContext) -> bool {
        let may_pass = match failed.failure {
            RetryFailure::Status(status) => status.is_server_error() || matches!(status.as_u16(), 408 | 429),
            _ => true, // of the network
        };
        if !may_pass || failed.elapsed > self.0 {
            return false;
        }
        tokio::time::sleep(PAUSE).await;
        true
    }
}

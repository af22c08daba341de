//! The status and the administration of self-healing.

use quorate_protocol::{ApiError, ErrorCode, HEALING_SINCE, HealingRequest, HealingStatus};

use crate::{client::Client, connection::NodeApi, error::Error};

impl Client {
    /// Returns the status of self-healing, after pausing or resuming it if the request says so.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::NotUpgraded`] if the node runs an older build, or, for a change, if any
    /// node does.
    pub async fn healing(&self, request: HealingRequest) -> Result<HealingStatus, Error> {
        let ask = |api: NodeApi, context| async move {
            if api.version < HEALING_SINCE {
                let message = "the node runs an older build that does not support self-healing; upgrade it";
                return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
            }
            api.healing(context, request).await
        };
        self.router().call_any(self.call("manage self-healing"), ask).await
    }
}

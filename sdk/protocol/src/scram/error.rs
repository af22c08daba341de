//! SCRAM errors.

/// The reason a SCRAM login failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// A message does not conform to RFC 5802.
    #[error("malformed authentication message: {0}")]
    Malformed(&'static str),
    /// The client requires an extension, and none are supported.
    #[error("the login requires a SCRAM extension, but none are supported")]
    Extension,
    /// The login was made for another connection, or for none.
    #[error(
        "channel binding failed: the login is not bound to this connection, which may indicate a \
         man-in-the-middle attack"
    )]
    Binding,
    /// The name or the secret is wrong. The error deliberately does not say which.
    #[error("invalid user name or secret")]
    WrongSecret,
    /// The secret is correct but has expired.
    #[error("the password or token has expired; ask an administrator for a new one")]
    Expired,
    /// Logins for this name from this address are delayed after several failures.
    #[error("too many failed logins for this name from this address; try again in {0} s")]
    TooManyTries(u64),
    /// The node requested an iteration count that is unsafely low or excessively high.
    #[error("the node requested {0} SCRAM iterations: it is not a Quorate node, or this is a man-in-the-middle attack")]
    Iterations(u32),
    /// The node did not prove that it knows the verifier of the secret.
    #[error("the node did not prove that it belongs to the cluster: this may be a man-in-the-middle attack")]
    FalseNode,
    /// The secret is correct, but the user has reached their connection quota.
    #[error("the user has reached their quota of {0} connections to this node; close some, or ask for a higher quota")]
    QuotaReached(u64),
    /// The secret is correct, but the node has no capacity for another connection from this user.
    #[error("the node is at its limit of client connections; close some or raise limits.client_connections")]
    Full,
}

const EXPIRED: &str = "expired";
const TOO_MANY_TRIES: &str = "try-again-in-";
const QUOTA_REACHED: &str = "connections-at-most-";
const FULL: &str = "node-is-full";

impl ScramError {
    /// The last message of a node that rejects: `e=` and one of the values of RFC 5802, or one of ours.
    #[must_use]
    pub fn refusal(&self) -> String {
        let value = match self {
            Self::Malformed(_) => "invalid-encoding",
            Self::Extension => "extensions-not-supported",
            Self::Binding => "channel-bindings-dont-match",
            Self::WrongSecret => "invalid-proof",
            Self::Expired => EXPIRED,
            Self::TooManyTries(seconds) => return format!("e={TOO_MANY_TRIES}{seconds}"),
            Self::QuotaReached(connections) => return format!("e={QUOTA_REACHED}{connections}"),
            Self::Full => FULL,
            Self::Iterations(_) | Self::FalseNode => "other-error",
        };
        format!("e={value}")
    }

    /// Parses the value of an `e=` attribute.
    pub(super) fn of_value(value: &str) -> Self {
        if let Some(seconds) = value.strip_prefix(TOO_MANY_TRIES).and_then(|seconds| seconds.parse().ok()) {
            return Self::TooManyTries(seconds);
        }
        if let Some(connections) = value.strip_prefix(QUOTA_REACHED).and_then(|most| most.parse().ok()) {
            return Self::QuotaReached(connections);
        }
        match value {
            EXPIRED => Self::Expired,
            FULL => Self::Full,
            "extensions-not-supported" => Self::Extension,
            "channel-bindings-dont-match"
            | "channel-binding-not-supported"
            | "server-does-support-channel-binding"
            | "unsupported-channel-binding-type" => Self::Binding,
            "invalid-proof" | "unknown-user" => Self::WrongSecret,
            _ => Self::Malformed("the node could not parse it"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_understands_why_it_is_refused() {
        for error in [
            ScramError::Extension,
            ScramError::Binding,
            ScramError::WrongSecret,
            ScramError::Expired,
            ScramError::TooManyTries(32),
            ScramError::QuotaReached(10),
            ScramError::Full,
        ] {
            let refusal = error.refusal();
            assert_eq!(refusal.strip_prefix("e=").map(ScramError::of_value), Some(error));
        }
        assert!(matches!(ScramError::of_value("something-new"), ScramError::Malformed(_)));
    }
}

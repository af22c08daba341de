//! Connection setup messages: version negotiation and SASL authentication.

use bytes::Bytes;

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests the APIs and versions of the broker.
    ApiVersionsRequest {
        /// The client library.
        client_software_name: String, since 3;
        /// The version of the client library.
        client_software_version: String, since 3;
    }

    /// The APIs and versions of the broker.
    ///
    /// Its header is of version 0 always. A client that asks in an unknown version gets a response of version 0 with
    /// [`ErrorCode::UNSUPPORTED_VERSION`] and the list.
    ApiVersionsResponse {
        /// Whether the version of the request is unknown.
        error_code: ErrorCode;
        /// The APIs.
        api_keys: Vec<ApiVersionsResponseApi>;
        /// The throttle time caused by a quota.
        throttle_time_ms: i32, since 1;
        /// The features that the broker could have.
        supported_features: Vec<ApiVersionsResponseSupportedFeature>, since 3, tag 0;
        /// The epoch of `finalized_features`, or -1.
        finalized_features_epoch: i64 = -1, since 3, tag 1;
        /// The features that the cluster uses.
        finalized_features: Vec<ApiVersionsResponseFinalizedFeature>, since 3, tag 2;
        /// Whether a controller that needs ZooKeeper could move away from it.
        zk_migration_ready: bool, since 3, tag 3;
    }

    /// An API.
    ApiVersionsResponseApi {
        /// The key of the API.
        api_key: i16;
        /// The first version.
        min_version: i16;
        /// The last version.
        max_version: i16;
    }

    /// A feature that the broker could have.
    ApiVersionsResponseSupportedFeature {
        /// The name of the feature.
        name: String;
        /// The first version.
        min_version: i16;
        /// The last version.
        max_version: i16;
    }

    /// A feature that the cluster uses.
    ApiVersionsResponseFinalizedFeature {
        /// The name of the feature.
        name: String;
        /// The greatest level in use.
        max_version_level: i16;
        /// The least level in use.
        min_version_level: i16;
    }

    /// Chooses how to authenticate.
    SaslHandshakeRequest {
        /// The mechanism, such as `SCRAM-SHA-512`.
        mechanism: String;
    }

    /// The mechanisms that the broker offers.
    SaslHandshakeResponse {
        /// Whether the chosen one is not among them.
        error_code: ErrorCode;
        /// The mechanisms.
        mechanisms: Vec<String>;
    }

    /// One message of the chosen mechanism, from the client.
    SaslAuthenticateRequest {
        /// The message.
        auth_bytes: Bytes;
    }

    /// One message of the chosen mechanism, from the broker.
    SaslAuthenticateResponse {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The message.
        auth_bytes: Bytes;
        /// After which time the client must authenticate again; 0: never.
        session_lifetime_ms: i64, since 1;
    }
}

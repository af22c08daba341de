//! Quotas of clients.

use crate::{ErrorCode, Float64, codec::schema};

schema! {
    /// Requests quotas.
    DescribeClientQuotasRequest {
        /// The filter components, all of which must match.
        components: Vec<DescribeClientQuotasRequestComponent>;
        /// Whether quotas of entities with further parts are left out.
        strict: bool;
    }

    /// A part of an entity that is looked for.
    DescribeClientQuotasRequestComponent {
        /// `user`, `client-id` or `ip`.
        entity_type: String;
        /// 0: the one of this name, 1: the default, 2: each that has a name.
        match_type: i8;
        /// The name.
        _match: Option<String>;
    }

    /// The quotas.
    DescribeClientQuotasResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The quotas, by entity.
        entries: Option<Vec<DescribeClientQuotasResponseEntry>>;
    }

    /// The quotas of an entity.
    DescribeClientQuotasResponseEntry {
        /// The entity.
        entity: Vec<ClientQuotaEntity>;
        /// The quotas.
        values: Vec<DescribeClientQuotasResponseValue>;
    }

    /// A part of an entity that has quotas.
    ClientQuotaEntity {
        /// `user`, `client-id` or `ip`.
        entity_type: String;
        /// Its name; null: the default.
        entity_name: Option<String>;
    }

    /// A quota.
    DescribeClientQuotasResponseValue {
        /// Its name, such as `producer_byte_rate`.
        key: String;
        /// Its value.
        value: Float64;
    }

    /// Changes quotas.
    AlterClientQuotasRequest {
        /// The changes, by entity.
        entries: Vec<AlterClientQuotasRequestEntry>;
        /// Whether to only validate the request.
        validate_only: bool;
    }

    /// The changes of an entity's quotas.
    AlterClientQuotasRequestEntry {
        /// The entity.
        entity: Vec<ClientQuotaEntity>;
        /// The changes.
        ops: Vec<AlterClientQuotasRequestOp>;
    }

    /// A change of a quota.
    AlterClientQuotasRequestOp {
        /// Its name, such as `producer_byte_rate`.
        key: String;
        /// The new value.
        value: Float64;
        /// Whether the quota is removed instead.
        remove: bool;
    }

    /// Reports what was changed.
    AlterClientQuotasResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by entity.
        entries: Vec<AlterClientQuotasResponseEntry>;
    }

    /// The result of one entity.
    AlterClientQuotasResponseEntry {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// The entity.
        entity: Vec<ClientQuotaEntity>;
    }
}

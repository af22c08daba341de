//! Configurations of topics and brokers.

use crate::{ErrorCode, codec::schema};

schema! {
    /// Requests configurations.
    DescribeConfigsRequest {
        /// The topics and brokers.
        resources: Vec<DescribeConfigsRequestResource>;
        /// Whether to include the values that would apply if one were removed.
        include_synonyms: bool;
        /// Whether to explain each configuration.
        include_documentation: bool, since 3;
    }

    /// A topic or broker.
    DescribeConfigsRequestResource {
        /// 2: a topic, 4: a broker.
        resource_type: i8;
        /// The name of the topic or the id of the broker.
        resource_name: String;
        /// The names of the configurations; null: all.
        configuration_keys: Option<Vec<String>>;
    }

    /// The configurations.
    DescribeConfigsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic and broker.
        results: Vec<DescribeConfigsResponseResource>;
    }

    /// The configurations of a topic or broker.
    DescribeConfigsResponseResource {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// 2: a topic, 4: a broker.
        resource_type: i8;
        /// The name of the topic or the id of the broker.
        resource_name: String;
        /// The configurations.
        configs: Vec<DescribeConfigsResponseConfig>;
    }

    /// A configuration.
    DescribeConfigsResponseConfig {
        /// Its name, such as `retention.ms`.
        name: String;
        /// Its value.
        value: Option<String>;
        /// Whether it cannot be changed.
        read_only: bool;
        /// Where the value comes from. 1: the topic, 2: the broker, changed at run time, 3: all brokers, changed at run
        /// time, 4: the broker's file, 5: the default.
        config_source: i8 = -1;
        /// Whether the value is secret, and thus null.
        is_sensitive: bool;
        /// The values that would apply if one were removed.
        synonyms: Vec<DescribeConfigsResponseSynonym>;
        /// 0: unknown, 1: boolean, 2: string, 3: 32 bits, 4: 16 bits, 5: 64 bits, 6: floating point, 7: a list, 8: a
        /// class, 9: a password.
        config_type: i8, since 3;
        /// What it is for.
        documentation: Option<String>, since 3;
    }

    /// A value that would apply if those before it were removed.
    DescribeConfigsResponseSynonym {
        /// The name of the configuration it comes from.
        name: String;
        /// The value.
        value: Option<String>;
        /// As `config_source` of [`DescribeConfigsResponseConfig`].
        source: i8;
    }

    /// Requests the names of the resources that have configurations.
    ListConfigResourcesRequest {
        /// 2: topics, 4: brokers, 8: their loggers, 16: client metrics, 32: groups. Empty asks for all types; version 0
        /// asks for client metrics.
        resource_types: Vec<i8>, since 1;
    }

    /// The resources that have configurations.
    ListConfigResourcesResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The error code.
        error_code: ErrorCode;
        /// The resources.
        config_resources: Vec<ListConfigResourcesResponseResource>;
    }

    /// A resource that has configurations.
    ListConfigResourcesResponseResource {
        /// Its name.
        resource_name: String;
        /// Its type.
        resource_type: i8 = 16, since 1;
    }

    /// Replaces all configurations of topics and brokers.
    AlterConfigsRequest {
        /// The topics and brokers.
        resources: Vec<AlterConfigsRequestResource>;
        /// Whether to only validate the request.
        validate_only: bool;
    }

    /// A topic or broker.
    AlterConfigsRequestResource {
        /// 2: a topic, 4: a broker.
        resource_type: i8;
        /// The name of the topic or the id of the broker.
        resource_name: String;
        /// All configurations that differ from the defaults.
        configs: Vec<AlterConfigsRequestConfig>;
    }

    /// A configuration.
    AlterConfigsRequestConfig {
        /// Its name.
        name: String;
        /// Its value.
        value: Option<String>;
    }

    /// Reports what was changed.
    AlterConfigsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic and broker.
        responses: Vec<AlterConfigsResponseResource>;
    }

    /// The result of one topic or broker.
    AlterConfigsResponseResource {
        /// The error code.
        error_code: ErrorCode;
        /// The error message.
        error_message: Option<String>;
        /// 2: a topic, 4: a broker.
        resource_type: i8;
        /// The name of the topic or the id of the broker.
        resource_name: String;
    }

    /// Changes single configurations of topics and brokers.
    IncrementalAlterConfigsRequest {
        /// The topics and brokers.
        resources: Vec<IncrementalAlterConfigsRequestResource>;
        /// Whether to only validate the request.
        validate_only: bool;
    }

    /// A topic or broker.
    IncrementalAlterConfigsRequestResource {
        /// 2: a topic, 4: a broker.
        resource_type: i8;
        /// The name of the topic or the id of the broker.
        resource_name: String;
        /// The configurations to change.
        configs: Vec<IncrementalAlterConfigsRequestConfig>;
    }

    /// A change of a configuration.
    IncrementalAlterConfigsRequestConfig {
        /// Its name.
        name: String;
        /// 0: set, 1: back to the default, 2: append to a list, 3: remove from a list.
        config_operation: i8;
        /// The value to set, append or remove.
        value: Option<String>;
    }

    /// Reports what was changed.
    IncrementalAlterConfigsResponse {
        /// The throttle time caused by a quota.
        throttle_time_ms: i32;
        /// The results, by topic and broker.
        responses: Vec<AlterConfigsResponseResource>;
    }
}

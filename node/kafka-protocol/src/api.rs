//! The table of supported APIs and versions.

use std::ops::RangeInclusive;

use crate::codec::Value;
use crate::messages::*;

/// A request or a response.
pub trait Message: Value + Default {
    /// The API it belongs to.
    const API: ApiKey;
    /// Its name in Kafka's documentation.
    const NAME: &'static str;
}

/// A request.
pub trait Request: Message {
    /// The response type.
    type Response: Response;
}

/// A response.
pub trait Response: Message {
    /// Sets the throttle time: how long a quota delays the client's next request. Some responses have no such field.
    fn throttle(&mut self, ms: i32) {
        self.set_throttle_time(ms);
    }
}

macro_rules! apis {
    ($($key:literal $name:ident $first:literal..=$last:literal [$($flexible:literal)?] $request:ident $response:ident;)*) => {
        /// The APIs of a broker, by their names in Kafka's documentation.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ApiKey {
            $(#[doc = concat!("Key ", $key, ": [`", stringify!($request), "`] and [`", stringify!($response), "`].")] $name,)*
        }

        impl ApiKey {
            /// All of them, by key.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The API key in a request header.
            #[must_use]
            pub const fn key(self) -> i16 {
                match self { $(Self::$name => $key,)* }
            }

            /// The first and the last version that this crate can decode and encode.
            #[must_use]
            pub const fn versions(self) -> RangeInclusive<i16> {
                match self { $(Self::$name => $first..=$last,)* }
            }

            /// The first version with compact lengths and tagged fields, if there is any.
            #[must_use]
            pub const fn first_flexible_version(self) -> Option<i16> {
                match self { $(Self::$name => [$(Some($flexible),)? None][0],)* }
            }
        }

        $(
            impl Message for $request {
                const API: ApiKey = ApiKey::$name;
                const NAME: &'static str = stringify!($request);
            }

            impl Request for $request {
                type Response = $response;
            }

            impl Message for $response {
                const API: ApiKey = ApiKey::$name;
                const NAME: &'static str = stringify!($response);
            }

            impl Response for $response {}
        )*
    };
}

// The first versions are those of Kafka 4.0, which dropped older ones, the last ones those of Kafka 4.1. The number in
// brackets is the first flexible version.
//
// Version 10 of OffsetCommit and OffsetFetch has ids instead of names of topics. Kafka 4.1 knows it, but offers it from
// 4.2 on only. Versions 4 and 5 of AddPartitionsToTxn are sent only between Kafka's brokers. Version 2 of
// ListTransactions adds a filter by regular expression, which is not implemented.
apis! {
     0 Produce                  3..=13 [9]  ProduceRequest                ProduceResponse;
     1 Fetch                    4..=18 [12] FetchRequest                  FetchResponse;
     2 ListOffsets              1..=10 [6]  ListOffsetsRequest            ListOffsetsResponse;
     3 Metadata                 0..=13 [9]  MetadataRequest               MetadataResponse;
     8 OffsetCommit             2..=10 [8]  OffsetCommitRequest           OffsetCommitResponse;
     9 OffsetFetch              1..=10 [6]  OffsetFetchRequest            OffsetFetchResponse;
    10 FindCoordinator          0..=6  [3]  FindCoordinatorRequest        FindCoordinatorResponse;
    11 JoinGroup                0..=9  [6]  JoinGroupRequest              JoinGroupResponse;
    12 Heartbeat                0..=4  [4]  HeartbeatRequest              HeartbeatResponse;
    13 LeaveGroup               0..=5  [4]  LeaveGroupRequest             LeaveGroupResponse;
    14 SyncGroup                0..=5  [4]  SyncGroupRequest              SyncGroupResponse;
    15 DescribeGroups           0..=6  [5]  DescribeGroupsRequest         DescribeGroupsResponse;
    16 ListGroups               0..=5  [3]  ListGroupsRequest             ListGroupsResponse;
    17 SaslHandshake            0..=1  []   SaslHandshakeRequest          SaslHandshakeResponse;
    18 ApiVersions              0..=4  [3]  ApiVersionsRequest            ApiVersionsResponse;
    19 CreateTopics             2..=7  [5]  CreateTopicsRequest           CreateTopicsResponse;
    20 DeleteTopics             1..=6  [4]  DeleteTopicsRequest           DeleteTopicsResponse;
    21 DeleteRecords            0..=2  [2]  DeleteRecordsRequest          DeleteRecordsResponse;
    22 InitProducerId           0..=5  [2]  InitProducerIdRequest         InitProducerIdResponse;
    23 OffsetForLeaderEpoch     2..=4  [4]  OffsetForLeaderEpochRequest   OffsetForLeaderEpochResponse;
    24 AddPartitionsToTxn       0..=3  [3]  AddPartitionsToTxnRequest     AddPartitionsToTxnResponse;
    25 AddOffsetsToTxn          0..=4  [3]  AddOffsetsToTxnRequest        AddOffsetsToTxnResponse;
    26 EndTxn                   0..=5  [3]  EndTxnRequest                 EndTxnResponse;
    28 TxnOffsetCommit          0..=5  [3]  TxnOffsetCommitRequest        TxnOffsetCommitResponse;
    29 DescribeAcls             1..=3  [2]  DescribeAclsRequest           DescribeAclsResponse;
    30 CreateAcls               1..=3  [2]  CreateAclsRequest             CreateAclsResponse;
    31 DeleteAcls               1..=3  [2]  DeleteAclsRequest             DeleteAclsResponse;
    32 DescribeConfigs          1..=4  [4]  DescribeConfigsRequest        DescribeConfigsResponse;
    33 AlterConfigs             0..=2  [2]  AlterConfigsRequest           AlterConfigsResponse;
    34 AlterReplicaLogDirs      1..=2  [2]  AlterReplicaLogDirsRequest    AlterReplicaLogDirsResponse;
    35 DescribeLogDirs          1..=4  [2]  DescribeLogDirsRequest        DescribeLogDirsResponse;
    36 SaslAuthenticate         0..=2  [2]  SaslAuthenticateRequest       SaslAuthenticateResponse;
    37 CreatePartitions         0..=3  [2]  CreatePartitionsRequest       CreatePartitionsResponse;
    42 DeleteGroups             0..=2  [2]  DeleteGroupsRequest           DeleteGroupsResponse;
    43 ElectLeaders             0..=2  [2]  ElectLeadersRequest           ElectLeadersResponse;
    44 IncrementalAlterConfigs  0..=1  [1]  IncrementalAlterConfigsRequest IncrementalAlterConfigsResponse;
    45 AlterPartitionReassignments 0..=1 [0] AlterPartitionReassignmentsRequest AlterPartitionReassignmentsResponse;
    46 ListPartitionReassignments 0..=0 [0] ListPartitionReassignmentsRequest ListPartitionReassignmentsResponse;
    47 OffsetDelete             0..=0  []   OffsetDeleteRequest           OffsetDeleteResponse;
    48 DescribeClientQuotas     0..=1  [1]  DescribeClientQuotasRequest   DescribeClientQuotasResponse;
    49 AlterClientQuotas        0..=1  [1]  AlterClientQuotasRequest      AlterClientQuotasResponse;
    50 DescribeUserScramCredentials 0..=0 [0] DescribeUserScramCredentialsRequest DescribeUserScramCredentialsResponse;
    51 AlterUserScramCredentials    0..=0 [0] AlterUserScramCredentialsRequest    AlterUserScramCredentialsResponse;
    55 DescribeQuorum           0..=2  [0]  DescribeQuorumRequest         DescribeQuorumResponse;
    60 DescribeCluster          0..=2  [0]  DescribeClusterRequest        DescribeClusterResponse;
    61 DescribeProducers        0..=0  [0]  DescribeProducersRequest      DescribeProducersResponse;
    65 DescribeTransactions     0..=0  [0]  DescribeTransactionsRequest   DescribeTransactionsResponse;
    66 ListTransactions         0..=1  [0]  ListTransactionsRequest       ListTransactionsResponse;
    68 ConsumerGroupHeartbeat   0..=1  [0]  ConsumerGroupHeartbeatRequest ConsumerGroupHeartbeatResponse;
    69 ConsumerGroupDescribe    0..=1  [0]  ConsumerGroupDescribeRequest  ConsumerGroupDescribeResponse;
    74 ListConfigResources      0..=1  [0]  ListConfigResourcesRequest    ListConfigResourcesResponse;
}

impl ApiKey {
    /// Returns the API with this key, if this crate supports it.
    #[must_use]
    pub fn from_key(key: i16) -> Option<Self> {
        Self::ALL.iter().copied().find(|api| api.key() == key)
    }

    /// Returns true if this version has compact lengths and tagged fields. Also works for versions that are too new.
    #[must_use]
    pub fn is_flexible(self, version: i16) -> bool {
        self.first_flexible_version().is_some_and(|first| version >= first)
    }
}

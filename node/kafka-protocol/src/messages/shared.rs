//! Structs shared by several messages.

use crate::codec::schema;

schema! {
    /// The partition leader, for a client that contacted the wrong broker.
    CurrentLeader {
        /// -1: unknown.
        leader_id: i32 = -1;
        /// -1: unknown.
        leader_epoch: i32 = -1;
    }

    /// The address of a broker that leads one of the partitions in a response.
    NodeEndpoint {
        /// The id of the broker.
        node_id: i32;
        /// A name or an IP address.
        host: String;
        /// The TCP port.
        port: i32;
        /// The rack.
        rack: Option<String>;
    }
}

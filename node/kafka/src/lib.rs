//! Kafka's protocol on the client port, for Kafka's own clients and tools.
//!
//! A request comes through `frames` and `connection`, which keep its order and its share of the node's memory. `requests` has it
//! answered by the file that bears its name. The decisions are those of [`clients`](crate::clients): the files here translate.
//!
//! Not here: the encoding of messages (`quorate-kafka-protocol`) and of records (`quorate-record`).

mod acl_filter;
mod acl_operations;
mod acls;
mod alter_scram_users;
mod alteration;
mod apis;
mod client_quotas;
mod closing;
mod cluster;
mod configs;
mod connection;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod create_acls;
mod create_partitions;
mod create_topics;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_acls;
mod describe_groups;
mod describe_scram_users;
mod dry_run;
mod epoch_ends;
mod fetch;
mod find_coordinator;
mod first_use;
mod frames;
mod greeting;
mod group_names;
mod groups;
mod heartbeat;
mod join_group;
mod leaders;
mod leave_group;
mod list_groups;
mod list_offsets;
mod memory;
mod metadata;
mod names;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod partitions;
mod produce;
mod producer_ids;
mod refusal;
mod refused;
mod renewal;
mod requests;
mod room;
mod sasl;
mod sync_group;
mod topic_configs;

pub(crate) use connection::serve;
pub(crate) use frames::is_size;

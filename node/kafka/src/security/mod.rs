//! The Kafka APIs for ACLs, SCRAM credentials and client quotas.

mod acl_filter;
mod acl_operations;
mod acls;
pub(crate) mod alter_scram_users;
pub(crate) mod client_quotas;
pub(crate) mod create_acls;
pub(crate) mod delete_acls;
pub(crate) mod describe_acls;
pub(crate) mod describe_scram_users;

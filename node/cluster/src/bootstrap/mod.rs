//! Cluster bootstrap: before a node serves clients, it forms a cluster with its seeds or joins an existing one.
//!
//! * `forming` contacts the other seeds, `seed_responses` decides the next step, and `accepting` persists the result.
//! * `seed_auth` authenticates seeds to each other with the cluster secret.
//! * `joining` adds nodes to an existing cluster, and `invited` does so with an invitation.
//! * `rejections` decides when a rejected node stops retrying.
//! * `initial_auth` enables authentication in a cluster that was formed with a secret.

pub(crate) mod accepting;
pub(crate) mod forming;
pub(crate) mod initial_auth;
mod invited;
pub(crate) mod joining;
mod rejections;
mod seed_auth;
mod seed_responses;

/// The error text for a node that has no invitation.
const INVITATION_NEEDED: &str = "it accepts new nodes only with an invitation: save the output of `quorate node \
     invite` to a file, and start the new node with --join and --invitation-file";
/// The error text for a node whose invitation is not valid.
const INVITATION_VOID: &str = "the invitation was already used, has expired, or belongs to another cluster: create a \
     new one with `quorate node invite`";

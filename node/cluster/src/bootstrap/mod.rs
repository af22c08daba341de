//! Before a node serves: it forms a cluster with its seeds, or joins one, and catches up with the metadata.
//!
//! * `forming` finds the other seeds, `answers` decides what follows from what they say, `accepting` saves what they agree on;
//! * `introduction` is between the seeds of a closed cluster, which know a secret;
//! * `joining` is for nodes that come later, `invited` for those that a closed cluster has invited;
//! * `closing` takes the rights of strangers in a new closed cluster, before it serves anybody.

pub(crate) mod accepting;
pub(crate) mod forming;
pub(crate) mod initial_auth;
mod invited;
pub(crate) mod joining;
mod rejections;
mod seed_auth;
mod seed_responses;

/// What to do about a node that has no invitation.
const INVITATION_NEEDED: &str = "it takes new nodes only with an invitation: save what `quorate node invite` prints to a file, and start the new node with --join and --invitation-file";
/// What to do about one whose invitation does not count.
const INVITATION_VOID: &str =
    "the invitation was used, has expired or is of another cluster: `quorate node invite` makes another one";

//! The user's permissions, used to hide unavailable actions. Enforcement happens on the nodes.

use quorate::{ClusterRight, ErrorCode, Grant, GroupRight, Name, NamePattern, OwnRights, TopicName, TopicRight};
use quorate_cluster_config::TopicPattern;

use crate::{caller::Caller, problem::Problem};

/// The user's permissions.
#[derive(Clone, Debug)]
pub(super) struct Rights(Option<OwnRights>);

impl Rights {
    /// Queries the cluster. Older nodes do not report permissions; in that case all actions are offered.
    pub(super) async fn of(caller: &Caller) -> Result<Self, Problem> {
        match caller.client.own_rights().await {
            Ok(rights) => Ok(Self(Some(rights))),
            Err(error) if error.code() == Some(ErrorCode::InvalidRequest) => Ok(Self(None)),
            Err(error) => Err(error.into()),
        }
    }

    fn hold(&self, wanted: &Grant) -> bool {
        self.0.as_ref().is_none_or(|rights| rights.hold(wanted))
    }

    /// Returns true if the user has all permissions.
    pub(super) fn is_admin(&self) -> bool {
        self.hold(&Grant::Cluster(ClusterRight::Admin))
    }

    /// Returns true if the user may see all nodes, topics and groups. Nodes do not check this again, so unknown means
    /// false.
    pub(super) fn may_monitor(&self) -> bool {
        self.0.as_ref().is_some_and(|rights| rights.hold(&Grant::Cluster(ClusterRight::Monitor)))
    }

    /// Returns true if the user has this permission on a topic.
    pub(super) fn on_topic(&self, right: TopicRight, topic: &TopicName) -> bool {
        self.hold(&Grant::Topics(right, TopicPattern::from(topic)))
    }

    /// Returns true if the user may write records to a topic.
    pub(super) fn may_append(&self, topic: &TopicName) -> bool {
        self.hold(&Grant::append(topic.into())) && !topic.is_system()
    }

    /// Returns true if the user has this permission on a consumer group.
    pub(super) fn on_group(&self, right: GroupRight, group: &Name) -> bool {
        self.hold(&Grant::Groups(right, NamePattern::Exactly(group.clone())))
    }

    /// Returns true if the user may create at least some topics.
    pub(super) fn may_create_topics(&self) -> bool {
        self.0.as_ref().is_none_or(|rights| {
            rights.hold_any(|grant| {
                matches!(grant, Grant::Cluster(ClusterRight::Admin) | Grant::Topics(TopicRight::Manage, _))
            })
        })
    }
}

//! The tarpc service of the native protocol: it passes each request to the broker.

use std::{ops::Range, time::Duration};

use quorate_cluster_config::{NodeId, PartitionId, ProducerId, Timeline, TopicId, TopicName, TopicOptions, limits};
use quorate_metadata::{GroupAccess, MetadataState, TopicRow};
use quorate_node_broker::{
    admin::{self, certificates, recovery, security},
    archive,
    coordinators::{self},
    key_reads,
    partitions::{append::mirrored, compaction, count, lookups, read::Gaps, release_producer, trim},
};
use quorate_protocol::{
    AddNodeRequest, AlterTopicRequest, ApiError, ArchiveRequest, ArchiveStatus, ArrivalRequest, ArrivalTimesRequest,
    AuthorityChange, AuthorityInfo, CertificateInfo, ClusterInfo, CompactionInfo, CompactionRequest, CompactionTicket,
    Condition, ConditionalProduce, CoordinatorRequest, CreateTopicRequest, DeleteTopicRequest, DrainRequest,
    ErasureInfo, ErasureRequest, FREE_FORM_GROUPS_SINCE, FetchAnyRequest, FetchAnyResponse, FetchRequest,
    FetchResponse, GroupResponse, HealingRequest, HealingStatus, InTransaction, Isolation, KeyIndexInfo, KeyRequest,
    KeyResponse, NodeIdentity, OffsetsRequest, OffsetsResponse, OpenTransaction, OutlookInfo, PartitionCountRequest,
    PartitionTransactions, PendingOffsetsRequest, ProduceRequest, ProduceResponse, QuorateApi, RecoverRequest,
    ReleaseRequest, RemoveNodeRequest, RestorePeriod, RestorePlan, RestoreRequest, RestoreTopicRequest, RestoredTopic,
    SecurityRequest, SecurityResponse, SparseFetchResponse, TasksResponse, Tiers, TimestampRequest, TopicInfo,
    TopicOptionsRequest, TopicSelector, TopicsPage, TopicsPageRequest, TopicsRequest, TopicsResponse,
    TransactionOffsets, TransactionRequest, TransactionResponse, TrimRequest, TrimResponse, WithOptions,
    mirror::{
        CopyOffsetsRequest, MirrorInfo, MirrorPosition, MirrorPromotion, MirroredAppend, ProgressRequest,
        ProgressResponse, TargetOffset,
    },
};
use tarpc::context::Context;
use tokio::time::Instant;

use super::fetch::FetchKind;
use super::{fetch, parked_fetches, server::Server, transactions};

impl QuorateApi for Server {
    async fn cluster_info(self, _: Context) -> Result<ClusterInfo, ApiError> {
        let joined = self.session.joined()?;
        let mut info = joined.cluster_info(self.visible());
        self.session.listener.readdress(joined, &mut info.nodes).await;
        Ok(info)
    }

    async fn identity(self, _: Context) -> Result<NodeIdentity, ApiError> {
        let identity = &self.session.joined()?.identity;
        Ok(NodeIdentity { cluster: identity.cluster, node: identity.node })
    }

    async fn topics(self, _: Context, request: TopicsRequest) -> Result<TopicsResponse, ApiError> {
        let joined = self.session.joined()?;
        // A user without any permission must reach a coordinator, too: it names the permission that is missing.
        let is_by_id = matches!(request.selector, TopicSelector::Id(_));
        let is_visible = |state: &MetadataState, topic: &TopicRow| {
            self.session.access.sees(state, topic) || is_by_id && topic.name.has_coordinators()
        };
        let mut found = joined.topics(&request, is_visible).await.map_err(|error| match &request.selector {
            TopicSelector::Name(name) => self.session.access.explain_unknown(&joined.metadata.state(), name, error),
            TopicSelector::All | TopicSelector::Id(_) => error,
        })?;
        self.session.listener.readdress(joined, &mut found.nodes).await;
        Ok(found)
    }

    async fn topics_page(self, _: Context, request: TopicsPageRequest) -> Result<TopicsPage, ApiError> {
        let joined = self.session.joined()?;
        let mut page = joined.topics_page(&request, self.visible()).await?;
        self.session.listener.readdress(joined, &mut page.found.nodes).await;
        Ok(page)
    }

    async fn create_topic(self, context: Context, request: CreateTopicRequest) -> Result<TopicInfo, ApiError> {
        self.create_topic_with_options(context, request.into()).await
    }

    async fn create_topic_with_options(
        self,
        context: Context,
        request: WithOptions<CreateTopicRequest>,
    ) -> Result<TopicInfo, ApiError> {
        admin::create_topic(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn delete_topic(self, context: Context, request: DeleteTopicRequest) -> Result<u64, ApiError> {
        let joined = self.session.joined()?;
        let deadline = work_until(context.deadline);
        self.session.broker.archive.back_up(joined, &[request.id], false, archive::backup_deadline(deadline)).await;
        admin::delete_topic(joined, &self.session.access, request, deadline).await
    }

    async fn drain(self, context: Context, request: DrainRequest) -> Result<u64, ApiError> {
        admin::drain(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn add_node(self, context: Context, request: AddNodeRequest) -> Result<NodeId, ApiError> {
        admin::add_node(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn remove_node(self, context: Context, request: RemoveNodeRequest) -> Result<u64, ApiError> {
        admin::remove_node(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn alter_topic(self, context: Context, request: AlterTopicRequest) -> Result<u64, ApiError> {
        self.alter_topic_with_options(context, request.into()).await
    }

    async fn topic_options(self, _: Context, request: TopicOptionsRequest) -> Result<TopicOptions, ApiError> {
        self.session.joined()?.topic_options(request).await
    }

    async fn alter_topic_with_options(
        self,
        context: Context,
        request: WithOptions<AlterTopicRequest>,
    ) -> Result<u64, ApiError> {
        admin::alter_topic(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn outlook(self, _: Context, topic: TopicId) -> Result<Vec<OutlookInfo>, ApiError> {
        recovery::outlook(self.session.joined()?, topic).await
    }

    async fn recover_partition(self, context: Context, request: RecoverRequest) -> Result<u64, ApiError> {
        recovery::recover(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn consumer_groups_topic(self, context: Context) -> Result<TopicId, ApiError> {
        coordinators::topic(self.session.joined()?, work_until(context.deadline)).await
    }

    async fn coordinate(self, context: Context, request: CoordinatorRequest) -> Result<GroupResponse, ApiError> {
        let deadline = work_until(context.deadline);
        let joined = self.session.joined()?;
        let mut response = self
            .session
            .broker
            .coordinators
            .coordinate(joined, &self.session.access, request, &self.connection, deadline)
            .await?;
        if let GroupResponse::Groups(groups) = &mut response {
            let state = joined.metadata.state();
            groups.retain(|group| self.session.access.on_group(&state, &group.name) >= GroupAccess::See);
            // One name that an older client cannot decode would fail its whole list.
            groups.retain(|group| self.version >= FREE_FORM_GROUPS_SINCE || !group.name.is_free_form());
        }
        Ok(response)
    }

    async fn rebalance(self, context: Context) -> Result<u64, ApiError> {
        admin::rebalance(self.session.joined()?, &self.session.access, work_until(context.deadline)).await
    }

    async fn cancel_moves(self, context: Context) -> Result<u32, ApiError> {
        admin::cancel_moves(self.session.joined()?, &self.session.access, work_until(context.deadline)).await
    }

    async fn tasks(self, _: Context, min_metadata_index: u64) -> Result<TasksResponse, ApiError> {
        self.session.joined()?.current_tasks(min_metadata_index, self.visible()).await
    }

    async fn allocate_producer_id(self, context: Context) -> Result<ProducerId, ApiError> {
        admin::allocate_producer_id(self.session.joined()?, work_until(context.deadline)).await
    }

    async fn produce(self, _: Context, request: ProduceRequest) -> Result<ProduceResponse, ApiError> {
        self.check(request, None)?.append().await?.finish().await
    }

    async fn produce_if(self, context: Context, request: ConditionalProduce) -> Result<ProduceResponse, ApiError> {
        self.append_if(request, true, work_until(context.deadline)).await
    }

    async fn produce_if_first_attempt(
        self,
        context: Context,
        request: ConditionalProduce,
    ) -> Result<ProduceResponse, ApiError> {
        self.append_if(request, false, work_until(context.deadline)).await
    }

    async fn tiers(self, context: Context, partition: PartitionId) -> Result<Tiers, ApiError> {
        Box::pin(lookups::archived_part(self.session.joined()?, partition, work_until(context.deadline))).await
    }

    async fn read_key(self, context: Context, request: KeyRequest) -> Result<KeyResponse, ApiError> {
        Box::pin(key_reads::read(&self.session, request, work_until(context.deadline))).await
    }

    async fn archive(self, context: Context, request: ArchiveRequest) -> Result<ArchiveStatus, ApiError> {
        let session = &self.session;
        let deadline = work_until(context.deadline);
        Box::pin(session.broker.archive.administer(session.joined()?, &session.access, request, deadline)).await
    }

    async fn healing(self, context: Context, request: HealingRequest) -> Result<HealingStatus, ApiError> {
        admin::healing(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn restore_topic(self, context: Context, request: RestoreTopicRequest) -> Result<RestoredTopic, ApiError> {
        let session = &self.session;
        let deadline = work_until(context.deadline);
        Box::pin(session.broker.archive.restore_topic(session.joined()?, &session.access, request, deadline)).await
    }

    async fn restore(self, context: Context, request: RestoreRequest) -> Result<RestorePlan, ApiError> {
        let session = &self.session;
        let deadline = work_until(context.deadline);
        Box::pin(session.broker.archive.restore(session.joined()?, &session.access, request, deadline)).await
    }

    async fn back_up_topic(self, context: Context, topic: TopicId) -> Result<bool, ApiError> {
        let deadline = before(context.deadline, BACKUP_MARGIN);
        Ok(self.session.broker.archive.back_up(self.session.joined()?, &[topic], true, deadline).await)
    }

    async fn restore_periods(self, _: Context, topic: Option<TopicName>) -> Result<Vec<RestorePeriod>, ApiError> {
        Box::pin(archive::periods_of_cluster(self.session.joined()?, topic)).await
    }

    async fn restore_progress(self, _: Context, topic: Option<TopicName>) -> Result<(u64, u64), ApiError> {
        Ok(Box::pin(self.session.broker.archive.restore_progress(self.session.joined()?, topic)).await)
    }

    async fn timeline(self, _: Context, request: TopicOptionsRequest) -> Result<Timeline, ApiError> {
        let joined = self.session.joined()?;
        joined.wait_for_metadata(request.min_metadata_index).await?;
        Ok(joined.metadata.state().timeline(request.topic).map(|known| Timeline::clone(known)).unwrap_or_default())
    }

    async fn key_index(self, context: Context, partition: PartitionId) -> Result<KeyIndexInfo, ApiError> {
        key_reads::index_info(&self.session, partition, work_until(context.deadline)).await
    }

    async fn fetch(self, context: Context, request: FetchRequest) -> Result<FetchResponse, ApiError> {
        let kind = FetchKind { version: self.version, gaps: Gaps::Unsupported, isolation: Isolation::Committed };
        let fetched = fetch::fetch(&self.session, kind, request, work_until(context.deadline)).await;
        fetched.map(|sparse| sparse.response).map_err(|error| error.for_version(self.version))
    }

    async fn fetch_sparse(self, context: Context, request: FetchRequest) -> Result<SparseFetchResponse, ApiError> {
        let kind = FetchKind { version: self.version, gaps: Gaps::Reported, isolation: Isolation::Committed };
        fetch::fetch(&self.session, kind, request, work_until(context.deadline)).await
    }

    async fn fetch_uncommitted(self, context: Context, request: FetchRequest) -> Result<SparseFetchResponse, ApiError> {
        let kind = FetchKind { version: self.version, gaps: Gaps::Reported, isolation: Isolation::Uncommitted };
        fetch::fetch(&self.session, kind, request, work_until(context.deadline)).await
    }

    async fn transactions_topic(self, context: Context, create: bool) -> Result<Option<TopicId>, ApiError> {
        let joined = self.session.joined()?;
        match create {
            true => quorate_node_broker::transactions::topic(joined, work_until(context.deadline)).await.map(Some),
            false => Ok(joined.metadata.state().topic_named(&TopicName::transactions()).map(|topic| topic.id)),
        }
    }

    async fn coordinate_transaction(
        self,
        context: Context,
        request: TransactionRequest,
    ) -> Result<TransactionResponse, ApiError> {
        transactions::coordinate(&self.session, request, work_until(context.deadline)).await
    }

    async fn commit_in_transaction(
        self,
        context: Context,
        request: InTransaction<TransactionOffsets>,
    ) -> Result<(), ApiError> {
        transactions::commit_offsets(&self.session, request, work_until(context.deadline)).await
    }

    async fn pending_offsets(
        self,
        context: Context,
        request: PendingOffsetsRequest,
    ) -> Result<Vec<PartitionId>, ApiError> {
        quorate_node_broker::transactions::pending_offsets(&self.session, request.group, work_until(context.deadline))
            .await
    }

    async fn partition_transactions(
        self,
        context: Context,
        partition: PartitionId,
    ) -> Result<PartitionTransactions, ApiError> {
        lookups::transactions(self.session.joined()?, partition, work_until(context.deadline)).await
    }

    async fn replica_transactions(self, _: Context, partition: PartitionId) -> Result<Vec<OpenTransaction>, ApiError> {
        lookups::replica_transactions(self.session.joined()?, partition)
    }

    async fn fetch_any(self, context: Context, request: FetchAnyRequest) -> Result<FetchAnyResponse, ApiError> {
        parked_fetches::fetch_any(&self.session, self.version, &self.parked, request, work_until(context.deadline))
            .await
    }

    async fn trim(self, context: Context, request: TrimRequest) -> Result<TrimResponse, ApiError> {
        trim::trim(
            self.session.joined()?,
            &self.session.access,
            request,
            trim::Trimmable::All,
            work_until(context.deadline),
        )
        .await
    }

    async fn compact(self, context: Context, request: CompactionRequest) -> Result<CompactionTicket, ApiError> {
        compaction::compact(self.session.joined()?, &self.session.access, request, work_until(context.deadline)).await
    }

    async fn compaction_info(self, _: Context, request: CompactionRequest) -> Result<CompactionInfo, ApiError> {
        compaction::compaction_info(self.session.joined()?, request)
    }

    async fn erasure(self, context: Context, request: ErasureRequest) -> Result<ErasureInfo, ApiError> {
        compaction::erasure(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn partition_count(self, context: Context, request: PartitionCountRequest) -> Result<u32, ApiError> {
        count::partition_count(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn conditions(self, _: Context) -> Result<Vec<Condition>, ApiError> {
        Ok(self.session.joined()?.conditions())
    }

    async fn authority(self, _: Context) -> Result<AuthorityInfo, ApiError> {
        certificates::authority(self.session.joined()?)
    }

    async fn certificate(self, _: Context) -> Result<CertificateInfo, ApiError> {
        certificates::certificate(self.session.joined()?)
    }

    async fn change_authority(self, context: Context, change: AuthorityChange) -> Result<u64, ApiError> {
        certificates::change_authority(
            self.session.joined()?,
            &self.session.access,
            change,
            work_until(context.deadline),
        )
        .await
    }

    async fn release_producer(self, context: Context, request: ReleaseRequest) -> Result<(), ApiError> {
        release_producer::release(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn security(self, context: Context, request: SecurityRequest) -> Result<SecurityResponse, ApiError> {
        let response = security::handle(self.session.joined()?, &self.session, request, work_until(context.deadline));
        Ok(response.await?.for_version(self.version))
    }

    async fn offsets(self, context: Context, request: OffsetsRequest) -> Result<OffsetsResponse, ApiError> {
        lookups::offsets(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn offset_at_timestamp(
        self,
        context: Context,
        request: TimestampRequest,
    ) -> Result<OffsetsResponse, ApiError> {
        lookups::offset_at_timestamp(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn record_ends(
        self,
        _: Context,
        partitions: Vec<PartitionId>,
    ) -> Result<Vec<(PartitionId, Range<u64>)>, ApiError> {
        let partitions = partitions.into_iter().take(limits::OFFSETS_PER_GROUP_MAX).collect();
        Ok(Box::pin(self.session.joined()?.record_ends(partitions)).await.into_iter().collect())
    }

    async fn arrival_times(self, context: Context, request: ArrivalTimesRequest) -> Result<Vec<Option<i64>>, ApiError> {
        lookups::arrival_times(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn mirrors(self, _: Context) -> Result<Vec<MirrorInfo>, ApiError> {
        admin::mirrors::list(self.session.joined()?, &self.session.access).await
    }

    async fn mirror_position(self, context: Context, partition: PartitionId) -> Result<MirrorPosition, ApiError> {
        Box::pin(mirrored::position(&self.session, partition, work_until(context.deadline))).await
    }

    async fn append_mirrored(self, _: Context, request: MirroredAppend) -> Result<u64, ApiError> {
        Box::pin(mirrored::append(&self.session, request)).await
    }

    async fn mirror_progress(self, context: Context, request: ProgressRequest) -> Result<ProgressResponse, ApiError> {
        let coordinators = &self.session.broker.coordinators;
        coordinators.mirror_progress(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn copy_offsets(self, context: Context, request: CopyOffsetsRequest) -> Result<Vec<TargetOffset>, ApiError> {
        let coordinators = &self.session.broker.coordinators;
        coordinators.copy_offsets(self.session.joined()?, request, work_until(context.deadline)).await
    }

    async fn promote_mirrors(self, context: Context, topics: Vec<MirrorPromotion>) -> Result<u64, ApiError> {
        admin::mirrors::promote(self.session.joined()?, &self.session.access, topics, work_until(context.deadline))
            .await
    }

    async fn arrival_time(self, context: Context, request: ArrivalRequest) -> Result<Option<i64>, ApiError> {
        lookups::arrival_time(self.session.joined()?, request, work_until(context.deadline)).await
    }
}

/// The part of the client's deadline that is reserved for sending the response.
const MARGIN: Duration = Duration::from_millis(100);
/// The same for a request whose negative result is sent only at the deadline, and is not retried.
const BACKUP_MARGIN: Duration = Duration::from_secs(2);

/// Returns the time by which the work for a request with this deadline must finish.
fn work_until(deadline: std::time::Instant) -> Instant {
    before(deadline, MARGIN)
}

fn before(deadline: std::time::Instant, margin: Duration) -> Instant {
    let left = deadline.saturating_duration_since(std::time::Instant::now());
    Instant::now() + left.saturating_sub(margin.min(left / 4))
}

# mypy: ignore-errors
from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class NodeRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_ROLE_UNSPECIFIED: _ClassVar[NodeRole]
    NODE_ROLE_LEADER: _ClassVar[NodeRole]
    NODE_ROLE_FOLLOWER: _ClassVar[NodeRole]
    NODE_ROLE_CANDIDATE: _ClassVar[NodeRole]
    NODE_ROLE_LEARNER: _ClassVar[NodeRole]
    NODE_ROLE_LEADER_WITHOUT_QUORUM: _ClassVar[NodeRole]

class AcceptableProblem(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ACCEPTABLE_PROBLEM_UNSPECIFIED: _ClassVar[AcceptableProblem]
    ACCEPTABLE_PROBLEM_FEWER_VOTERS: _ClassVar[AcceptableProblem]
    ACCEPTABLE_PROBLEM_NO_ARCHIVE: _ClassVar[AcceptableProblem]
    ACCEPTABLE_PROBLEM_EMPTY_START: _ClassVar[AcceptableProblem]
    ACCEPTABLE_PROBLEM_NEW_ADDRESS: _ClassVar[AcceptableProblem]
    ACCEPTABLE_PROBLEM_BOTH_SITES: _ClassVar[AcceptableProblem]
NODE_ROLE_UNSPECIFIED: NodeRole
NODE_ROLE_LEADER: NodeRole
NODE_ROLE_FOLLOWER: NodeRole
NODE_ROLE_CANDIDATE: NodeRole
NODE_ROLE_LEARNER: NodeRole
NODE_ROLE_LEADER_WITHOUT_QUORUM: NodeRole
ACCEPTABLE_PROBLEM_UNSPECIFIED: AcceptableProblem
ACCEPTABLE_PROBLEM_FEWER_VOTERS: AcceptableProblem
ACCEPTABLE_PROBLEM_NO_ARCHIVE: AcceptableProblem
ACCEPTABLE_PROBLEM_EMPTY_START: AcceptableProblem
ACCEPTABLE_PROBLEM_NEW_ADDRESS: AcceptableProblem
ACCEPTABLE_PROBLEM_BOTH_SITES: AcceptableProblem

class GetStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Member(_message.Message):
    __slots__ = ("node_id", "peer_address", "client_address", "voter", "matched_index", "answers")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    MATCHED_INDEX_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    peer_address: str
    client_address: str
    voter: bool
    matched_index: int
    answers: bool
    def __init__(self, node_id: _Optional[int] = ..., peer_address: _Optional[str] = ..., client_address: _Optional[str] = ..., voter: bool = ..., matched_index: _Optional[int] = ..., answers: bool = ...) -> None: ...

class GetStatusResponse(_message.Message):
    __slots__ = ("cluster_id", "node_id", "role", "leader_id", "term", "last_log_index", "committed_index", "applied_index", "checkpoint_index", "state_digest", "members", "version", "feature_level", "durable_index", "first_log_index", "log_syncs", "log_entries_synced", "nodes_without_room", "states_equal_index", "states_disputed", "scrub_rounds", "scrub_last_round_ms", "removed", "members_of_other_clusters", "redis_address", "engine", "clock_offset_ms", "cluster_time_offset_ms", "archive_lag_ms", "archive_problems", "hold", "health_facts", "unoptimised")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_INDEX_FIELD_NUMBER: _ClassVar[int]
    STATE_DIGEST_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    DURABLE_INDEX_FIELD_NUMBER: _ClassVar[int]
    FIRST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    LOG_SYNCS_FIELD_NUMBER: _ClassVar[int]
    LOG_ENTRIES_SYNCED_FIELD_NUMBER: _ClassVar[int]
    NODES_WITHOUT_ROOM_FIELD_NUMBER: _ClassVar[int]
    STATES_EQUAL_INDEX_FIELD_NUMBER: _ClassVar[int]
    STATES_DISPUTED_FIELD_NUMBER: _ClassVar[int]
    SCRUB_ROUNDS_FIELD_NUMBER: _ClassVar[int]
    SCRUB_LAST_ROUND_MS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_OF_OTHER_CLUSTERS_FIELD_NUMBER: _ClassVar[int]
    REDIS_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ENGINE_FIELD_NUMBER: _ClassVar[int]
    CLOCK_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_TIME_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_LAG_MS_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    HOLD_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FACTS_FIELD_NUMBER: _ClassVar[int]
    UNOPTIMISED_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node_id: int
    role: NodeRole
    leader_id: int
    term: int
    last_log_index: int
    committed_index: int
    applied_index: int
    checkpoint_index: int
    state_digest: str
    members: _containers.RepeatedCompositeFieldContainer[Member]
    version: str
    feature_level: int
    durable_index: int
    first_log_index: int
    log_syncs: int
    log_entries_synced: int
    nodes_without_room: _containers.RepeatedScalarFieldContainer[int]
    states_equal_index: int
    states_disputed: str
    scrub_rounds: int
    scrub_last_round_ms: int
    removed: bool
    members_of_other_clusters: _containers.RepeatedScalarFieldContainer[int]
    redis_address: str
    engine: str
    clock_offset_ms: int
    cluster_time_offset_ms: int
    archive_lag_ms: int
    archive_problems: _containers.RepeatedScalarFieldContainer[str]
    hold: str
    health_facts: _containers.RepeatedCompositeFieldContainer[HealthFacts]
    unoptimised: bool
    def __init__(self, cluster_id: _Optional[str] = ..., node_id: _Optional[int] = ..., role: _Optional[_Union[NodeRole, str]] = ..., leader_id: _Optional[int] = ..., term: _Optional[int] = ..., last_log_index: _Optional[int] = ..., committed_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., checkpoint_index: _Optional[int] = ..., state_digest: _Optional[str] = ..., members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., version: _Optional[str] = ..., feature_level: _Optional[int] = ..., durable_index: _Optional[int] = ..., first_log_index: _Optional[int] = ..., log_syncs: _Optional[int] = ..., log_entries_synced: _Optional[int] = ..., nodes_without_room: _Optional[_Iterable[int]] = ..., states_equal_index: _Optional[int] = ..., states_disputed: _Optional[str] = ..., scrub_rounds: _Optional[int] = ..., scrub_last_round_ms: _Optional[int] = ..., removed: bool = ..., members_of_other_clusters: _Optional[_Iterable[int]] = ..., redis_address: _Optional[str] = ..., engine: _Optional[str] = ..., clock_offset_ms: _Optional[int] = ..., cluster_time_offset_ms: _Optional[int] = ..., archive_lag_ms: _Optional[int] = ..., archive_problems: _Optional[_Iterable[str]] = ..., hold: _Optional[str] = ..., health_facts: _Optional[_Iterable[_Union[HealthFacts, _Mapping]]] = ..., unoptimised: bool = ...) -> None: ...

class HealthFacts(_message.Message):
    __slots__ = ("node_id", "leader_id", "term", "last_log_index", "applied_index", "state_digest", "members", "nodes_without_room", "states_disputed", "removed", "members_of_other_clusters", "clock_offset_ms", "cluster_time_offset_ms", "archive_problems", "held", "reached_members", "unreachable_members", "flags", "expected_voters", "hold_reason", "standby_nodes", "missing_standby_nodes", "former_cluster_id", "node_problems", "request_key_bytes", "request_key_bytes_max", "disk_missing_bytes", "largest_streams", "slow_disk", "preferred_leader", "unfinished_upgrade", "disk_exhausted", "data_to_delete_bytes", "final_deletions_index", "finalization_waits_for", "archive_keeps_deleted_ms", "quota_problems", "group_problems")
    class FlagsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class MissingStandbyNodesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    STATE_DIGEST_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    NODES_WITHOUT_ROOM_FIELD_NUMBER: _ClassVar[int]
    STATES_DISPUTED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_OF_OTHER_CLUSTERS_FIELD_NUMBER: _ClassVar[int]
    CLOCK_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_TIME_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    REACHED_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    FLAGS_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_VOTERS_FIELD_NUMBER: _ClassVar[int]
    HOLD_REASON_FIELD_NUMBER: _ClassVar[int]
    STANDBY_NODES_FIELD_NUMBER: _ClassVar[int]
    MISSING_STANDBY_NODES_FIELD_NUMBER: _ClassVar[int]
    FORMER_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_KEY_BYTES_FIELD_NUMBER: _ClassVar[int]
    REQUEST_KEY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    DISK_MISSING_BYTES_FIELD_NUMBER: _ClassVar[int]
    LARGEST_STREAMS_FIELD_NUMBER: _ClassVar[int]
    SLOW_DISK_FIELD_NUMBER: _ClassVar[int]
    PREFERRED_LEADER_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_UPGRADE_FIELD_NUMBER: _ClassVar[int]
    DISK_EXHAUSTED_FIELD_NUMBER: _ClassVar[int]
    DATA_TO_DELETE_BYTES_FIELD_NUMBER: _ClassVar[int]
    FINAL_DELETIONS_INDEX_FIELD_NUMBER: _ClassVar[int]
    FINALIZATION_WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_KEEPS_DELETED_MS_FIELD_NUMBER: _ClassVar[int]
    QUOTA_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    GROUP_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    leader_id: int
    term: int
    last_log_index: int
    applied_index: int
    state_digest: str
    members: _containers.RepeatedCompositeFieldContainer[Member]
    nodes_without_room: _containers.RepeatedScalarFieldContainer[int]
    states_disputed: str
    removed: bool
    members_of_other_clusters: _containers.RepeatedScalarFieldContainer[int]
    clock_offset_ms: int
    cluster_time_offset_ms: int
    archive_problems: _containers.RepeatedScalarFieldContainer[str]
    held: bool
    reached_members: _containers.RepeatedScalarFieldContainer[int]
    unreachable_members: _containers.RepeatedScalarFieldContainer[int]
    flags: _containers.ScalarMap[str, str]
    expected_voters: int
    hold_reason: str
    standby_nodes: int
    missing_standby_nodes: _containers.ScalarMap[str, str]
    former_cluster_id: str
    node_problems: _containers.RepeatedScalarFieldContainer[str]
    request_key_bytes: int
    request_key_bytes_max: int
    disk_missing_bytes: int
    largest_streams: _containers.RepeatedCompositeFieldContainer[StreamSize]
    slow_disk: bool
    preferred_leader: bool
    unfinished_upgrade: str
    disk_exhausted: bool
    data_to_delete_bytes: int
    final_deletions_index: int
    finalization_waits_for: str
    archive_keeps_deleted_ms: int
    quota_problems: _containers.RepeatedScalarFieldContainer[str]
    group_problems: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node_id: _Optional[int] = ..., leader_id: _Optional[int] = ..., term: _Optional[int] = ..., last_log_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., state_digest: _Optional[str] = ..., members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., nodes_without_room: _Optional[_Iterable[int]] = ..., states_disputed: _Optional[str] = ..., removed: bool = ..., members_of_other_clusters: _Optional[_Iterable[int]] = ..., clock_offset_ms: _Optional[int] = ..., cluster_time_offset_ms: _Optional[int] = ..., archive_problems: _Optional[_Iterable[str]] = ..., held: bool = ..., reached_members: _Optional[_Iterable[int]] = ..., unreachable_members: _Optional[_Iterable[int]] = ..., flags: _Optional[_Mapping[str, str]] = ..., expected_voters: _Optional[int] = ..., hold_reason: _Optional[str] = ..., standby_nodes: _Optional[int] = ..., missing_standby_nodes: _Optional[_Mapping[str, str]] = ..., former_cluster_id: _Optional[str] = ..., node_problems: _Optional[_Iterable[str]] = ..., request_key_bytes: _Optional[int] = ..., request_key_bytes_max: _Optional[int] = ..., disk_missing_bytes: _Optional[int] = ..., largest_streams: _Optional[_Iterable[_Union[StreamSize, _Mapping]]] = ..., slow_disk: bool = ..., preferred_leader: bool = ..., unfinished_upgrade: _Optional[str] = ..., disk_exhausted: bool = ..., data_to_delete_bytes: _Optional[int] = ..., final_deletions_index: _Optional[int] = ..., finalization_waits_for: _Optional[str] = ..., archive_keeps_deleted_ms: _Optional[int] = ..., quota_problems: _Optional[_Iterable[str]] = ..., group_problems: _Optional[_Iterable[str]] = ...) -> None: ...

class StreamSize(_message.Message):
    __slots__ = ("stream", "db", "bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    DB_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    db: int
    bytes: int
    def __init__(self, stream: _Optional[str] = ..., db: _Optional[int] = ..., bytes: _Optional[int] = ...) -> None: ...

class AddLearnerRequest(_message.Message):
    __slots__ = ("node_id", "peer_address")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    peer_address: str
    def __init__(self, node_id: _Optional[int] = ..., peer_address: _Optional[str] = ...) -> None: ...

class AddLearnerResponse(_message.Message):
    __slots__ = ("members",)
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    members: _containers.RepeatedCompositeFieldContainer[Member]
    def __init__(self, members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ...) -> None: ...

class ChangeVotersRequest(_message.Message):
    __slots__ = ("add_node_ids", "remove_node_ids", "wait")
    ADD_NODE_IDS_FIELD_NUMBER: _ClassVar[int]
    REMOVE_NODE_IDS_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    add_node_ids: _containers.RepeatedScalarFieldContainer[int]
    remove_node_ids: _containers.RepeatedScalarFieldContainer[int]
    wait: _duration_pb2.Duration
    def __init__(self, add_node_ids: _Optional[_Iterable[int]] = ..., remove_node_ids: _Optional[_Iterable[int]] = ..., wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class ChangeVotersResponse(_message.Message):
    __slots__ = ("members",)
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    members: _containers.RepeatedCompositeFieldContainer[Member]
    def __init__(self, members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ...) -> None: ...

class TransferLeaderRequest(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class TransferLeaderResponse(_message.Message):
    __slots__ = ("term",)
    TERM_FIELD_NUMBER: _ClassVar[int]
    term: int
    def __init__(self, term: _Optional[int] = ...) -> None: ...

class AcceptProblemRequest(_message.Message):
    __slots__ = ("problem",)
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    problem: AcceptableProblem
    def __init__(self, problem: _Optional[_Union[AcceptableProblem, str]] = ...) -> None: ...

class AcceptProblemResponse(_message.Message):
    __slots__ = ("accepted",)
    ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    accepted: bool
    def __init__(self, accepted: bool = ...) -> None: ...

class FinishUpgradeRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FinishUpgradeResponse(_message.Message):
    __slots__ = ("changed",)
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    def __init__(self, changed: bool = ...) -> None: ...

class FinalizeDeletionsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FinalizeDeletionsResponse(_message.Message):
    __slots__ = ("log_index",)
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    log_index: int
    def __init__(self, log_index: _Optional[int] = ...) -> None: ...

class GetDeletionsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetDeletionsResponse(_message.Message):
    __slots__ = ("log_index", "unix_ms", "unfinished_nodes", "archive_final_unix_ms", "streams_with_copies", "streams_with_copies_count")
    class UnfinishedNodesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: str
        def __init__(self, key: _Optional[int] = ..., value: _Optional[str] = ...) -> None: ...
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_NODES_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FINAL_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    STREAMS_WITH_COPIES_FIELD_NUMBER: _ClassVar[int]
    STREAMS_WITH_COPIES_COUNT_FIELD_NUMBER: _ClassVar[int]
    log_index: int
    unix_ms: int
    unfinished_nodes: _containers.ScalarMap[int, str]
    archive_final_unix_ms: int
    streams_with_copies: _containers.RepeatedCompositeFieldContainer[StreamWithCopies]
    streams_with_copies_count: int
    def __init__(self, log_index: _Optional[int] = ..., unix_ms: _Optional[int] = ..., unfinished_nodes: _Optional[_Mapping[int, str]] = ..., archive_final_unix_ms: _Optional[int] = ..., streams_with_copies: _Optional[_Iterable[_Union[StreamWithCopies, _Mapping]]] = ..., streams_with_copies_count: _Optional[int] = ...) -> None: ...

class StreamWithCopies(_message.Message):
    __slots__ = ("stream", "kind")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    stream: str
    kind: str
    def __init__(self, stream: _Optional[str] = ..., kind: _Optional[str] = ...) -> None: ...

class GetBugReportRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetBugReportResponse(_message.Message):
    __slots__ = ("sections",)
    class SectionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SECTIONS_FIELD_NUMBER: _ClassVar[int]
    sections: _containers.ScalarMap[str, str]
    def __init__(self, sections: _Optional[_Mapping[str, str]] = ...) -> None: ...

class BackupRequest(_message.Message):
    __slots__ = ("without_offloaded",)
    WITHOUT_OFFLOADED_FIELD_NUMBER: _ClassVar[int]
    without_offloaded: bool
    def __init__(self, without_offloaded: bool = ...) -> None: ...

class BackupResponse(_message.Message):
    __slots__ = ("preparing", "header", "chunk", "end")
    PREPARING_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    preparing: bool
    header: BackupHeader
    chunk: BackupChunk
    end: BackupEnd
    def __init__(self, preparing: bool = ..., header: _Optional[_Union[BackupHeader, _Mapping]] = ..., chunk: _Optional[_Union[BackupChunk, _Mapping]] = ..., end: _Optional[_Union[BackupEnd, _Mapping]] = ...) -> None: ...

class BackupHeader(_message.Message):
    __slots__ = ("cluster_id", "log_index", "length", "needs_segments")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    NEEDS_SEGMENTS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    log_index: int
    length: int
    needs_segments: bool
    def __init__(self, cluster_id: _Optional[str] = ..., log_index: _Optional[int] = ..., length: _Optional[int] = ..., needs_segments: bool = ...) -> None: ...

class BackupChunk(_message.Message):
    __slots__ = ("offset", "data", "crc32c")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    CRC32C_FIELD_NUMBER: _ClassVar[int]
    offset: int
    data: bytes
    crc32c: int
    def __init__(self, offset: _Optional[int] = ..., data: _Optional[bytes] = ..., crc32c: _Optional[int] = ...) -> None: ...

class BackupEnd(_message.Message):
    __slots__ = ("length",)
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    length: int
    def __init__(self, length: _Optional[int] = ...) -> None: ...

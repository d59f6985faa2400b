# mypy: ignore-errors
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SwitchStep(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SWITCH_STEP_UNSPECIFIED: _ClassVar[SwitchStep]
    SWITCH_STEP_STOP: _ClassVar[SwitchStep]
    SWITCH_STEP_CATCH_UP: _ClassVar[SwitchStep]
    SWITCH_STEP_HAND_OVER: _ClassVar[SwitchStep]
    SWITCH_STEP_TAKE_OVER: _ClassVar[SwitchStep]
    SWITCH_STEP_ABORT: _ClassVar[SwitchStep]
    SWITCH_STEP_FORCE_ABORT: _ClassVar[SwitchStep]
SWITCH_STEP_UNSPECIFIED: SwitchStep
SWITCH_STEP_STOP: SwitchStep
SWITCH_STEP_CATCH_UP: SwitchStep
SWITCH_STEP_HAND_OVER: SwitchStep
SWITCH_STEP_TAKE_OVER: SwitchStep
SWITCH_STEP_ABORT: SwitchStep
SWITCH_STEP_FORCE_ABORT: SwitchStep

class Progress(_message.Message):
    __slots__ = ("text",)
    TEXT_FIELD_NUMBER: _ClassVar[int]
    text: str
    def __init__(self, text: _Optional[str] = ...) -> None: ...

class RestorePoint(_message.Message):
    __slots__ = ("log_index", "unix_ms")
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    log_index: int
    unix_ms: int
    def __init__(self, log_index: _Optional[int] = ..., unix_ms: _Optional[int] = ...) -> None: ...

class RestoreWindow(_message.Message):
    __slots__ = ("first", "last")
    FIRST_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    first: RestorePoint
    last: RestorePoint
    def __init__(self, first: _Optional[_Union[RestorePoint, _Mapping]] = ..., last: _Optional[_Union[RestorePoint, _Mapping]] = ...) -> None: ...

class GetArchiveRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetArchiveResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: ArchiveContent
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[ArchiveContent, _Mapping]] = ...) -> None: ...

class ArchiveContent(_message.Message):
    __slots__ = ("location", "cluster_id", "windows", "bases", "bytes", "other_cluster_ids", "problems")
    LOCATION_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    WINDOWS_FIELD_NUMBER: _ClassVar[int]
    BASES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    OTHER_CLUSTER_IDS_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    location: str
    cluster_id: str
    windows: _containers.RepeatedCompositeFieldContainer[RestoreWindow]
    bases: int
    bytes: int
    other_cluster_ids: _containers.RepeatedScalarFieldContainer[str]
    problems: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, location: _Optional[str] = ..., cluster_id: _Optional[str] = ..., windows: _Optional[_Iterable[_Union[RestoreWindow, _Mapping]]] = ..., bases: _Optional[int] = ..., bytes: _Optional[int] = ..., other_cluster_ids: _Optional[_Iterable[str]] = ..., problems: _Optional[_Iterable[str]] = ...) -> None: ...

class VerifyArchiveRequest(_message.Message):
    __slots__ = ("all",)
    ALL_FIELD_NUMBER: _ClassVar[int]
    all: bool
    def __init__(self, all: bool = ...) -> None: ...

class VerifyArchiveResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: Verification
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[Verification, _Mapping]] = ...) -> None: ...

class Verification(_message.Message):
    __slots__ = ("window", "log_entries", "digests_compared")
    WINDOW_FIELD_NUMBER: _ClassVar[int]
    LOG_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    DIGESTS_COMPARED_FIELD_NUMBER: _ClassVar[int]
    window: RestoreWindow
    log_entries: int
    digests_compared: int
    def __init__(self, window: _Optional[_Union[RestoreWindow, _Mapping]] = ..., log_entries: _Optional[int] = ..., digests_compared: _Optional[int] = ...) -> None: ...

class ArchiveSource(_message.Message):
    __slots__ = ("location", "cluster_id")
    LOCATION_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    location: str
    cluster_id: str
    def __init__(self, location: _Optional[str] = ..., cluster_id: _Optional[str] = ...) -> None: ...

class GetHistoryRequest(_message.Message):
    __slots__ = ("key", "database", "since_unix_ms", "all_keys", "source")
    KEY_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    ALL_KEYS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    database: int
    since_unix_ms: int
    all_keys: bool
    source: ArchiveSource
    def __init__(self, key: _Optional[bytes] = ..., database: _Optional[int] = ..., since_unix_ms: _Optional[int] = ..., all_keys: bool = ..., source: _Optional[_Union[ArchiveSource, _Mapping]] = ...) -> None: ...

class GetHistoryResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: History
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[History, _Mapping]] = ...) -> None: ...

class History(_message.Message):
    __slots__ = ("events", "omitted", "searched", "problems", "exists", "all_keys")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    OMITTED_FIELD_NUMBER: _ClassVar[int]
    SEARCHED_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    ALL_KEYS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[HistoryEvent]
    omitted: int
    searched: _containers.RepeatedCompositeFieldContainer[RestoreWindow]
    problems: _containers.RepeatedScalarFieldContainer[str]
    exists: bool
    all_keys: bool
    def __init__(self, events: _Optional[_Iterable[_Union[HistoryEvent, _Mapping]]] = ..., omitted: _Optional[int] = ..., searched: _Optional[_Iterable[_Union[RestoreWindow, _Mapping]]] = ..., problems: _Optional[_Iterable[str]] = ..., exists: bool = ..., all_keys: bool = ...) -> None: ...

class HistoryEvent(_message.Message):
    __slots__ = ("at", "command", "effect", "removed", "commands", "user", "address", "key", "database", "keys", "undo")
    AT_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    COMMANDS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    at: RestorePoint
    command: str
    effect: str
    removed: int
    commands: int
    user: str
    address: str
    key: bytes
    database: int
    keys: int
    undo: KeySelection
    def __init__(self, at: _Optional[_Union[RestorePoint, _Mapping]] = ..., command: _Optional[str] = ..., effect: _Optional[str] = ..., removed: _Optional[int] = ..., commands: _Optional[int] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., key: _Optional[bytes] = ..., database: _Optional[int] = ..., keys: _Optional[int] = ..., undo: _Optional[_Union[KeySelection, _Mapping]] = ...) -> None: ...

class RecoverKeyRequest(_message.Message):
    __slots__ = ("key", "database", "target", "before_unix_ms", "before_log_index", "source")
    KEY_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    BEFORE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    database: int
    target: bytes
    before_unix_ms: int
    before_log_index: int
    source: ArchiveSource
    def __init__(self, key: _Optional[bytes] = ..., database: _Optional[int] = ..., target: _Optional[bytes] = ..., before_unix_ms: _Optional[int] = ..., before_log_index: _Optional[int] = ..., source: _Optional[_Union[ArchiveSource, _Mapping]] = ...) -> None: ...

class RecoverKeyResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: Recovery
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[Recovery, _Mapping]] = ...) -> None: ...

class Recovery(_message.Message):
    __slots__ = ("key_type", "length", "groups", "was_present", "notes")
    FROM_FIELD_NUMBER: _ClassVar[int]
    KEY_TYPE_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    WAS_PRESENT_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    key_type: str
    length: int
    groups: int
    was_present: bool
    notes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, key_type: _Optional[str] = ..., length: _Optional[int] = ..., groups: _Optional[int] = ..., was_present: bool = ..., notes: _Optional[_Iterable[str]] = ..., **kwargs) -> None: ...

class KeySelection(_message.Message):
    __slots__ = ("database", "key", "pattern", "of_command")
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    OF_COMMAND_FIELD_NUMBER: _ClassVar[int]
    database: int
    key: bytes
    pattern: bytes
    of_command: bool
    def __init__(self, database: _Optional[int] = ..., key: _Optional[bytes] = ..., pattern: _Optional[bytes] = ..., of_command: bool = ...) -> None: ...

class UndoRequest(_message.Message):
    __slots__ = ("selection", "before_unix_ms", "before_log_index", "merge", "dry_run", "source")
    SELECTION_FIELD_NUMBER: _ClassVar[int]
    BEFORE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    MERGE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    selection: KeySelection
    before_unix_ms: int
    before_log_index: int
    merge: bool
    dry_run: bool
    source: ArchiveSource
    def __init__(self, selection: _Optional[_Union[KeySelection, _Mapping]] = ..., before_unix_ms: _Optional[int] = ..., before_log_index: _Optional[int] = ..., merge: bool = ..., dry_run: bool = ..., source: _Optional[_Union[ArchiveSource, _Mapping]] = ...) -> None: ...

class UndoResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: Undone
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[Undone, _Mapping]] = ...) -> None: ...

class Undone(_message.Message):
    __slots__ = ("keys", "recovered", "merged", "unchanged", "conflicts")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    RECOVERED_FIELD_NUMBER: _ClassVar[int]
    MERGED_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[UndoneKey]
    recovered: int
    merged: int
    unchanged: int
    conflicts: int
    def __init__(self, keys: _Optional[_Iterable[_Union[UndoneKey, _Mapping]]] = ..., recovered: _Optional[int] = ..., merged: _Optional[int] = ..., unchanged: _Optional[int] = ..., conflicts: _Optional[int] = ...) -> None: ...

class UndoneKey(_message.Message):
    __slots__ = ("key", "database", "key_type", "log_index", "outcome", "restored", "notes")
    KEY_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    KEY_TYPE_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    database: int
    key_type: str
    log_index: int
    outcome: str
    restored: int
    notes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, key: _Optional[bytes] = ..., database: _Optional[int] = ..., key_type: _Optional[str] = ..., log_index: _Optional[int] = ..., outcome: _Optional[str] = ..., restored: _Optional[int] = ..., notes: _Optional[_Iterable[str]] = ...) -> None: ...

class ListAuditRecordsRequest(_message.Message):
    __slots__ = ("since_unix_ms", "before_unix_ms", "count")
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    since_unix_ms: int
    before_unix_ms: int
    count: int
    def __init__(self, since_unix_ms: _Optional[int] = ..., before_unix_ms: _Optional[int] = ..., count: _Optional[int] = ...) -> None: ...

class ListAuditRecordsResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: AuditRecords
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[AuditRecords, _Mapping]] = ...) -> None: ...

class AuditRecords(_message.Message):
    __slots__ = ("records", "more")
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    records: _containers.RepeatedCompositeFieldContainer[AuditRecord]
    more: bool
    def __init__(self, records: _Optional[_Iterable[_Union[AuditRecord, _Mapping]]] = ..., more: bool = ...) -> None: ...

class AuditRecord(_message.Message):
    __slots__ = ("unix_ms", "user", "address", "protocol", "command", "key", "database", "detail", "removed", "log_index", "outcome", "omitted", "keys")
    UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    OMITTED_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    unix_ms: int
    user: str
    address: str
    protocol: str
    command: str
    key: str
    database: int
    detail: str
    removed: int
    log_index: int
    outcome: str
    omitted: int
    keys: int
    def __init__(self, unix_ms: _Optional[int] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., protocol: _Optional[str] = ..., command: _Optional[str] = ..., key: _Optional[str] = ..., database: _Optional[int] = ..., detail: _Optional[str] = ..., removed: _Optional[int] = ..., log_index: _Optional[int] = ..., outcome: _Optional[str] = ..., omitted: _Optional[int] = ..., keys: _Optional[int] = ...) -> None: ...

class ReleaseRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReleaseResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: Released
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[Released, _Mapping]] = ...) -> None: ...

class Released(_message.Message):
    __slots__ = ("was_held", "was_standby", "at", "problem")
    WAS_HELD_FIELD_NUMBER: _ClassVar[int]
    WAS_STANDBY_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    was_held: bool
    was_standby: bool
    at: RestorePoint
    problem: str
    def __init__(self, was_held: bool = ..., was_standby: bool = ..., at: _Optional[_Union[RestorePoint, _Mapping]] = ..., problem: _Optional[str] = ...) -> None: ...

class LocalLimits(_message.Message):
    __slots__ = ("max_age_ms", "max_bytes")
    MAX_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    max_age_ms: int
    max_bytes: int
    def __init__(self, max_age_ms: _Optional[int] = ..., max_bytes: _Optional[int] = ...) -> None: ...

class ConfigureOffloadRequest(_message.Message):
    __slots__ = ("stream", "database", "limits")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    stream: bytes
    database: int
    limits: LocalLimits
    def __init__(self, stream: _Optional[bytes] = ..., database: _Optional[int] = ..., limits: _Optional[_Union[LocalLimits, _Mapping]] = ...) -> None: ...

class ConfigureOffloadResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: OffloadInfo
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[OffloadInfo, _Mapping]] = ...) -> None: ...

class OffloadInfo(_message.Message):
    __slots__ = ("limits", "local_entries", "local_bytes", "offloaded_entries", "offloaded_bytes", "segments")
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    LOCAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    OFFLOADED_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    OFFLOADED_BYTES_FIELD_NUMBER: _ClassVar[int]
    SEGMENTS_FIELD_NUMBER: _ClassVar[int]
    limits: LocalLimits
    local_entries: int
    local_bytes: int
    offloaded_entries: int
    offloaded_bytes: int
    segments: int
    def __init__(self, limits: _Optional[_Union[LocalLimits, _Mapping]] = ..., local_entries: _Optional[int] = ..., local_bytes: _Optional[int] = ..., offloaded_entries: _Optional[int] = ..., offloaded_bytes: _Optional[int] = ..., segments: _Optional[int] = ...) -> None: ...

class SiteSwitch(_message.Message):
    __slots__ = ("successor_id", "standby", "log_index", "is_final")
    SUCCESSOR_ID_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    IS_FINAL_FIELD_NUMBER: _ClassVar[int]
    successor_id: str
    standby: str
    log_index: int
    is_final: bool
    def __init__(self, successor_id: _Optional[str] = ..., standby: _Optional[str] = ..., log_index: _Optional[int] = ..., is_final: bool = ...) -> None: ...

class SwitchSiteRequest(_message.Message):
    __slots__ = ("step", "cluster_id", "site_switch")
    STEP_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    SITE_SWITCH_FIELD_NUMBER: _ClassVar[int]
    step: SwitchStep
    cluster_id: str
    site_switch: SiteSwitch
    def __init__(self, step: _Optional[_Union[SwitchStep, str]] = ..., cluster_id: _Optional[str] = ..., site_switch: _Optional[_Union[SiteSwitch, _Mapping]] = ...) -> None: ...

class SwitchSiteResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: Progress
    result: Site
    def __init__(self, progress: _Optional[_Union[Progress, _Mapping]] = ..., result: _Optional[_Union[Site, _Mapping]] = ...) -> None: ...

class Site(_message.Message):
    __slots__ = ("cluster_id", "standby", "log_index", "site_switch", "source_seen_ms")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    SITE_SWITCH_FIELD_NUMBER: _ClassVar[int]
    SOURCE_SEEN_MS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    standby: str
    log_index: int
    site_switch: SiteSwitch
    source_seen_ms: int
    def __init__(self, cluster_id: _Optional[str] = ..., standby: _Optional[str] = ..., log_index: _Optional[int] = ..., site_switch: _Optional[_Union[SiteSwitch, _Mapping]] = ..., source_seen_ms: _Optional[int] = ...) -> None: ...

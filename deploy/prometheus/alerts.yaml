# Alerts for Millstream. The job of Prometheus that reads the nodes must be named millstream;
# see docs/operations/monitoring.md.
# Clusters are distinguished by the labels that targets have in Kubernetes.
groups:
  - name: millstream
    rules:
      - alert: MillstreamNodeDown
        expr: up{job="millstream"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "A cluster of three serves while two nodes run. Look at the log of this one."
          runbook: "docs/operations/alerts.md#millstreamnodedown"
      # Also for a node that Prometheus still reaches, or that is no longer among its targets.
      - alert: MillstreamMemberDown
        expr: max by (job, namespace, app_kubernetes_io_instance, member) (millstream_member_answers) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.member }} does not answer the leader"
          description: "Start its node, or restore its network. If it is lost, replace it."
          runbook: "docs/operations/alerts.md#millstreammemberdown"
      - alert: MillstreamNoFailureTolerated
        expr: |
          max by (job, namespace, app_kubernetes_io_instance) (
            millstream_failures_tolerated and sum without (role) (millstream_members) >= 3
          ) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has three or more members, but would not survive the loss of a voter"
          description: "`millstream cluster health` names the members that are down or have no vote. Start the former, and give the latter a vote with `millstream cluster promote`."
          runbook: "docs/operations/alerts.md#millstreamnofailuretolerated"
      # Long enough to replace a node after its removal.
      - alert: MillstreamFewerVoters
        expr: max by (job, namespace, app_kubernetes_io_instance) (millstream_problems{kind="voters"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has fewer voters than it has had"
          description: "Add and promote nodes, or run `millstream cluster accept fewer-voters` if that is intended."
          runbook: "docs/operations/alerts.md#millstreamfewervoters"
      - alert: MillstreamMemberUnreachable
        expr: max by (job, namespace, app_kubernetes_io_instance) (millstream_problems{kind="connection"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A member cannot connect to another one that runs"
          description: "`millstream cluster health` names them."
          runbook: "docs/operations/alerts.md#millstreammemberunreachable"
      # Long enough to change a flag node by node.
      - alert: MillstreamFlagsDiffer
        expr: max by (job, namespace, app_kubernetes_io_instance) (millstream_problems{kind="flag"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The members differ in a flag that must agree"
          description: "`millstream cluster health` names the flag and its values. Restart the nodes that have the wrong one."
          runbook: "docs/operations/alerts.md#millstreamflagsdiffer"
      # For the problems that have no alert of their own, such as ignored certificate files. A standby has MillstreamStandbyNodeMissing.
      - alert: MillstreamMemberDegraded
        expr: |
          max by (job, namespace, app_kubernetes_io_instance) (
            millstream_problems{kind="member"} unless ignoring (kind) millstream_standby_source_stale
          ) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A member needs attention"
          description: "`millstream cluster health` names the node and the cause."
          runbook: "docs/operations/alerts.md#millstreammemberdegraded"
      - alert: MillstreamNoLeader
        expr: |
          max by (job, namespace, app_kubernetes_io_instance) (millstream_has_leader) == 0
            or sum by (job, namespace, app_kubernetes_io_instance) (up{job="millstream"}) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no leader and serves no calls"
          description: "An election needs a majority of the voters. Start the missing nodes, or restore their network."
          runbook: "docs/operations/alerts.md#millstreamnoleader"
      # A pod without an address is no target, so it does not even have `up`.
      - alert: MillstreamClusterMissing
        expr: |
          count by (job, namespace, app_kubernetes_io_instance) (last_over_time(up{job="millstream"}[1d]))
            unless count by (job, namespace, app_kubernetes_io_instance) (up{job="millstream"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of the cluster is a target of Prometheus any more"
          description: "Its pods may be deleted, or wait for a machine or a volume. No other alert can fire for this cluster."
          runbook: "docs/operations/alerts.md#millstreamclustermissing"
      # A rolling restart of five nodes causes up to five.
      - alert: MillstreamFrequentElections
        expr: max by (job, namespace, app_kubernetes_io_instance) (changes(millstream_term[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "The cluster has had {{ $value }} elections within 15 minutes"
          description: "Calls wait during each one. Look for nodes that restart or lack CPU time, and for lost packets."
          runbook: "docs/operations/alerts.md#millstreamfrequentelections"
      # A few failed scrapes must not begin the day again.
      - alert: MillstreamUpgradeUnfinished
        expr: max by (job, namespace, app_kubernetes_io_instance) (last_over_time(millstream_upgrade_unfinished[10m])) > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "An upgrade has been unfinished for a day"
          description: "Run `millstream cluster finish-upgrade`, or go back to the previous version."
          runbook: "docs/operations/alerts.md#millstreamupgradeunfinished"
      - alert: MillstreamCommitsStalled
        expr: |
          millstream_is_leader == 1
            and on (instance) millstream_log_index{position="last"} > ignoring (position) millstream_log_index{position="committed"}
            and on (instance) changes(millstream_log_index{position="committed"}[2m]) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} leads and commits nothing"
          description: "The other nodes do not store its entries: look at their disks and their network."
          runbook: "docs/operations/alerts.md#millstreamcommitsstalled"
      - alert: MillstreamMemberBehind
        expr: millstream_member_lag_entries > 100000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.member }} lacks {{ $value }} entries of the log"
          description: "If another node fails, writes may have to wait for this member. Its disk or network may be too slow."
          runbook: "docs/operations/alerts.md#millstreammemberbehind"
      - alert: MillstreamClockOffset
        expr: millstream_clock_offset_seconds > 2 or millstream_clock_offset_seconds < -2
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the cluster's time by {{ $value | humanizeDuration }}"
          description: "A positive difference means that it is ahead. Check its time synchronization."
          runbook: "docs/operations/alerts.md#millstreamclockoffset"
      - alert: MillstreamClusterTimeOffset
        expr: max by (job, namespace, app_kubernetes_io_instance) (abs(millstream_cluster_time_offset_seconds)) > 2
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The cluster's time differs from the clocks of the majority by {{ $value | humanizeDuration }}"
          description: "The cluster follows those clocks as soon as all members have answered the leader with version 0.4.0 or later."
          runbook: "docs/operations/alerts.md#millstreamclustertimeoffset"
      # A disk at its limit changes between both states.
      - alert: MillstreamWritesRefused
        expr: max by (job, namespace, app_kubernetes_io_instance) (max_over_time(millstream_writes_refused[1m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "The cluster refuses new data for lack of disk space"
          description: "`millstream cluster health` says how much must go, and which streams are largest."
          runbook: "docs/operations/alerts.md#millstreamwritesrefused"
      - alert: MillstreamDiskSlow
        expr: avg_over_time(millstream_disk_slow[2m]) > 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} syncs slowly"
          description: "Stop no other node, because writes would then wait for this disk. `millstream cluster health` names it."
          runbook: "docs/operations/alerts.md#millstreamdiskslow"
      - alert: MillstreamDiskSpace
        expr: millstream_disk_free_bytes < 1073741824
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space"
          description: "Appends are refused below the reserve, which is 256 MiB by default. Trim streams, or enlarge the disk."
          runbook: "docs/operations/alerts.md#millstreamdiskspace"
      - alert: MillstreamSnapshotSpace
        expr: millstream_snapshot_missing_bytes > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value | humanize1024 }}B of disk space to catch up from a snapshot"
          description: "After a long absence, the node would stay behind. Enlarge the disk, or trim streams."
          runbook: "docs/operations/alerts.md#millstreamsnapshotspace"
      - alert: MillstreamValueMemory
        expr: millstream_value_memory_bytes / (millstream_value_memory_limit_bytes > 0) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Values on {{ $labels.instance }} take {{ $value | humanizePercentage }} of their limit on memory"
          description: "At the limit, commands that add values are refused. Delete keys, or raise the limit with CONFIG SET maxmemory."
          runbook: "docs/operations/alerts.md#millstreamvaluememory"
      - alert: MillstreamRequestKeyMemory
        expr: max by (job, namespace, app_kubernetes_io_instance) (millstream_request_key_memory_bytes / millstream_request_key_memory_limit_bytes) >= 0.7
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Request keys take {{ $value | humanizePercentage }} of their limit on memory"
          description: "From 80 to 100 % on, writes with new keys are refused. Raise the limit with CONFIG SET request-keys-max-bytes."
          runbook: "docs/operations/alerts.md#millstreamrequestkeymemory"
      - alert: MillstreamGroupBehind
        expr: max by (job, namespace, app_kubernetes_io_instance, stream, group) (millstream_group_lag_entries) > 100000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} has not read {{ $value }} entries of {{ $labels.stream }}"
          description: "Start more consumers, or find out why they are slow."
          runbook: "docs/operations/alerts.md#millstreamgroupbehind"
      - alert: MillstreamStreamWithoutGroup
        expr: max by (job, namespace, app_kubernetes_io_instance, stream) (millstream_stream_waiting_for_group_entries) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} entries of {{ $labels.stream }} wait for a group"
          description: "Create the group at the position 0. Until then, the retention deletes nothing."
          runbook: "docs/operations/alerts.md#millstreamstreamwithoutgroup"
      # The second part finds a group that has lost entries before Prometheus first saw it.
      - alert: MillstreamUnreadEntriesTrimmed
        expr: |
          max by (job, namespace, app_kubernetes_io_instance, stream, group) (
            increase(millstream_group_trimmed_unread_entries_total[15m]) > 0
              or (
                millstream_group_trimmed_unread_entries_total > 0
                  unless on (job, namespace, app_kubernetes_io_instance, stream, group)
                  last_over_time(millstream_group_trimmed_unread_entries_total[1h] offset 15m)
              )
              or millstream_group_last_trimmed_unread_seconds < 900
          )
        labels: { severity: critical }
        annotations:
          summary: "Entries of {{ $labels.stream }} were trimmed before group {{ $labels.group }} read them"
          description: "Trim with `--references acked`, and limit the stream with a capacity."
          runbook: "docs/operations/alerts.md#millstreamunreadentriestrimmed"
      - alert: MillstreamQuota
        expr: max by (job, namespace, app_kubernetes_io_instance, prefix, limit) (millstream_quota_used / millstream_quota_limit) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The keys with the prefix {{ $labels.prefix }} use {{ $value | humanizePercentage }} of their quota's {{ $labels.limit }}"
          description: "At the limit, new data is refused. Trim or delete data, or raise the limit with `millstream quota set`."
          runbook: "docs/operations/alerts.md#millstreamquota"
      # A stream whose consumers keep making a little room may not be full at the moment of a scrape.
      - alert: MillstreamStreamFull
        expr: |
          max by (job, namespace, app_kubernetes_io_instance, stream) (
            millstream_stream_full == 1 or increase(millstream_stream_refused_appends_total[2m]) > 0
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.stream }} is at its capacity or quota, and refuses appends"
          description: "`millstream explain` says what makes room."
          runbook: "docs/operations/alerts.md#millstreamstreamfull"
      - alert: MillstreamOldPendingEntry
        expr: max by (job, namespace, app_kubernetes_io_instance, stream, group) (millstream_group_oldest_pending_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} received an entry of {{ $labels.stream }} {{ $value | humanizeDuration }} ago and has not acknowledged it"
          description: "A consumer may have died, or its handler hangs. `millstream explain` names it."
          runbook: "docs/operations/alerts.md#millstreamoldpendingentry"
      - alert: MillstreamEntryRedelivered
        expr: max by (job, namespace, app_kubernetes_io_instance, stream, group) (millstream_group_pending_deliveries_max) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} received an entry of {{ $labels.stream }} {{ $value }} times and has not acknowledged it"
          description: "Probably no consumer can process it. XPENDING shows the entry; correct the consumers, or copy it elsewhere and XACK it."
          runbook: "docs/operations/alerts.md#millstreamentryredelivered"
      # The second part finds a group that had no metrics before its dead letter.
      - alert: MillstreamDeadLetters
        expr: |
          max by (job, namespace, app_kubernetes_io_instance, stream, group) (
            increase(millstream_group_dead_letters_total[15m]) > 0 or millstream_group_last_dead_letter_seconds < 900
          )
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} has given up entries of {{ $labels.stream }}"
          description: "The dead-letter stream has them with the reasons. Correct the consumers, then return the entries with XREDRIVE."
          runbook: "docs/operations/alerts.md#millstreamdeadletters"
      - alert: MillstreamDeadLettersWait
        expr: max by (job, namespace, app_kubernetes_io_instance, stream, group) (millstream_group_stage_entries{stage="dead"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.stream }} cannot store its dead letters"
          description: "Its policy has no dead-letter stream, that stream has used its last id, or the disks are nearly full."
          runbook: "docs/operations/alerts.md#millstreamdeadletterswait"
      - alert: MillstreamSchedulesOverdue
        expr: min by (job, namespace, app_kubernetes_io_instance) (millstream_schedule_overdue_seconds) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Scheduled entries or the ticks of recurring schedules are {{ $value | humanizeDuration }} late"
          description: "A tick waits for room in a full stream, the cluster accepts no writes, its disks are nearly full, or a stream has used its last id."
          runbook: "docs/operations/alerts.md#millstreamschedulesoverdue"
      # The number starts again with each entry, so a schedule whose jobs only outlast a few ticks does not count.
      - alert: MillstreamScheduleSkips
        expr: |
          max by (job, namespace, app_kubernetes_io_instance, stream, schedule) (
            millstream_schedule_skipped_ticks >= 2 unless resets(millstream_schedule_skipped_ticks[5m]) > 0
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The schedule {{ $labels.schedule }} of {{ $labels.stream }} has skipped {{ $value }} ticks in a row"
          description: "Its group does not finish the schedule's last entry. `millstream explain` says why."
          runbook: "docs/operations/alerts.md#millstreamscheduleskips"
      - alert: MillstreamRetriesOverdue
        expr: min by (job, namespace, app_kubernetes_io_instance) (millstream_retry_overdue_seconds) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The ends of leases and backoffs are {{ $value | humanizeDuration }} late"
          description: "Failed entries are not delivered again, because the cluster accepts no writes or is overloaded."
          runbook: "docs/operations/alerts.md#millstreamretriesoverdue"
      - alert: MillstreamKeyBlocksGroup
        expr: max by (job, namespace, app_kubernetes_io_instance, stream, group) (millstream_group_stage_entries{stage="held"}) > 90000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} holds back {{ $value }} entries of {{ $labels.stream }} for their ordering keys"
          description: "At 100,000, or 500,000 with tenants, it stops reading ahead. XPENDING shows the entries that block the keys, and XINFO WAITING the held ones."
          runbook: "docs/operations/alerts.md#millstreamkeyblocksgroup"
      - alert: MillstreamCircuitOpen
        expr: max by (job, namespace, app_kubernetes_io_instance, stream, group) (millstream_group_circuit_open) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "All deliveries of group {{ $labels.group }} of {{ $labels.stream }} fail"
          description: "Its circuit breaker is open. Correct the consumers or what they depend on; the group then resumes by itself."
          runbook: "docs/operations/alerts.md#millstreamcircuitopen"
      - alert: MillstreamGroupPaused
        expr: max by (job, namespace, app_kubernetes_io_instance, stream, group) (millstream_group_paused) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.stream }} has been paused for an hour"
          description: "XGROUP RESUME continues its deliveries."
          runbook: "docs/operations/alerts.md#millstreamgrouppaused"
      - alert: MillstreamCertificateExpiresSoon
        expr: min without (port) (millstream_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.kind }} of {{ $labels.instance }} expires within 30 days"
          description: "Replace the files; the node needs no restart. `millstream-node config check` and the log name the file and the date."
          runbook: "docs/operations/alerts.md#millstreamcertificateexpiressoon"
      - alert: MillstreamCertificateExpiresNow
        expr: min without (port) (millstream_certificate_expiry_timestamp_seconds) - time() < 3 * 86400
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.kind }} of {{ $labels.instance }} expires within 3 days, or has expired"
          description: "After the expiry, new connections fail and the node does not start. Replace the files."
          runbook: "docs/operations/alerts.md#millstreamcertificateexpiresnow"
      - alert: MillstreamLimitReached
        expr: increase(millstream_limit_refusals_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses requests at the limit {{ $labels.limit }}"
          description: "A worker may meet the same backlog at every attempt. Raise the limit with CONFIG SET."
          runbook: "docs/operations/alerts.md#millstreamlimitreached"
      - alert: MillstreamCorruption
        expr: increase(millstream_events_total{event=~"state_suspect|state_set_aside"}[1h]) > 0 or millstream_states_differ == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has found damaged data"
          description: "A damaged node rebuilds its state at its next start, unless no majority agrees on the state. Check the disk, and replace it if this happens again."
          runbook: "docs/operations/alerts.md#millstreamcorruption"
      - alert: MillstreamTwoClusters
        expr: millstream_members_of_other_clusters > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has members that belong to another cluster"
          description: "Clients may be writing to two clusters. Delete no data directory."
          runbook: "docs/operations/alerts.md#millstreamtwoclusters"
      - alert: MillstreamArchiveBehind
        expr: millstream_archive_lag_seconds > 30
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The archive or the standby at {{ $labels.instance }} is more than 30 s behind"
          description: "Newer writes would be lost with the site. `millstream cluster health` shows the cause."
          runbook: "docs/operations/alerts.md#millstreamarchivebehind"
      - alert: MillstreamArchiveProblem
        expr: millstream_archive_problems > 0 unless millstream_archive_lag_seconds > 30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The archive needs attention, according to {{ $labels.instance }}"
          description: "`millstream cluster health` describes the problem."
          runbook: "docs/operations/alerts.md#millstreamarchiveproblem"
      - alert: MillstreamEmptyStart
        expr: max by (job, namespace, app_kubernetes_io_instance) (millstream_empty_start) > 0
        labels: { severity: critical }
        annotations:
          summary: "The cluster began empty beside the archive of an earlier cluster"
          description: "It may have lost all its disks. Stop the clients and restore the archive, or run `millstream cluster accept empty-start`."
          runbook: "docs/operations/alerts.md#millstreamemptystart"
      # Only a standby has the second metric.
      - alert: MillstreamStandbyNodeMissing
        expr: |
          max by (job, namespace, app_kubernetes_io_instance) (
            millstream_problems{kind="member"} and ignoring (kind) millstream_standby_source_stale
          ) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A node of the standby is missing, or needs attention"
          description: "`millstream cluster health` at the standby names the node and the cause."
          runbook: "docs/operations/alerts.md#millstreamstandbynodemissing"
      # One node that reaches a majority can release the standby.
      - alert: MillstreamStandbyWithoutMajority
        expr: |
          min by (job, namespace, app_kubernetes_io_instance) (
            millstream_problems{kind="tolerance"} and ignoring (kind) millstream_standby_source_stale
          ) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The standby has no majority, and cannot take over"
          description: "A switch and a release are refused. Start the nodes that `millstream cluster health` names."
          runbook: "docs/operations/alerts.md#millstreamstandbywithoutmajority"
      - alert: MillstreamStandbySourceStale
        expr: millstream_standby_source_stale > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The standby {{ $labels.instance }} may lack the newest writes"
          description: "Its cluster gives no sign of life, cannot archive, or has a successor."
          runbook: "docs/operations/alerts.md#millstreamstandbysourcestale"
      # Only a standby has the second metric. millstream_problems would miss an unfinished restore or switch.
      - alert: MillstreamClusterHeld
        expr: max by (job, namespace, app_kubernetes_io_instance) (millstream_held unless millstream_standby_source_stale) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster is held, and refuses all writes"
          description: "A restore or a switch of sites is not finished. Find out which before you run `millstream cluster release`."
          runbook: "docs/operations/alerts.md#millstreamclusterheld"
      - alert: MillstreamArchiveGap
        expr: increase(millstream_events_total{event="archive_gap"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found a gap in the archive"
          description: "A new base follows, but the points in the gap cannot be restored. `millstream archive status` shows them."
          runbook: "docs/operations/alerts.md#millstreamarchivegap"
      - alert: MillstreamSegmentDamaged
        expr: increase(millstream_events_total{event="offload_damaged"}[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has found a missing or damaged segment with old entries"
          description: "Check the lifecycle rules of the bucket now. The node's log names the segment."
          runbook: "docs/operations/alerts.md#millstreamsegmentdamaged"
      - alert: MillstreamConnectionsRefused
        expr: increase(millstream_refused_connections_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has too many connections at its port {{ $labels.port }}"
          description: "Find the client that leaks connections, or raise the limit of open files."
          runbook: "docs/operations/alerts.md#millstreamconnectionsrefused"

# SPDX-License-Identifier: Apache-2.0
# Prometheus alert rules for meshnode. See docs/guides/monitoring.md.
groups:
  - name: meshsync
    rules:
      - alert: NodeDown
        expr: |
          up{job=~".*(meshnode|meshsync).*"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/node-down.md

      # The failure detector forgets dead members after a restart or two days, so this counts the
      # devices that the spaces have admitted.
      - alert: Isolated
        expr: |
          meshsync_space_peers == 0
          and (meshsync_space_devices > 1 or meshsync_space_admitted == 0)
          unless meshsync_space_relay_up == 1
          unless meshsync_space_storage_up == 1
          unless meshsync_space_awaits_members == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} syncs {{ $labels.space }} with no other node"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/isolated.md

      - alert: RelayFailed
        expr: |
          meshsync_space_relay_up == 0 or increase(meshsync_space_relay_faults_total[15m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The relay of {{ $labels.space }} is failing for {{ $labels.instance }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/relay-failed.md

      - alert: StorageFailed
        expr: meshsync_space_storage_up == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The storage of {{ $labels.space }} is failing for {{ $labels.instance }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/storage-failed.md

      # Only scraped nodes are compared, so a sleeping laptop is no partition. Isolated covers the
      # nodes without peers.
      - alert: Partitioned
        expr: |
          count by (space_id) (count_values by (space_id) ("side",
            meshsync_space_partition and ignoring (space_id) meshsync_space_peers > 0
            unless ignoring (space_id) meshsync_space_storage_up == 1
            unless ignoring (space_id) meshsync_space_relay_up == 1)) > 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The nodes of space {{ $labels.space_id }} have split into {{ $value }} groups"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/partitioned.md

      # A busy peer always lacks some recent changes. The lag of a peer that downloads a signed
      # snapshot falls only at the end.
      - alert: PeerStuck
        expr: |
          meshsync_peer_lag_changes > 0
          unless meshsync_peer_lag_changes < max_over_time(meshsync_peer_lag_changes[2m])
          unless meshsync_peer_lag_seconds < 60
          unless meshsync_peer_metered == 1
          unless ignoring (space, peer) meshsync_paused > 0
          unless on (peer) label_replace(
            meshsync_node_info
              and ignoring (id, release, space) delta(meshsync_space_install_bytes[5m]) > 0,
            "peer", "$1", "id", "(.*)")
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Peer {{ $labels.peer }} of {{ $labels.instance }} is stuck in {{ $labels.space }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/peer-stuck.md

      - alert: ReplicationSlow
        expr: |
          histogram_quantile(0.99, rate(meshsync_replication_latency_seconds_bucket[5m])) > 5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Changes in {{ $labels.space }} take over 5 s to reach {{ $labels.instance }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/replication-slow.md

      - alert: Diverged
        expr: |
          meshsync_peer_diverged == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} and peer {{ $labels.peer }} differ in {{ $labels.space }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/diverged.md

      # Changes from the future stay held after their author has disconnected.
      - alert: ClockSkew
        expr: |
          abs(meshsync_peer_clock_offset_seconds) > 30 or meshsync_changes_held > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} and another node disagree about the time"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/clock-skew.md

      # increase() misses damage that was found before the first scrape.
      - alert: Errors
        expr: |
          increase(meshsync_errors_total{kind=~"damage|audit"}[1h]) > 0
          or meshsync_errors_total{kind=~"damage|audit"} > 0
            and ignoring (kind) meshsync_uptime_seconds < 3600
          or meshsync_errors_total{kind="damage"} and ignoring (kind) meshsync_changes_damaged > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has errors of the kind {{ $labels.kind }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/errors.md

      # The short range ends the prediction soon after an import or a catch-up.
      - alert: DiskFilling
        expr: |
          predict_linear(meshsync_store_free_bytes[6h], 86400) < 0
          and predict_linear(meshsync_store_free_bytes[20m], 86400) < 0
          unless ignoring (space) meshsync_space_synced == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The store of {{ $labels.instance }} will be full within 24 hours"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/disk-filling.md

      # A full disk has no trend.
      - alert: DiskFilling
        expr: |
          meshsync_store_free_bytes < 64 * 1024 * 1024
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The store of {{ $labels.instance }} has less than 64 MiB left"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/disk-filling.md

      - alert: FilesStalled
        expr: |
          max without (reason) (meshsync_files_stalled{reason!="paused"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot fetch files of {{ $labels.space }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/files-stalled.md

      - alert: ColdTierFailing
        expr: meshsync_cold_up == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot use its cold tier for {{ $labels.space }}"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/cold-tier-failing.md

      - alert: ColdTierDamaged
        expr: meshsync_cold_damaged_files > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has lost files of {{ $labels.space }} in its cold tier"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/cold-tier-damaged.md

      - alert: FolderBlocked
        expr: |
          meshsync_folder_failed + meshsync_folder_held_deletions + meshsync_folder_problems > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Folder {{ $labels.folder }} on {{ $labels.instance }} needs attention"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/folder-blocked.md

      # Both sides have the same labels, so a change of the cause does not restart the wait.
      - alert: ConnectorStalled
        expr: |
          meshsync_connector_failed == 1 or meshsync_connector_lag_seconds > 300
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Connector {{ $labels.name }} on {{ $labels.instance }} has failed or is behind"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/connector-stalled.md

      - alert: MailboxFull
        expr: |
          meshsync_mailbox_full > 0
            or meshsync_mailbox_stored_bytes > 0.9 * meshsync_mailbox_quota_bytes
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Mailbox {{ $labels.mailbox }} on {{ $labels.instance }} is running out of space"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/mailbox-full.md

      - alert: DeadLetters
        expr: |
          meshsync_connector_dead_letters > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Connector {{ $labels.name }} on {{ $labels.instance }} has rejected messages"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/dead-letters.md

      - alert: NotReady
        expr: |
          meshsync_ready == 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot serve its data"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/not-ready.md

      - alert: Expiring
        expr: |
          meshsync_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} on {{ $labels.instance }} needs renewal"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/expiring.md

      - alert: LogBlocked
        expr: |
          increase(meshsync_log_dropped_lines_total[10m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} drops log lines"
          runbook_url: file:///usr/share/doc/meshnode/docs/runbooks/log-blocked.md

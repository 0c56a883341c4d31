# SPDX-License-Identifier: Apache-2.0
# For 'promtool test rules': each alert waits, fires and clears, and normal operation fires none.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a node stops and returns
    interval: 1m
    input_series:
      - series: 'up{job="meshnode"}'
        values: 0x9 1x9
    promql_expr_test:
      - {eval_time: 4m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})'}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="NodeDown"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: all peers are lost
    interval: 1m
    input_series:
      - series: 'meshsync_space_peers{space="s"}'
        values: 0x9 1x9
      - series: 'meshsync_space_devices{space="s"}'
        values: 3x19
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="Isolated"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: a node without peers is healthy until its relay fails
    interval: 1m
    input_series:
      - series: 'meshsync_space_peers{space="s"}'
        values: 0x19
      - series: 'meshsync_space_devices{space="s"}'
        values: 3x19
      - series: 'meshsync_space_relay_up{space="s"}'
        values: 1x9 0x9
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="Isolated"}', value: 1}
          - {labels: '{alertname="RelayFailed"}', value: 1}

  - name: a node without peers is healthy until its storage fails
    interval: 1m
    input_series:
      - series: 'meshsync_space_peers{space="s"}'
        values: 0x19
      - series: 'meshsync_space_devices{space="s"}'
        values: 3x19
      - series: 'meshsync_space_storage_up{space="s"}'
        values: 1x9 0x9
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="Isolated"}', value: 1}
          - {labels: '{alertname="StorageFailed"}', value: 1}

  - name: the only device of a hub sleeps
    interval: 1m
    input_series:
      - series: 'meshsync_space_peers{space="s"}'
        values: 0x9
      - series: 'meshsync_space_devices{space="s"}'
        values: 2x9
      - series: 'meshsync_space_awaits_members{space="s"}'
        values: 1x9
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}

  - name: a new node reaches no member
    interval: 1m
    input_series:
      - series: 'meshsync_space_peers{space="s"}'
        values: 0x9 1x9
      - series: 'meshsync_space_devices{space="s"}'
        values: 0x19
      - series: 'meshsync_space_admitted{space="s"}'
        values: 0x19
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="Isolated"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: a device is revoked in one of two spaces
    interval: 1m
    input_series:
      - series: 'meshsync_space_peers{space="s"}'
        values: 0x9 1x9
      - series: 'meshsync_space_admitted{space="s"}'
        values: 0x9 1x9
      - series: 'meshsync_space_peers{space="t"}'
        values: 2x19
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="Isolated"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: a mesh splits, and neither a namesake nor a node without peers is a side
    interval: 1m
    input_series:
      - series: 'meshsync_space_partition{instance="a",space="s",space_id="1"}'
        values: 7x19
      - series: 'meshsync_space_peers{instance="a",space="s"}'
        values: 1x19
      - series: 'meshsync_space_partition{instance="b",space="alias",space_id="1"}'
        values: 8x9 7x9
      - series: 'meshsync_space_peers{instance="b",space="alias"}'
        values: 1x19
      - series: 'meshsync_space_partition{instance="c",space="s",space_id="2"}'
        values: 9x19
      - series: 'meshsync_space_peers{instance="c",space="s"}'
        values: 1x19
      - series: 'meshsync_space_partition{instance="d",space="s",space_id="1"}'
        values: 5x19
      - series: 'meshsync_space_peers{instance="d",space="s"}'
        values: 0x19
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="Partitioned"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: a node is the only device
    interval: 1m
    input_series:
      - series: 'meshsync_space_peers{space="s"}'
        values: 0x60
      - series: 'meshsync_space_devices{space="s"}'
        values: 1x60
      - series: 'meshsync_space_admitted{space="s"}'
        values: 1x60
    promql_expr_test:
      - {eval_time: 60m, expr: &ever 'count_over_time(ALERTS{alertstate="firing"}[2h])'}

  - name: the lag stays
    interval: 1m
    input_series:
      - series: 'meshsync_peer_lag_changes{space="s",peer="p"}'
        values: 5x14 0x9
      - series: 'meshsync_peer_lag_seconds{space="s",peer="p"}'
        values: 60+60x14 0x9
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}
      - eval_time: 10m
        expr: *firing
        exp_samples: [{labels: '{alertname="PeerStuck"}', value: 1}]
      - {eval_time: 15m, expr: *firing}

  - name: a lag of unknown age grows
    interval: 1m
    input_series:
      - series: 'meshsync_peer_lag_changes{space="s",peer="p"}'
        values: 5+9x14 0x9
    promql_expr_test:
      - {eval_time: 9m, expr: *firing}
      - eval_time: 10m
        expr: *firing
        exp_samples: [{labels: '{alertname="PeerStuck"}', value: 1}]
      - {eval_time: 15m, expr: *firing}

  - name: a busy peer has a constant lag
    interval: 1m
    input_series:
      - series: 'meshsync_peer_lag_changes{space="s",peer="p"}'
        values: 5x60
      - series: 'meshsync_peer_lag_seconds{space="s",peer="p"}'
        values: 0.1x60
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: a peer catches up
    interval: 1m
    input_series:
      - series: 'meshsync_peer_lag_changes{space="s",peer="p"}'
        values: 9000-100x60
      - series: 'meshsync_peer_lag_seconds{space="s",peer="p"}'
        values: 86400x60
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: a peer downloads a snapshot
    interval: 1m
    input_series:
      - series: 'meshsync_peer_lag_changes{space="s",peer="p"}'
        values: 9000x60
      - series: 'meshsync_node_info{instance="b",id="p",release="r"}'
        values: 1x60
      - series: 'meshsync_space_install_bytes{instance="b",space="t"}'
        values: 0+1000x60
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: a link is metered
    interval: 1m
    input_series:
      - series: 'meshsync_peer_lag_changes{space="s",peer="p"}'
        values: 5x60
      - series: 'meshsync_peer_metered{space="s",peer="p"}'
        values: 1x60
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: sending is paused
    interval: 1m
    input_series:
      - series: 'meshsync_peer_lag_changes{space="s",peer="p"}'
        values: 5x60
      - series: 'meshsync_paused'
        values: 1x60
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: a tenth of the changes is slow
    interval: 1m
    input_series:
      - series: 'meshsync_replication_latency_seconds_bucket{le="1.0"}'
        values: 0+90x20 1900+100x20
      - series: 'meshsync_replication_latency_seconds_bucket{le="5.0"}'
        values: 0+90x20 1900+100x20
      - series: 'meshsync_replication_latency_seconds_bucket{le="15.0"}'
        values: 0+100x41
      - series: 'meshsync_replication_latency_seconds_bucket{le="+Inf"}'
        values: 0+100x41
    promql_expr_test:
      - {eval_time: 15m, expr: *firing}
      - eval_time: 16m
        expr: *firing
        exp_samples: [{labels: '{alertname="ReplicationSlow"}', value: 1}]
      - {eval_time: 26m, expr: *firing}

  - name: one burst is slow
    interval: 1m
    input_series:
      - series: 'meshsync_replication_latency_seconds_bucket{le="1.0"}'
        values: 0+100x60
      - series: 'meshsync_replication_latency_seconds_bucket{le="5.0"}'
        values: 0+100x60
      - series: 'meshsync_replication_latency_seconds_bucket{le="15.0"}'
        values: 0 9000+100x59
      - series: 'meshsync_replication_latency_seconds_bucket{le="+Inf"}'
        values: 0 9000+100x59
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: digests differ
    interval: 1m
    input_series:
      - series: 'meshsync_peer_diverged{space="s",peer="p"}'
        values: 1x9 0x9
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="Diverged"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: a clock is behind
    interval: 1m
    input_series:
      - series: 'meshsync_peer_clock_offset_seconds{peer="p"}'
        values: -31x9 29x9
    promql_expr_test:
      - {eval_time: 1m, expr: *firing}
      - eval_time: 2m
        expr: *firing
        exp_samples: [{labels: '{alertname="ClockSkew"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: changes are held
    interval: 1m
    input_series:
      - series: 'meshsync_changes_held'
        values: 1x9 0x9
    promql_expr_test:
      - {eval_time: 1m, expr: *firing}
      - eval_time: 2m
        expr: *firing
        exp_samples: [{labels: '{alertname="ClockSkew"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: damage is found
    interval: 1m
    input_series:
      - series: 'meshsync_errors_total{kind="damage"}'
        values: 0x4 1x90
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="Errors"}', value: 1}]
      - {eval_time: 66m, expr: *firing}

  - name: damage is found at the start
    interval: 1m
    input_series:
      - series: 'meshsync_errors_total{kind="damage"}'
        values: _ 1x90
      - series: 'meshsync_uptime_seconds'
        values: _ 0+60x90
    promql_expr_test:
      - {eval_time: 0m, expr: *firing}
      - eval_time: 1m
        expr: *firing
        exp_samples: [{labels: '{alertname="Errors"}', value: 1}]
      - {eval_time: 62m, expr: *firing}

  - name: damage stays unrepaired
    interval: 1m
    input_series:
      - series: 'meshsync_errors_total{kind="damage"}'
        values: 0 1x120
      - series: 'meshsync_changes_damaged'
        values: 0 1x99 0x9
    promql_expr_test:
      - {eval_time: 0m, expr: *firing}
      - eval_time: 99m
        expr: *firing
        exp_samples: [{labels: '{alertname="Errors"}', value: 1}]
      - {eval_time: 101m, expr: *firing}

  - name: an audit record is lost
    interval: 1m
    input_series:
      - series: 'meshsync_errors_total{kind="audit"}'
        values: 0x4 1x90
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="Errors"}', value: 1}]
      - {eval_time: 66m, expr: *firing}

  - name: a port scanner connects
    interval: 1m
    input_series:
      - series: 'meshsync_errors_total{kind="handshake"}'
        values: 0+9x60
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: the disk fills steadily
    interval: 1m
    input_series:
      - series: 'meshsync_store_free_bytes'
        values: 9e9-1e7x90 8.1e9x60
    promql_expr_test:
      - {eval_time: 60m, expr: *firing}
      - eval_time: 61m
        expr: *firing
        exp_samples: [{labels: '{alertname="DiskFilling"}', value: 1}]
      - {eval_time: 115m, expr: *firing}

  - name: the disk is full
    interval: 1m
    input_series:
      - series: 'meshsync_store_free_bytes'
        values: 0x9 9e9x9
    promql_expr_test:
      - {eval_time: 1m, expr: *firing}
      - eval_time: 2m
        expr: *firing
        exp_samples: [{labels: '{alertname="DiskFilling"}', value: 1}]
      - {eval_time: 10m, expr: *firing}

  - name: an import takes half an hour
    interval: 1m
    input_series:
      - series: 'meshsync_store_free_bytes'
        values: 9e9-1e8x30 6e9x120
    promql_expr_test:
      - {eval_time: 120m, expr: *ever}

  - name: the first sync takes two hours
    interval: 1m
    input_series:
      - series: 'meshsync_store_free_bytes'
        values: 9e9-1e7x120
      - series: 'meshsync_space_synced{space="s"}'
        values: 0x120
    promql_expr_test:
      - {eval_time: 120m, expr: *ever}

  - name: files do not fit
    interval: 1m
    input_series:
      - series: 'meshsync_files_stalled{space="s",reason="no_space"}'
        values: 1x19 stale
    promql_expr_test:
      - {eval_time: 14m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="FilesStalled"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: files wait for a schedule
    interval: 1m
    input_series:
      - series: 'meshsync_files_stalled{space="s",reason="paused"}'
        values: 1x60
    promql_expr_test:
      - {eval_time: 60m, expr: *ever}

  - name: the bucket is down
    interval: 1m
    input_series:
      - series: 'meshsync_cold_up{space="s"}'
        values: 0x19 1x5
    promql_expr_test:
      - {eval_time: 14m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="ColdTierFailing"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: objects are lost
    interval: 1m
    input_series:
      - series: 'meshsync_cold_damaged_files{space="s"}'
        values: 3x19 0x5
    promql_expr_test:
      - {eval_time: 14m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="ColdTierDamaged"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: deletions are held
    interval: 1m
    input_series:
      - series: 'meshsync_folder_failed'
        values: 0x30
      - series: 'meshsync_folder_problems'
        values: 0x30
      - series: 'meshsync_folder_held_deletions'
        values: 200x19 0x9
    promql_expr_test:
      - {eval_time: 14m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="FolderBlocked"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: a connector fails
    interval: 1m
    input_series:
      - series: 'meshsync_connector_failed{name="sink/a"}'
        values: 1x19 0x9
      - series: 'meshsync_connector_lag_seconds{name="sink/a"}'
        values: 0+60x19 0x9
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="ConnectorStalled"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: a receiver is down
    interval: 1m
    input_series:
      - series: 'meshsync_connector_failed{name="sink/a"}'
        values: 0x30
      - series: 'meshsync_connector_lag_seconds{name="sink/a"}'
        values: 0+60x19 0x9
    promql_expr_test:
      - {eval_time: 10m, expr: *firing}
      - eval_time: 11m
        expr: *firing
        exp_samples: [{labels: '{alertname="ConnectorStalled"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: a mailbox fills, refuses a large upload, and gets a higher quota
    interval: 1m
    input_series:
      - series: 'meshsync_mailbox_stored_bytes{mailbox="a"}'
        values: 95x9 50x20
      - series: 'meshsync_mailbox_quota_bytes{mailbox="a"}'
        values: 100x19 200x9
      - series: 'meshsync_mailbox_full{mailbox="a"}'
        values: 0x9 1x9 0x9
    promql_expr_test:
      - {eval_time: 14m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="MailboxFull"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: a receiver restarts
    interval: 1m
    input_series:
      - series: 'meshsync_connector_failed{name="sink/a"}'
        values: 0x30
      - series: 'meshsync_connector_lag_seconds{name="sink/a"}'
        values: 0+60x4 0x25
    promql_expr_test:
      - {eval_time: 20m, expr: *ever}

  - name: a message is rejected and later retried
    interval: 1m
    input_series:
      - series: 'meshsync_connector_dead_letters{name="sink/a"}'
        values: 1x19 0x9
    promql_expr_test:
      - {eval_time: 4m, expr: *firing}
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="DeadLetters"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: a node is revoked and later reinstated
    interval: 1m
    input_series:
      - series: 'meshsync_ready'
        values: 0x19 1x9
    promql_expr_test:
      - {eval_time: 14m, expr: *firing}
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="NotReady"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: a token nears its expiry and is replaced
    interval: 1m
    input_series:
      - series: 'meshsync_expiry_timestamp_seconds{kind="token",name="a"}'
        values: 1209690x19 9000000x9
    promql_expr_test:
      - {eval_time: 6m, expr: *firing}
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="Expiring"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

  - name: the reader of the log stalls once
    interval: 1m
    input_series:
      - series: 'meshsync_log_dropped_lines_total'
        values: 0 9x28
    promql_expr_test:
      - {eval_time: 5m, expr: *firing}
      - eval_time: 6m
        expr: *firing
        exp_samples: [{labels: '{alertname="LogBlocked"}', value: 1}]
      - {eval_time: 20m, expr: *firing}

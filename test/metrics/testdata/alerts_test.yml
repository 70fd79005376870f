# For `promtool test rules`: figures with a value for each minute, and the alert that fires after 20 minutes, if any.
rule_files: [../../../contrib/prometheus/alerts.yml]
tests:
  - name: a server has ended
    interval: 1m
    input_series:
      - {series: 'up{job="cache", instance="a"}', values: 1 1 0x38}
      - {series: 'kvorum_build_info{job="cache", instance="a"}', values: 1 1 stale}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumDown"}', value: 1}]}
  - name: a target that was never kvorum has ended
    interval: 1m
    input_series:
      - {series: 'up{job="cache", instance="a"}', values: 1 1 0x38}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: a server of a job called kvorum has never answered
    interval: 1m
    input_series:
      - {series: 'up{job="kvorum", instance="a"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumDown"}', value: 1}]}
  - name: all pods are gone
    interval: 1m
    input_series:
      - {series: 'up{job="cache", instance="a"}', values: 1 1 stale}
      - {series: 'kvorum_build_info{job="cache", instance="a"}', values: 1 1 stale}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumJobGone"}', value: 1}]}
  - name: a script does not end
    interval: 1m
    input_series:
      - {series: 'kvorum_script_busy{job="cache", instance="a"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumScriptBusy"}', value: 1}]}
  - name: a server starts every minute
    interval: 1m
    input_series:
      - {series: 'kvorum_build_info{job="cache", instance="a"}', values: 1x40}
      - {series: 'up{job="cache", instance="a"}', values: 1x40}
      - {series: 'redis_start_time_seconds{job="cache", instance="a"}', values: 0+60x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumRestarting"}', value: 1}]}
  - name: a store is nearly full
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="cache", instance="a"}', values: 95x40}
      - {series: 'redis_memory_max_bytes{job="cache", instance="a"}', values: 100x40}
      - {series: 'redis_instance_info{job="cache", instance="a", maxmemory_policy="noeviction"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumMemoryNearlyFull"}', value: 1}]}
  - name: a cache is full
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="cache", instance="a"}', values: 99x40}
      - {series: 'redis_memory_max_bytes{job="cache", instance="a"}', values: 100x40}
      - {series: 'redis_instance_info{job="cache", instance="a", maxmemory_policy="allkeys-lru"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: a store has no maxmemory
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="cache", instance="a"}', values: 95x40}
      - {series: 'redis_memory_max_bytes{job="cache", instance="a"}', values: 0x40}
      - {series: 'redis_instance_info{job="cache", instance="a", maxmemory_policy="noeviction"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: writes get OOM
    interval: 1m
    input_series:
      - {series: 'redis_errors_total{job="cache", instance="a", err="OOM"}', values: 0+5x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumWritesRefused"}', value: 1}]}
  - name: the log cannot be written
    interval: 1m
    input_series:
      - {series: 'redis_rdb_last_bgsave_status{job="cache", instance="a"}', values: 1x40}
      - {series: 'redis_aof_last_write_status{job="cache", instance="a"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSaveFailed"}', value: 1}]}
  - name: clients leave their connections open
    interval: 1m
    input_series:
      - {series: 'redis_connected_clients{job="cache", instance="a"}', values: 95x40}
      - {series: 'redis_config_maxclients{job="cache", instance="a"}', values: 100x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumClientsNearLimit"}', value: 1}]}
  - name: connections are refused
    interval: 1m
    input_series:
      - {series: 'redis_rejected_connections_total{job="cache", instance="a"}', values: 0+1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumConnectionsRefused"}', value: 1}]}
  - name: two event loops always work
    interval: 1m
    input_series:
      - {series: 'kvorum_event_loop_busy_seconds_total{job="cache", instance="a"}', values: 0+118x40}
      - {series: 'kvorum_event_loops{job="cache", instance="a"}', values: 2x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumOverloaded"}', value: 1}]}
  - name: one of two event loops always works
    interval: 1m
    input_series:
      - {series: 'kvorum_event_loop_busy_seconds_total{job="cache", instance="a"}', values: 0+60x40}
      - {series: 'kvorum_event_loops{job="cache", instance="a"}', values: 2x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: a certificate has a day left
    interval: 1m
    input_series:
      - {series: 'kvorum_tls_server_cert_expires_in_seconds{job="cache", instance="a"}', values: 86400-60x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumCertificateExpires"}', value: 1}]}
  - name: a replica has lost its master
    interval: 1m
    input_series:
      - {series: 'redis_master_link_up{job="cache", instance="a"}', values: 0x40}
      - {series: 'redis_master_sync_in_progress{job="cache", instance="a"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumReplicaDisconnected"}', value: 1}]}
  - name: a replica loads much data
    interval: 1m
    input_series:
      - {series: 'redis_master_link_up{job="cache", instance="a"}', values: 0x40}
      - {series: 'redis_master_sync_in_progress{job="cache", instance="a"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: a replica hangs
    interval: 1m
    input_series:
      - {series: 'redis_connected_slave_lag_seconds{job="cache", instance="a", slave_state="online"}', values: 30x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumReplicaSilent"}', value: 1}]}
  - name: a replica lags
    interval: 1m
    input_series:
      - {series: 'kvorum_replica_lag_seconds{job="cache", instance="a", slave_ip="b"}', values: 29x40}
      - {series: 'kvorum_replica_lag_seconds{job="cache", instance="a", slave_ip="c"}', values: 1x40}
      - {series: 'kvorum_repl_lag_target_seconds{job="cache", instance="a"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumReplicaLagging"}', value: 1}]}
  - name: a replica lags within its target
    interval: 1m
    input_series:
      - {series: 'kvorum_replica_lag_seconds{job="cache", instance="a", slave_ip="b"}', values: 29x40}
      - {series: 'kvorum_replica_lag_seconds{job="cache", instance="a", slave_ip="c"}', values: 1x40}
      - {series: 'kvorum_repl_lag_target_seconds{job="cache", instance="a"}', values: 60x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: a replica misses its target
    interval: 1m
    input_series:
      - {series: 'kvorum_replica_lag_seconds{job="cache", instance="a", slave_ip="b"}', values: 5x40}
      - {series: 'kvorum_replica_lag_seconds{job="cache", instance="a", slave_ip="c"}', values: 1x40}
      - {series: 'kvorum_repl_lag_target_seconds{job="cache", instance="a"}', values: 3x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumReplicaLagging"}', value: 1}]}
  - name: a replica has diverged
    interval: 1m
    input_series:
      - {series: 'kvorum_replica_diverged{job="cache", instance="a"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumReplicaDiverged"}', value: 1}]}
  - name: a replica synchronizes every minute
    interval: 1m
    input_series:
      - {series: 'redis_replica_resyncs_full{job="cache", instance="a"}', values: 0+1x40}
      - {series: 'redis_connected_slaves{job="cache", instance="a"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumFullSyncsRepeat"}', value: 1}]}
  - name: a group is healthy
    interval: 1m
    input_series:
      - {series: 'kvorum_sync_promise_holds{job="cache", instance="a"}', values: 1x40}
      - {series: 'kvorum_sync_failover_possible{job="cache", instance="a"}', values: 1x40}
      - {series: 'redis_instance_info{job="cache", instance="a", role="master"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: a master cannot commit
    interval: 1m
    input_series:
      - {series: 'kvorum_sync_promise_holds{job="cache", instance="a"}', values: 0x40}
      - {series: 'kvorum_sync_failover_possible{job="cache", instance="a"}', values: 1x40}
      - {series: 'redis_instance_info{job="cache", instance="a", role="master"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSyncMasterBroken"}', value: 1}]}
  - name: a replica does not count
    interval: 1m
    input_series:
      - {series: 'kvorum_sync_promise_holds{job="cache", instance="a"}', values: 0x40}
      - {series: 'kvorum_sync_failover_possible{job="cache", instance="a"}', values: 1x40}
      - {series: 'redis_instance_info{job="cache", instance="a", role="slave"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSyncReplicaBroken"}', value: 1}]}
  - name: a group could not elect a master
    interval: 1m
    input_series:
      - {series: 'kvorum_sync_promise_holds{job="cache", instance="a"}', values: 1x40}
      - {series: 'kvorum_sync_failover_possible{job="cache", instance="a"}', values: 0x40}
      - {series: 'redis_instance_info{job="cache", instance="a", role="master"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSyncNoFailover"}', value: 1}]}
  - name: a master is alone
    interval: 1m
    input_series:
      - {series: 'kvorum_sync_alone{job="cache", instance="a"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSyncMasterAlone"}', value: 1}]}
  - name: a witness is missing
    interval: 1m
    input_series:
      - {series: 'kvorum_sync_witness_online{job="cache", instance="a"}', values: 0x40}
      - {series: 'redis_instance_info{job="cache", instance="a", role="master"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSyncWitnessMissing"}', value: 1}]}
  - name: a master is not replaced
    interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_status{job="cache", instance="a", master_name="shop"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSentinelMasterDown"}', value: 1}]}
  - name: Sentinels are missing
    interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_ckquorum_status{job="cache", instance="a", master_name="shop"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSentinelNoQuorum"}', value: 1}]}
  - name: a master has no replica
    interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_ok_slaves{job="cache", instance="a", master_name="shop"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumSentinelNoReplica"}', value: 1}]}
  - name: a cluster that needs no full coverage has lost a master
    interval: 1m
    input_series:
      - {series: 'redis_cluster_state{job="cache", instance="a"}', values: 1x40}
      - {series: 'redis_cluster_slots_ok{job="cache", instance="a"}', values: 10923x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumClusterDown"}', value: 1}]}
  - name: a zone has most masters
    interval: 1m
    input_series:
      - {series: 'kvorum_cluster_survives_host_loss{job="cache", instance="a"}', values: 1x40}
      - {series: 'kvorum_cluster_survives_zone_loss{job="cache", instance="a"}', values: 0x40}
      - {series: 'kvorum_cluster_survives_zone_loss{job="cache", instance="b"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 35m, exp_samples: [{labels: '{alertname="KvorumClusterPlacementUnsafe"}', value: 1}]}
  - name: a proxy cannot connect
    interval: 1m
    input_series:
      - {series: 'kvorum_proxy_server_up{job="cache", instance="a", pool="shop", server="b"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumProxyServerDown"}', value: 1}]}
  - name: a proxy has heard of no master
    interval: 1m
    input_series:
      - {series: 'kvorum_proxy_shards_without_master{job="cache", instance="a", pool="shop"}', values: 1x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumProxyNoMaster"}', value: 1}]}
  - name: a backup that ran has stopped, unlike one that never ran and one that runs on another host
    interval: 1m
    input_series:
      - {series: 'up{job="kvorum", instance="a", kvorum_program="backup"}', values: 1x5 0x35}
      - {series: 'kvorum_backup_newest_point_timestamp_seconds{job="kvorum", instance="a"}', values: 0+60x5 stale}
      - {series: 'up{job="kvorum-never", instance="a", kvorum_program="backup"}', values: 0x40}
      - {series: 'up{job="kvorum-runs", instance="a", kvorum_program="backup"}', values: 0x40}
      - {series: 'up{job="kvorum-runs", instance="b", kvorum_program="backup"}', values: 1x40}
      - {series: 'kvorum_backup_newest_point_timestamp_seconds{job="kvorum-runs", instance="b"}', values: 0+60x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumBackupDown"}', value: 1}]}
  - name: a backup stores no points
    interval: 1m
    input_series:
      - {series: 'kvorum_backup_newest_point_timestamp_seconds{job="cache", instance="a"}', values: 60x40}
      - {series: 'kvorum_backup_newest_point_timestamp_seconds{job="cache", instance="b"}', values: 0+60x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumBackupStale"}', value: 1}]}
  - name: a backup stores no bases
    interval: 1m
    input_series:
      - {series: 'kvorum_backup_newest_base_age_seconds{job="cache", instance="a"}', values: 180000+60x40}
      - {series: 'kvorum_backup_base_interval_seconds{job="cache", instance="a"}', values: 86400x40}
      - {series: 'kvorum_backup_newest_base_age_seconds{job="cache", instance="b"}', values: 180000+60x40}
      - {series: 'kvorum_backup_base_interval_seconds{job="cache", instance="b"}', values: 604800x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumBackupBaseOld"}', value: 1}]}
  - name: a backup has met the command of a module
    interval: 1m
    input_series:
      - {series: 'kvorum_backup_unsupported_total{job="cache", instance="a"}', values: 0x10 1x30}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumBackupNotRestorable"}', value: 1}]}
  - name: the active site is lost
    interval: 1m
    input_series:
      - {series: 'kvorum_site_info{job="cache", instance="b", site_role="standby"}', values: 1x40}
      - {series: 'redis_cluster_state{job="cache", instance="b"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumActiveSiteDown"}', value: 1}]}
  - name: the sites are partitioned
    interval: 1m
    input_series:
      - {series: 'kvorum_site_info{job="cache", instance="a", site_role="active"}', values: 1x40}
      - {series: 'redis_cluster_state{job="cache", instance="a"}', values: 1x40}
      - {series: 'kvorum_site_standbys_online{job="cache", instance="a"}', values: 0x40}
      - {series: 'kvorum_site_info{job="cache", instance="b", site_role="standby"}', values: 1x40}
      - {series: 'redis_cluster_state{job="cache", instance="b"}', values: 0x40}
      - {series: 'kvorum_site_lag_seconds{job="cache", instance="b"}', values: 0+60x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumNoStandby"}', value: 1}, {labels: '{alertname="KvorumStandbyLagging"}', value: 1}]}
  - name: a promotion was interrupted
    interval: 1m
    input_series:
      - {series: 'kvorum_site_info{job="cache", instance="b", site_role="promoting"}', values: 1x40}
      - {series: 'redis_cluster_state{job="cache", instance="b"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumPromotionUnfinished"}', value: 1}]}
  - name: the old site is back
    interval: 1m
    input_series:
      - {series: 'kvorum_site_info{job="cache", instance="b", site_role="fenced"}', values: 1x40}
      - {series: 'redis_cluster_state{job="cache", instance="b"}', values: 0x40}
      - {series: 'redis_master_link_up{job="cache", instance="b"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumNodesFenced"}', value: 1}]}
  - name: a standby follows a long resharding
    interval: 1m
    input_series:
      - {series: 'kvorum_site_missing_slots{job="cache", instance="b"}', values: 1x40}
      - {series: 'kvorum_site_first_missing_slot{job="cache", instance="b"}', values: 0+50x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: a standby has missed a migration
    interval: 1m
    input_series:
      - {series: 'kvorum_site_missing_slots{job="cache", instance="b"}', values: 1x40}
      - {series: 'kvorum_site_first_missing_slot{job="cache", instance="b"}', values: 7x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumStandbyIncomplete"}', value: 1}]}
  - name: a resync has discarded data
    interval: 1m
    input_series:
      - {series: 'kvorum_diverged_files_saved_total{job="cache", instance="a"}', values: 0x10 1x29}
      - {series: 'kvorum_diverged_files_unsaved_total{job="cache", instance="a"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="KvorumDataDiscarded"}', value: 1}]}

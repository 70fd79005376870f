# Alerts for servers, Sentinels, clusters and proxies of kvorum that Prometheus reads at their metrics-port.
# Name this file under rule_files in prometheus.yml. The jobs may have any names. docs/ops/monitoring.md has more.
groups:
  - name: kvorum
    rules:
      # A program that has ended gives no redis_up. Prometheus's own metric up says that it cannot be read.
      - alert: KvorumDown
        expr: |
          up{job=~".*kvorum.*", kvorum_program!="backup"} == 0
          or (up == 0 and on (job, instance) max_over_time(kvorum_build_info[1d]))
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The process has ended or hangs, or Prometheus cannot reach it."
      # Targets that Prometheus discovers, such as pods, have not even the metric up once they are gone.
      - alert: KvorumJobGone
        expr: group by (job) (max_over_time(kvorum_build_info[1h])) unless group by (job) (up)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The job {{ $labels.job }} has no targets any more"
          description: "Prometheus found programs of kvorum there within the last hour."
      - alert: KvorumScriptBusy
        expr: kvorum_script_busy == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A script keeps {{ $labels.instance }} busy"
          description: "All clients get BUSY. SCRIPT KILL or FUNCTION KILL ends a script that has not written."
      - alert: KvorumRestarting
        expr: changes(redis_start_time_seconds[15m]) > 2 and on (job, instance) kvorum_build_info
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times in 15 minutes"
          description: "Its log says why it has ended; if it says nothing, the system may have killed it for its memory."

      - alert: KvorumMemoryNearlyFull
        expr: |
          redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
          and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory"
          description: "The policy is noeviction: at 100 % writes are refused."
      - alert: KvorumWritesRefused
        expr: |
          increase(redis_errors_total{err=~"OOM|MISCONF|NOREPLICAS"}[2m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes with {{ $labels.err }}"
          description: "OOM: the memory is full. MISCONF: the disk is full or fails. NOREPLICAS: too few replicas follow."
      - alert: KvorumSaveFailed
        expr: redis_rdb_last_bgsave_status == 0 or redis_aof_last_write_status == 0 or redis_aof_last_bgrewrite_status == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its data to the disk"
          description: "The disk is full or fails; the log has the reason."
      - alert: KvorumClientsNearLimit
        expr: redis_connected_clients / redis_config_maxclients > 0.9
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of maxclients"
          description: "CLIENT LIST shows who does not close connections."
      - alert: KvorumConnectionsRefused
        expr: increase(redis_rejected_connections_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          description: "It has maxclients clients, or it is in protected mode and has no password."
      - alert: KvorumOverloaded
        expr: rate(kvorum_event_loop_busy_seconds_total[5m]) / kvorum_event_loops > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The event loops of {{ $labels.instance }} work {{ $value | humanizePercentage }} of the time"
          description: "Requests wait. HOTKEYS and CLIENT LIST show who causes the load; io-threads gives the server more processors."
      - alert: KvorumCertificateExpires
        expr: kvorum_tls_server_cert_expires_in_seconds < 7 * 86400 or kvorum_tls_ca_cert_expires_in_seconds < 7 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace its file: the server reads it without a restart."

      - alert: KvorumReplicaDisconnected
        expr: |
          redis_master_link_up == 0 unless on (job, instance) redis_master_sync_in_progress == 1
          unless on (job, instance) kvorum_site_info{site_role=~"fenced|promoting"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not follow {{ $labels.master_host }}:{{ $labels.master_port }}"
          description: "The field master_sync_last_error of INFO has the reason."
      - alert: KvorumReplicaSilent
        expr: redis_connected_slave_lag_seconds{slave_state="online"} > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.slave_ip }}:{{ $labels.slave_port }} has not answered {{ $labels.instance }} for {{ $value }} s"
          description: "It hangs, or the network between the two is overloaded."
      # The limit is repl-lag-target, or 10 seconds without one.
      - alert: KvorumReplicaLagging
        expr: |
          kvorum_replica_lag_seconds > on (job, instance) group_left ()
          (kvorum_repl_lag_target_seconds > 0 or kvorum_repl_lag_target_seconds + 10)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.slave_ip }}:{{ $labels.slave_port }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }}"
          description: "Its promotion would lose the writes of this time. Check its CPU and its network."
      - alert: KvorumReplicaDiverged
        expr: kvorum_replica_diverged == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not apply a write of its master, and needs a full resync"
          description: "The field replica_diverged_reason of INFO names the write."
      - alert: KvorumFullSyncsRepeat
        expr: increase(redis_replica_resyncs_full[30m]) > 2 * clamp_min(redis_connected_slaves, 1) + 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sends all its data to replicas again and again"
          description: "The fields sync_partial_last_err and sync_full_last_err of INFO have the reasons."
      - alert: KvorumDataDiscarded
        expr: kvorum_diverged_files_saved_total + kvorum_diverged_files_unsaved_total > 0 and (increase(kvorum_diverged_files_saved_total[1h]) + increase(kvorum_diverged_files_unsaved_total[1h]) > 0 or redis_uptime_in_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "A resync of {{ $labels.instance }} has discarded data that its master may lack"
          description: "The field diverged_last_file of INFO names the copy, or the log file says why there is none."

      # Only servers with min-sync-replicas have these metrics. A member that waits for an election reports the role of a replica.
      - alert: KvorumSyncMasterBroken
        expr: kvorum_sync_promise_holds == 0 and on (job, instance) redis_instance_info{role="master"}
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The master {{ $labels.instance }} cannot commit writes"
          description: "The field sync_promise_reason of INFO has the reason."
      - alert: KvorumSyncReplicaBroken
        expr: kvorum_sync_promise_holds == 0 unless on (job, instance) redis_instance_info{role="master"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not count for min-sync-replicas"
          description: "It is not in sync, or its group has no master. The field sync_promise_reason of INFO has the reason."
      - alert: KvorumSyncMasterAlone
        expr: kvorum_sync_alone == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The master {{ $labels.instance }} is alone: only its own disk has the newest writes"
          description: "If it fails, writes stop until it returns. If its disk is lost, so are the writes since its replica fell behind."
      - alert: KvorumSyncWitnessMissing
        expr: kvorum_sync_witness_online == 0 and on (job, instance) redis_instance_info{role="master"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The master {{ $labels.instance }} has no working witness"
          description: "If either data server fails, writes stop. The field sync_warning of INFO has the reason."
      - alert: KvorumSyncNoFailover
        expr: kvorum_sync_failover_possible == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The group of {{ $labels.instance }} could not elect a new master"
          description: "If the master fails, writes stop. The field sync_warning of INFO has the reason, and the step that helps."

      - alert: KvorumSentinelMasterDown
        expr: max by (job, instance, master_name) (redis_sentinel_master_status) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The master {{ $labels.master_name }} is down and has not been replaced"
          description: "SENTINEL EXPLAIN {{ $labels.master_name }} at {{ $labels.instance }} says why."
      - alert: KvorumSentinelNoQuorum
        expr: max by (job, instance, master_name) (redis_sentinel_master_ckquorum_status) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Too few Sentinels, or members of its group, answer to replace the master {{ $labels.master_name }}"
          description: "SENTINEL EXPLAIN {{ $labels.master_name }} at {{ $labels.instance }} says which are missing."
      - alert: KvorumSentinelNoReplica
        expr: max by (job, instance, master_name) (redis_sentinel_master_ok_slaves) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The master {{ $labels.master_name }} is alone: it has no replica that could take over"
          description: "The Sentinel {{ $labels.instance }} reaches none. If the master fails, writes stop, and those that no replica has can be lost."

      - alert: KvorumClusterDown
        expr: (redis_cluster_state == 0 or redis_cluster_slots_ok < 16384) unless on (job, instance) kvorum_site_info{site_role!="active"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees slots that nobody serves"
          description: "kvorum cluster check says which."

      # The wait leaves time for maintenance, and for several steps of cluster-spread-delay.
      - alert: KvorumClusterPlacementUnsafe
        expr: |
          min by (job, namespace) ((kvorum_cluster_survives_host_loss == 0 or kvorum_cluster_survives_zone_loss == 0)
          unless on (job, instance) kvorum_site_info{site_role!="active"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A cluster of {{ $labels.job }} would not survive the loss of one host or zone"
          description: "kvorum cluster check names it and the remedy, usually kvorum cluster spread."

      # Only nodes with cluster-site have these metrics. Both sites of a cluster belong in one job.
      - alert: KvorumActiveSiteDown
        expr: |
          group by (job, namespace) (redis_cluster_state == 0 and on (job, instance) kvorum_site_info{site_role="standby"})
          unless group by (job, namespace) (redis_cluster_state == 1 and on (job, instance) kvorum_site_info{site_role="active"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Neither the standbys of {{ $labels.job }} nor Prometheus see a working active site"
          description: "No site is promoted automatically. kvorum status, with the address of a standby, has the next step."
      - alert: KvorumPromotionUnfinished
        expr: group by (job, namespace, site_name) (kvorum_site_info{site_role="promoting"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The promotion of site {{ $labels.site_name }} is unfinished"
          description: "Run kvorum cluster site promote again."
      - alert: KvorumNodesFenced
        expr: group by (job, namespace) (kvorum_site_info{site_role="fenced"} or kvorum_site_fenced_peers > 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A promotion has left nodes of {{ $labels.job }} out"
          description: "kvorum status lists them. kvorum cluster site rejoin saves their data and adds them again."
      - alert: KvorumNoStandby
        expr: kvorum_site_standbys_online == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The master {{ $labels.instance }} has no standby that is in sync"
          description: "Its writes would be lost with its site. See kvorum cluster site status."
      - alert: KvorumStandbyLagging
        expr: kvorum_site_lag_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} last caught up {{ $value | humanizeDuration }} ago"
          description: "A promotion could lose the writes since then. Check the network between the sites."
      # During a healthy resharding, ever different slots are missing for a moment.
      - alert: KvorumStandbyIncomplete
        expr: kvorum_site_missing_slots > 0 and changes(kvorum_site_first_missing_slot[5m]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} may lack the keys of {{ $value }} slots"
          description: "It has missed a slot migration. kvorum cluster site status says whether its site is promotable."

      - alert: KvorumProxyServerDown
        expr: kvorum_proxy_server_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The proxy {{ $labels.instance }} cannot reach {{ $labels.server }} of the pool {{ $labels.pool }}"
          description: "INFO proxy at the pool's port shows the state of each server."
      - alert: KvorumProxyNoMaster
        expr: kvorum_proxy_shards_without_master > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The proxy {{ $labels.instance }} knows no master for a part of the pool {{ $labels.pool }}"
          description: "The field problem of INFO proxy says why."

      # kvorum init lists the backup's port on every host, and the backup runs on one of them.
      - alert: KvorumBackupDown
        expr: |
          max by (job) (up{kvorum_program="backup"}) == 0
          and on (job) max_over_time(kvorum_backup_newest_point_timestamp_seconds[7d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.job }} has stopped"
          description: "It answers on no host. See systemctl status kvorum-backup where it ran."
      - alert: KvorumBackupStale
        expr: time() - kvorum_backup_newest_point_timestamp_seconds > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup {{ $labels.instance }} stores no recovery points"
          description: "Its log says whether the store fails or a master does not answer."
      - alert: KvorumBackupBaseOld
        expr: kvorum_backup_newest_base_age_seconds > 2 * kvorum_backup_base_interval_seconds
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backup {{ $labels.instance }} stores no new bases"
          description: "Restores take longer, and the repository grows. Its log says why."
      - alert: KvorumBackupNotRestorable
        expr: increase(kvorum_backup_unsupported_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The backup {{ $labels.instance }} has data that it cannot restore"
          description: "Its log names the command or the key."

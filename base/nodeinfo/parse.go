package nodeinfo

import (
	"strconv"
	"strings"

	"kvorum/base/lineage"
	"kvorum/base/serving"
)

// defaultPriority is the priority of a server that reports none.
const defaultPriority = 100

// Parse reads the reply to INFO. The Status does not refer to the memory of text.
func Parse(text string) Status {
	s := Status{Link: Link{Priority: defaultPriority}}
	var former lineage.Span
	for name, value := range Fields(text) {
		switch set := fields[name]; {
		case set != nil:
			set(&s, strings.Clone(value))
		case name == "master_replid2":
			former.ID = strings.Clone(value)
		case name == "second_repl_offset":
			former.To = number(value) - 1
		case strings.HasPrefix(name, "cmdstat_"):
			if s.Calls == nil {
				s.Calls = map[string]int64{}
			}
			s.Calls[strings.Clone(name[len("cmdstat_"):])] = number(firstValue(value))
		default:
			s.addNumbered(name, value)
		}
	}
	if strings.Trim(former.ID, "0") != "" {
		s.Position.Former = []lineage.Span{former}
	}
	return s
}

var fields = map[string]func(s *Status, v string){
	"deployment_id":              func(s *Status, v string) { s.Installation.Deployment = v },
	"deployment_host":            func(s *Status, v string) { s.Installation.Host = v },
	"deployment_hosts":           func(s *Status, v string) { s.Installation.Hosts = strings.Fields(v) },
	"deployment_removed_hosts":   func(s *Status, v string) { s.Installation.Removed = strings.Fields(v) },
	"deployment_revision":        func(s *Status, v string) { s.Installation.Revision = int(number(v)) },
	"deployment_digest":          func(s *Status, v string) { s.Installation.Digest = v },
	"deployment_sync_added":      func(s *Status, v string) { s.Installation.SyncAdded = v == "1" },
	"deployment_restart_pending": func(s *Status, v string) { s.Installation.RestartPending = v == "1" },

	"run_id":                 func(s *Status, v string) { s.RunID = v },
	"cluster_node_id":        func(s *Status, v string) { s.NodeID = v },
	"cluster_copy_of":        func(s *Status, v string) { s.CopyOf = v },
	"cluster_enabled":        func(s *Status, v string) { s.Clustered = v == "1" },
	"process_id":             func(s *Status, v string) { s.PID = int(number(v)) },
	"config_file":            func(s *Status, v string) { s.ConfigFile = v },
	"availability_zone":      func(s *Status, v string) { s.Zone = v },
	"physical_host":          func(s *Status, v string) { s.PhysicalHost = v },
	"spread_delay_seconds":   func(s *Status, v string) { s.SpreadDelaySec = number(v) },
	"spread_avoided_seconds": func(s *Status, v string) { s.Avoided = number(v) > 0 },
	"uptime_in_seconds":      func(s *Status, v string) { s.UptimeSec = number(v) },
	"server_time_usec":       func(s *Status, v string) { s.TimeUs = number(v) },
	"serving_state":          func(s *Status, v string) { s.Serving.Reason = serving.Parse(v) },
	"serving_state_ms":       func(s *Status, v string) { s.Serving.ForMs = number(v) },
	"master_recovering":      func(s *Status, v string) { s.Recovering = v == "1" },
	"master_failover_state":  func(s *Status, v string) { s.FailoverState = v },
	"connected_observers":    func(s *Status, v string) { s.Observable, s.Observers = true, int(number(v)) },
	"connected_slaves":       func(s *Status, v string) { s.ReplicaCount = number(v) },
	"role":                   func(s *Status, v string) { s.Role = Role(v) },
	"redis_version":          func(s *Status, v string) { s.setVersion(Redis, v) },
	"valkey_version":         func(s *Status, v string) { s.setVersion(Valkey, v) },
	"kvorum_version":         func(s *Status, v string) { s.setVersion(Kvorum, v) },
	"redis_mode":             func(s *Status, v string) { s.Mode = Mode(v) },
	"server_mode":            func(s *Status, v string) { s.Mode = Mode(v) },
	"master_replid":          func(s *Status, v string) { s.Position.ID = v },
	"master_repl_offset":     func(s *Status, v string) { s.Position.Offset = number(v) },
	"dataset_id":             func(s *Status, v string) { s.Identity.Dataset = v },
	"dataset_former_id":      func(s *Status, v string) { s.Identity.Former = v },
	"dataset_established":    func(s *Status, v string) { s.Identity.Established = v == "1" },
	"min_slaves_good_slaves": func(s *Status, v string) { s.GoodReplicas = new(int(number(v))) },

	"master_host":                    func(s *Status, v string) { s.Link.Host = v },
	"master_port":                    func(s *Status, v string) { s.Link.Port = int(number(v)) },
	"master_link_down_since_seconds": func(s *Status, v string) { s.Link.DownSec = number(v) },
	"master_sync_in_progress":        func(s *Status, v string) { s.Link.Syncing = v == "1" },
	"slave_repl_offset":              func(s *Status, v string) { s.Link.Offset = number(v) },
	"slave_priority":                 func(s *Status, v string) { s.Link.Priority = int(number(v)) },
	"slave_read_only":                func(s *Status, v string) { s.Link.ReadOnly = v == "1" },
	"replica_diverged_reason":        func(s *Status, v string) { s.Link.Diverged = v },
	"replica_no_failover":            func(s *Status, v string) { s.Link.NoFailover = v == "1" },
	"repl_lag_target":                func(s *Status, v string) { s.LagTargetSec = number(v) },
	"master_sync_read_bytes":         func(s *Status, v string) { s.Link.SyncBytes = number(v) },
	"master_sync_last_error":         func(s *Status, v string) { s.Link.LastError = v },
	"master_sync_last_full_reason":   func(s *Status, v string) { s.Link.FullReason = v },
	"master_link_status":             func(s *Status, v string) { s.Link.Up = v == "up" },
	"replica_announced":              func(s *Status, v string) { s.Link.Unannounced = v == "0" },

	"diverged_recent_dir":   func(s *Status, v string) { s.DivergedFiles.Dir = v },
	"diverged_recent_files": func(s *Status, v string) { s.DivergedFiles.Names = strings.Fields(strings.ReplaceAll(v, ",", " ")) },

	"repl_backlog_active":            func(s *Status, v string) { s.Backlog.Active = v == "1" },
	"repl_backlog_size":              func(s *Status, v string) { s.Backlog.Size = number(v) },
	"repl_backlog_first_byte_offset": func(s *Status, v string) { s.Backlog.FirstByte = number(v) },
	"sync_full":                      func(s *Status, v string) { s.Backlog.FullSyncs = number(v) },
	"sync_partial_err":               func(s *Status, v string) { s.Backlog.PartialErrors = number(v) },
	"sync_partial_last_err":          func(s *Status, v string) { s.Backlog.LastPartialError = v },
	"sync_full_last_err":             func(s *Status, v string) { s.Backlog.LastFullError = v },
	"slaves_unsynced":                func(s *Status, v string) { s.Unsynced = splitList(v) },
	"backup_link":                    func(s *Status, v string) { s.Backup = BackupLink(v) },
	"backup_point_age_ms":            func(s *Status, v string) { s.BackupPoint.Exists, s.BackupPoint.AgeMs = number(v) >= 0, number(v) },
	"backup_overdue":                 func(s *Status, v string) { s.BackupPoint.Reported, s.BackupPoint.Late = true, v == "1" },
	"slaves_too_old":                 func(s *Status, v string) { s.Backlog.TooOld = v },

	"sync_promise_reason":    func(s *Status, v string) { s.Group.Reason = v },
	"sync_warning":           func(s *Status, v string) { s.Group.Warning = v },
	"sync_fast_failover":     func(s *Status, v string) { s.Group.FastFailover = v == "1" },
	"sync_rejoining":         func(s *Status, v string) { s.Group.Rejoining = v == "1" },
	"sync_restart_wait_ms":   func(s *Status, v string) { s.Group.WaitSuffices, s.Group.WaitLeftMs = true, number(v) },
	"sync_id":                func(s *Status, v string) { s.Group.MemberID = v },
	"sync_epoch":             func(s *Status, v string) { s.Group.Epoch = number(v) },
	"sync_replicas_needed":   func(s *Status, v string) { s.Group.Needed = int(number(v)) },
	"sync_members_changing":  func(s *Status, v string) { s.Group.Changing = v == "1" },
	"sync_members":           func(s *Status, v string) { s.Group.Size = int(number(v)) },
	"sync_witness":           func(s *Status, v string) { s.Group.Witness = parsePeer(v) },
	"sync_behind":            func(s *Status, v string) { s.Group.Behind = v },
	"sync_alone":             func(s *Status, v string) { s.Group.Alone = v == "1" },
	"sync_promise":           func(s *Status, v string) { s.Group.On, s.Group.Holds = true, v == "holds" },
	"sync_failover_possible": func(s *Status, v string) { s.Group.NoFailover = v == "0" },
	"sync_group":             func(s *Status, v string) { s.Group.Name = strings.TrimPrefix(v, "none") },

	"site_name":                  func(s *Status, v string) { s.Site.Name = v },
	"site_role":                  func(s *Status, v string) { s.Site.Role = SiteRole(v) },
	"site_generation":            func(s *Status, v string) { s.Site.Generation = number(v) },
	"site_fenced_by":             func(s *Status, v string) { s.Site.FencedBy = number(v) },
	"site_replication_suspended": func(s *Status, v string) { s.Site.Suspended = v == "1" },
	"site_has_data":              func(s *Status, v string) { s.Site.HasData = v == "1" },
	"site_caught_up_time":        func(s *Status, v string) { s.Site.CaughtUpMs = number(v) },
	"site_lag_ms":                func(s *Status, v string) { s.Site.LagMs = number(v) },
	"site_missing_slots":         func(s *Status, v string) { s.Site.Missing = parseRanges(v) },
	"site_standbys":              func(s *Status, v string) { s.Site.Standbys = int(number(v)) },
	"site_standbys_online":       func(s *Status, v string) { s.Site.StandbysOnline = int(number(v)) },
	"site_fenced_peers":          func(s *Status, v string) { s.Site.FencedPeers = splitList(v) },
	"site_awaited_standbys":      func(s *Status, v string) { s.Site.Awaited = splitList(v) },
	"site_wait_left_ms":          func(s *Status, v string) { s.Site.WaitLeftMs = number(v) },

	"used_memory":               func(s *Status, v string) { s.Memory.Used = number(v) },
	"used_memory_dataset":       func(s *Status, v string) { s.Memory.Dataset = number(v) },
	"used_memory_startup":       func(s *Status, v string) { s.Memory.Startup = number(v) },
	"used_memory_uncompressed":  func(s *Status, v string) { s.Memory.Uncompressed = number(v) },
	"mem_not_counted_for_evict": func(s *Status, v string) { s.Memory.NotCounted = number(v) },
	"used_memory_rss":           func(s *Status, v string) { s.Memory.Resident = number(v) },
	"mem_process_limit":         func(s *Status, v string) { s.Memory.ProcessLimit = number(v) },
	"total_system_memory":       func(s *Status, v string) { s.Memory.System = number(v) },
	"maxmemory":                 func(s *Status, v string) { s.Memory.Max = number(v) },
	"maxmemory_policy":          func(s *Status, v string) { s.Memory.Policy = v },
	"expired_keys":              func(s *Status, v string) { s.Memory.ExpiredKeys = number(v) },
	"evicted_keys":              func(s *Status, v string) { s.Memory.EvictedKeys = number(v) },
	"value_compression_enabled": func(s *Status, v string) { s.Memory.Compresses = v == "1" },
	"value_compression_keys":    func(s *Status, v string) { s.Memory.CompressedKeys = number(v) },

	"loading":                     func(s *Status, v string) { s.Persistence.Loading = v == "1" },
	"loading_loaded_bytes":        func(s *Status, v string) { s.Persistence.LoadedBytes = number(v) },
	"loading_total_bytes":         func(s *Status, v string) { s.Persistence.TotalBytes = number(v) },
	"rdb_changes_since_last_save": func(s *Status, v string) { s.Persistence.Unsaved = number(v) },
	"rdb_bgsave_in_progress":      func(s *Status, v string) { s.Persistence.Saving = v == "1" },
	"rdb_last_bgsave_status":      func(s *Status, v string) { s.Persistence.SaveFailed = v != "ok" },
	"aof_load_skipped_writes":     func(s *Status, v string) { s.Persistence.SkippedWrites = number(v) },
	"uncertain_writes":            func(s *Status, v string) { s.Persistence.UncertainWrites = number(v) },
	"disk_available_bytes":        func(s *Status, v string) { s.Persistence.DiskAvailable = new(number(v)) },
	"aof_current_size":            func(s *Status, v string) { s.Persistence.AOFBytes = number(v) },
	"aof_base_size":               func(s *Status, v string) { s.Persistence.AOFBaseBytes = number(v) },
	"rdb_save_points_enabled":     func(s *Status, v string) { s.Persistence.SavePoints = v == "1" },
	"aof_enabled":                 func(s *Status, v string) { s.Persistence.AOF = v == "1" },
	"aof_rewrite_in_progress":     func(s *Status, v string) { s.Persistence.Rewriting = v == "1" },
	"aof_rewrite_scheduled":       func(s *Status, v string) { s.Persistence.RewriteScheduled = v == "1" },
	"aof_last_bgrewrite_status":   func(s *Status, v string) { s.Persistence.RewriteFailed = v != "ok" },
	"aof_last_write_status":       func(s *Status, v string) { s.Persistence.WriteFailed = v != "ok" },

	"proxy_connected_clients":   func(s *Status, v string) { s.Proxy = true },
	"pool_kind":                 func(s *Status, v string) { s.PoolKind = v },
	"acl_permission_changes":    func(s *Status, v string) { s.ACLChanges = number(v) },
	"dns_slow":                  func(s *Status, v string) { s.SlowDNS = parseSlowDNS(v) },
	"sentinel_tilt":             func(s *Status, v string) { s.Tilt = v == "1" },
	"number_of_libraries":       func(s *Status, v string) { s.Libraries = number(v) },
	"connected_clients":         func(s *Status, v string) { s.Clients = number(v) },
	"maxclients":                func(s *Status, v string) { s.MaxClients = number(v) },
	"cluster_connections":       func(s *Status, v string) { s.BusLinks = number(v) },
	"pubsub_channels":           func(s *Status, v string) { s.Channels = number(v) },
	"instantaneous_ops_per_sec": func(s *Status, v string) { s.OpsPerSec = number(v) },
	"module":                    func(s *Status, v string) { s.Modules = append(s.Modules, firstValue(v)) },

	"tls_server_cert_expires_in_seconds": func(s *Status, v string) { s.Certificates.Server.LeftSec = number(v) },
	"tls_server_cert_lifetime_seconds":   func(s *Status, v string) { s.Certificates.Server.LifetimeSec = number(v) },
	"tls_client_cert_expires_in_seconds": func(s *Status, v string) { s.Certificates.Client.LeftSec = number(v) },
	"tls_client_cert_lifetime_seconds":   func(s *Status, v string) { s.Certificates.Client.LifetimeSec = number(v) },
	"tls_client_auth_missing":            func(s *Status, v string) { s.Certificates.NoClientAuth = parseNoClientAuth(v) },
	"tls_ca_cert_expires_in_seconds":     func(s *Status, v string) { s.Certificates.CA.LeftSec = number(v) },
	"tls_ca_cert_lifetime_seconds":       func(s *Status, v string) { s.Certificates.CA.LifetimeSec = number(v) },

	"shared_digest":  func(s *Status, v string) { s.Shared.Digest = v },
	"shared_unsaved": func(s *Status, v string) { s.Shared.Unsaved = number(v) },
	"shared_drift":   func(s *Status, v string) { s.Shared.Drift = number(v) },
}

// addNumbered reads a field such as slave0, sync_member1 or db2.
func (s *Status) addNumbered(name, value string) {
	switch kind := strings.TrimRight(name, "0123456789"); kind {
	case name:
	case "slave":
		s.Replicas = append(s.Replicas, parsePeer(strings.Clone(value)))
	case "replica_lag":
		if n := number(name[len(kind):]); n < int64(len(s.Replicas)) {
			seconds, _ := strconv.ParseFloat(Pairs(value)["seconds"], 64) // 0 if it is no number
			s.Replicas[n].BehindMs = int64(seconds * 1000)
		}
	case "sync_member":
		s.Group.Members = append(s.Group.Members, parsePeer(strings.Clone(value)))
	case "sentinel_finding":
		s.Findings = append(s.Findings, parseFinding(strings.Clone(value)))
	case "db":
		if s.Databases == nil {
			s.Databases = map[int]int64{}
		}
		s.Databases[int(number(name[len(kind):]))] = number(firstValue(value))
	}
}

// parsePeer reads "ip=HOST,port=PORT,...", or "HOST,PORT,STATE" of Redis before 2.8.
func parsePeer(value string) Peer {
	if !strings.Contains(value, "=") && strings.Count(value, ",") >= 2 {
		parts := strings.Split(value, ",")
		return Peer{Host: parts[0], Port: int(number(parts[1])), State: parts[2]}
	}
	pairs := Pairs(value)
	return Peer{
		ID: pairs["id"], Host: pairs["ip"], Port: int(number(pairs["port"])), State: pairs["state"],
		Offset: number(pairs["offset"]), LagSec: number(pairs["lag"]),
	}
}

// firstValue returns A of "a=A,b=B".
func firstValue(pairs string) string {
	first, _, _ := strings.Cut(pairs, ",")
	_, value, _ := strings.Cut(first, "=")
	return value
}

// number returns 0 for a text that is no number.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

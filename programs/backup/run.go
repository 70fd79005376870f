package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"time"

	"kvorum/admin/backup"
	"kvorum/base/logx"
	"kvorum/metrics"
)

// heapGoal makes the collector work harder before the process needs more. It is no limit: a large command is held as a whole.
const heapGoal = 150 << 20

// follow is the command run.
func (o *options) follow(ctx context.Context, repo backup.Repository, out io.Writer) (err error) {
	run := o.run
	run.Deployment, err = o.deployment()
	if err != nil {
		return err
	}
	run.Log = logx.New(logx.Options{Stdout: out, Level: logx.LevelNotice})
	debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), heapGoal))
	var stats backup.Stats
	if o.metrics != "" {
		ln, err := net.Listen("tcp", o.metrics)
		if err != nil {
			return fmt.Errorf("--metrics: %w", err)
		}
		service := metrics.NewService(func(p *metrics.Page) { addMetrics(p, &stats, cmp.Or(run.BaseEvery, backup.DefaultBaseEvery)) })
		service.Serve(ln)
		defer service.Close()
	}
	return repo.Run(ctx, run, &stats)
}

func addMetrics(p *metrics.Page, s *backup.Stats, baseEvery time.Duration) {
	if ms := s.BaseMs.Load(); ms != 0 {
		p.Add(metrics.Gauge, "kvorum_backup_newest_base_age_seconds", "Age of the newest base, of the shard for which it is greatest.", time.Since(time.UnixMilli(ms)).Seconds())
	}
	p.Add(metrics.Gauge, "kvorum_backup_base_interval_seconds", "The value of --base-every.", baseEvery.Seconds())
	p.Add(metrics.Gauge, "kvorum_backup_newest_point_timestamp_seconds", "Time of the newest stored recovery point; 0 if there is none.", float64(s.NewestPointMs.Load())/1000)
	p.Add(metrics.Gauge, "kvorum_backup_queued_bytes", "Bytes that wait for the store.", float64(s.QueuedBytes.Load()))
	p.Add(metrics.Counter, "kvorum_backup_uploaded_bytes_total", "Bytes that the store has taken.", float64(s.UploadedBytes.Load()))
	p.Add(metrics.Counter, "kvorum_backup_store_errors_total", "Requests to the store that have failed.", float64(s.StoreErrors.Load()))
	p.Add(metrics.Counter, "kvorum_backup_bases_total", "RDB files that were stored.", float64(s.Bases.Load()))
	p.Add(metrics.Counter, "kvorum_backup_shared_errors_total", "Failed attempts to back up the shared entries.", float64(s.SharedErrors.Load()))
	p.Add(metrics.Counter, "kvorum_backup_gaps_total", "Replication streams that could not be continued.", float64(s.Gaps.Load()))
	p.Add(metrics.Counter, "kvorum_backup_unsupported_total", "Commands and RDB files that this version cannot restore.", float64(s.Unsupported.Load()))
}

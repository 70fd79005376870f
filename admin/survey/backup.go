package survey

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/metrics"
	"kvorum/process"
)

const (
	backupEvery   = 2 * time.Second
	backupStale   = 10 * time.Minute // twice the longest --upload-every
	backupPageMax = 1 << 20
	backupMetric  = "kvorum_backup_newest_point_timestamp_seconds "
)

// Backup is what the metrics of kvorum backup run say.
type Backup struct {
	NewestMs int64 `json:"newest,omitempty"` // Unix time of the newest recovery point that it has told of; 0 if none

	address string
	problem string // why its metrics cannot be read now
}

// watchBackup reads the metrics of the backup until the survey ends.
func (s *Survey) watchBackup() {
	web := &http.Client{Timeout: backupEvery, Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	for last := (Backup{address: s.options.Backup}); ; {
		if newest, err := askBackup(s.ctx, web, last.address); err != nil {
			last.problem = client.Reason(err)
		} else {
			last.NewestMs, last.problem = newest, ""
		}
		s.backup.Store(new(last))
		if !process.Pause(s.ctx, backupEvery) {
			return
		}
	}
}

func askBackup(ctx context.Context, web *http.Client, address string) (newestMs int64, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+metrics.Path, nil)
	if err != nil {
		return 0, err
	}
	reply, err := web.Do(request)
	if err != nil {
		return 0, err
	}
	defer reply.Body.Close()
	for lines := bufio.NewScanner(io.LimitReader(reply.Body, backupPageMax)); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), backupMetric); ok {
			seconds, err := strconv.ParseFloat(value, 64)
			return int64(seconds * 1000), err
		}
	}
	return 0, errors.New("these are not the metrics of kvorum backup")
}

// backup reports a backup that does not answer, or stores no recovery points.
func (d *diagnosis) backup() {
	switch b := d.Backup; {
	case b == nil:
	case b.problem != "":
		d.add(Warning, nil, text.Say("problem.backup.down", b.address), b.problem)
	case d.AtMs-b.NewestMs > backupStale.Milliseconds():
		d.add(Warning, nil, text.Say("problem.backup.stale", b.address), "")
	}
}

package survey

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/metrics"
	"kvorum/process"
)

const (
	backupEvery   = 2 * time.Second
	backupStale   = 10 * time.Minute // twice the longest --upload-every
	backupReturns = 5 * time.Second  // a backup that runs has reconnected by then
	backupPageMax = 1 << 20
	backupMetric  = "kvorum_backup_newest_point_timestamp_seconds "
)

// BackupState says what is known of recovery points.
type BackupState string

// The states of a Backup.
const (
	BackupAbsent  BackupState = "none"    // no continuous backup has followed the servers
	BackupStored  BackupState = "stored"  // see NewestMs
	BackupUnknown BackupState = "unknown" // it has reported no point, or the servers cannot tell, as Redis cannot
)

// Backup is what kvorum backup run says: to the servers, and in its metrics if Options.Backup names them.
type Backup struct {
	State    BackupState `json:"state"`
	NewestMs int64       `json:"newest,omitempty"` // Unix time of the newest recovery point that it has told of; 0 if none

	address string
	problem string // why its metrics cannot be read now
}

// backupOf adds what the servers know to the last result of watchBackup, which may be nil.
func backupOf(p *Overview, watched *Backup) *Backup {
	b := *cmp.Or(watched, &Backup{})
	reported, mayExist := false, watched != nil
	for _, n := range p.Where((*Node).answers) {
		if point := n.Status.BackupPoint; point.Exists {
			b.NewestMs = max(b.NewestMs, p.AtMs-point.AgeMs)
		}
		if n.HasData() {
			reported = true
			mayExist = mayExist || n.Status.Backup != nodeinfo.BackupNone
		}
	}
	switch {
	case b.NewestMs != 0:
		b.State = BackupStored
	case reported && !mayExist:
		b.State = BackupAbsent
	default:
		b.State = BackupUnknown
	}
	return &b
}

// watchBackup reads the metrics of the backup until the survey ends.
func (s *Survey) watchBackup() {
	web := &http.Client{Timeout: backupEvery, Transport: &http.Transport{DisableKeepAlives: true, DialContext: resolve.Default.DialContext},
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

// backup reports a backup that is yet to be restored, does not answer, or stores no recovery points.
func (d *diagnosis) backup() {
	awaitsRestore := func(n *Node) bool { return n.audited() && n.member.audit.accounts[client.RestoreUser].Exists }
	isLate := func(n *Node) bool { return n.answers() && n.Status.BackupPoint.Late }
	switch b := d.Backup; {
	case slices.ContainsFunc(d.Nodes, awaitsRestore):
		d.add(Bad, nil, text.Say("problem.backup.unrestored"), "")
	case slices.ContainsFunc(d.Nodes, isLate):
		d.add(Warning, nil, text.Say("problem.backup.overdue"), "")
	case b == nil || b.address == "":
		d.stoppedBackup()
	case b.problem != "":
		d.add(Warning, nil, text.Say("problem.backup.down", b.address), b.problem)
	case d.AtMs-b.NewestMs > backupStale.Milliseconds():
		d.add(Warning, nil, text.Say("problem.backup.stale", b.address), "")
	}
}

// stoppedBackup finds a backup that some server remembers, and that follows none now.
func (d *diagnosis) stoppedBackup() {
	mayHaveIt := func(n *Node) bool {
		if n.answers() && n.Status.Backup == nodeinfo.BackupConnected {
			return true
		}
		cannotReport := !n.Works() || n.Status.Backup == "" || n.Impaired != "" || n.Status.Group.Broken()
		return n.Role == Master && cannotReport && (!d.Cluster || n.SlotCount > 0)
	}
	left := d.Where(func(n *Node) bool { return n.answers() && n.Status.Backup == nodeinfo.BackupGone })
	if len(left) > 0 && !slices.ContainsFunc(d.Nodes, mayHaveIt) && d.lasted("backup", backupReturns) {
		d.add(Warning, nil, text.Say("problem.backup.stopped", list(addressesOf(left))), "")
	}
}

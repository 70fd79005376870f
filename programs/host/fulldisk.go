package host

// A server that cannot save gives up its shutdown. systemd sends SIGTERM only once, and waits without a limit. So on a full disk:
//
//	known before a restart       the masters move, and nothing is stopped: the services would not get in sync again
//	otherwise, and for a stop    the server is told to exit without saving, if the other hosts have its data;
//	                             if not (--force), its shutdown is repeated until it can save

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/base/vfs"
	"kvorum/client"
)

const (
	freeBytesMin = 1 << 20 // with less, a disk counts as full even if no write has failed yet
	exitEvery    = 2 * time.Second
	finalSaveMax = time.Hour
)

func (s *session) ownServers() []service {
	return slices.DeleteFunc(s.own(), func(own service) bool { return own.program != dataServer })
}

// checkDisks returns an error if a running server of this host cannot write its files.
func (s *session) checkDisks() error {
	if reason := s.diskFailure(); reason != "" {
		return fmt.Errorf("%s.\nNothing was stopped. Free disk space or repair the disk, and repeat this command; kvorum host stop also works now", reason)
	}
	return nil
}

// reportDisks foresees checkDisks, and finds the full disks on which a first installation would fail.
func (s *session) reportDisks(r *Report) {
	if r.Installed {
		if reason := s.diskFailure(); reason != "" {
			r.Refusals = append(r.Refusals, Refusal{Check: CheckDataDisk, Reason: reason + ". Free disk space or repair the disk", OnlyRestart: true})
		}
		return
	}
	for _, dir := range []string{s.etc(""), s.data("")} {
		for !exists(dir) && dir != filepath.Dir(dir) {
			dir = filepath.Dir(dir)
		}
		if isFull(dir) {
			r.Refusals = append(r.Refusals, Refusal{Check: CheckDiskSpace, Reason: "the disk of " + dir + " is full. Free disk space"})
			return
		}
	}
}

// diskFailure names a running server of this host that cannot write its files; "" if there is none.
func (s *session) diskFailure() string {
	for _, a := range s.survey(s.ownServers()) {
		if a.err != nil {
			continue
		}
		_, pingErr := s.at(a.address())("PING") // releases without serving_state
		fails := a.Serving.Reason.IsDisk() || a.Persistence.WriteFailed || client.IsReply(pingErr, "MISCONF")
		if dir := s.data(a.instance); fails || isFull(dir) {
			return fmt.Sprintf("%s cannot write to %s, so it would not get in sync after a restart", a.address(), dir)
		}
	}
	return ""
}

func isFull(path string) bool {
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	free, err := vfs.FreeSpace(dir)
	return err == nil && free < freeBytesMin
}

// stopServices returns when this host's services have exited. replicated says that the other hosts have all their data.
func (s *session) stopServices(replicated bool) error {
	stopped := make(chan error, 1)
	go func() { stopped <- s.systemctl(unitsOf("stop", s.own())...) }()

	warned := map[service]bool{}
	for {
		select {
		case err := <-stopped:
			return err
		case <-time.After(exitEvery):
		}
		for _, own := range s.ownServers() {
			switch {
			case !s.refusesToExit(own):
			case replicated:
				s.say("%s cannot save. The other hosts have its data, so it exits without saving.", own.address())
				_, _ = s.at(own.address())("SHUTDOWN", "NOSAVE", "FORCE") // a success has no reply, and a failure is repeated
			case !warned[own]:
				s.say("Waiting: %s cannot save, and may have the only copy of some writes. Free disk space, or send it SHUTDOWN NOSAVE FORCE.", own.address())
				warned[own] = true
			}
		}
	}
}

// refusesToExit repeats the shutdown of a server that has got SIGTERM, and reports whether that fails. INFO does not show a failed
// final save. A SHUTDOWN first waits for the one that is under way, so it does not disturb a long save.
func (s *session) refusesToExit(own service) bool {
	if state, _ := s.exec("systemctl", "show", "--value", "--property=ActiveState", own.unit()); state != "deactivating" {
		return false
	}
	conn, err := s.dialer.Dial(context.Background(), own.address())
	if err != nil {
		return false
	}
	defer conn.Close()
	conn.SetTimeout(finalSaveMax)
	if _, err := conn.Call("SHUTDOWN"); !client.IsReply(err, "ERR Errors trying to SHUTDOWN") {
		return false
	}
	status, err := client.AskStatus(conn.Do)
	files := status.Persistence
	writesFirstAOF := (files.Rewriting || files.RewriteScheduled) && !files.RewriteFailed // it exits by itself afterwards
	return err == nil && !writesFirstAOF
}

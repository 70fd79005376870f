package process

import (
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"kvorum/base/logx"
)

// Values of the directive supervised.
const (
	superviseNo      = "no"
	superviseAuto    = "auto"
	superviseSystemd = "systemd"
	superviseUpstart = "upstart"
)

// Environment variables that supervisors set for the processes they start.
const (
	notifySocketEnv = "NOTIFY_SOCKET"
	upstartJobEnv   = "UPSTART_JOB"
)

// backoffEnv is "yes" in a unit whose RestartSec is so short that failing starts would flood the log. systemd has a backoff of its own only
// from version 254 on.
const (
	backoffEnv = "KVORUM_RESTART_BACKOFF"
	backoff    = 2 * time.Second
)

// DelayRestart waits after a failed start, if the unit asks for that.
func DelayRestart() {
	if os.Getenv(backoffEnv) == "yes" {
		time.Sleep(backoff)
	}
}

// Supervisor is the program that has started the process and wants to be told its state: systemd
// or upstart.
type Supervisor struct {
	Log  *logx.Logger
	Mode string // systemd, upstart or no: what the configuration asks for, even if there is no supervisor
	// Active is true if a supervisor has been found.
	Active bool
}

// name returns the value of process_supervised of INFO.
func (v *Supervisor) name() string {
	if !v.Active {
		return superviseNo
	}
	return v.Mode
}

// Begin finds the supervisor and tells it that the process is starting.
func (v *Supervisor) Begin() {
	if v.Mode == superviseAuto {
		v.Mode = superviseNo
		if os.Getenv(upstartJobEnv) != "" {
			v.Log.Verbosef("Upstart supervision detected.")
			v.Mode = superviseUpstart
		} else if os.Getenv(notifySocketEnv) != "" {
			v.Log.Verbosef("Systemd supervision detected.")
			v.Mode = superviseSystemd
		}
	}
	switch v.Mode {
	case superviseUpstart:
		v.Active = v.stopForUpstart()
	case superviseSystemd:
		v.Active = v.notify("STATUS=Redis is loading...\n")
		if v.Active {
			v.Log.Noticef("Supervised by systemd. Please make sure you set appropriate values for TimeoutStartSec and TimeoutStopSec in your service unit.")
		}
	}
}

// stopForUpstart stops the process with SIGSTOP. Upstart takes this for the sign of readiness and
// continues the process.
func (v *Supervisor) stopForUpstart() bool {
	if os.Getenv(upstartJobEnv) == "" {
		v.Log.Warningf("upstart supervision requested, but UPSTART_JOB not found!")
		return false
	}
	v.Log.Noticef("supervised by upstart, will stop to signal readiness.")
	if err := syscall.Kill(os.Getpid(), syscall.SIGSTOP); err != nil {
		v.Log.Warningf("upstart supervision error: %s", logx.Reason(err))
		return false
	}
	if err := os.Unsetenv(upstartJobEnv); err != nil {
		v.Log.Warningf("upstart supervision error: %s", logx.Reason(err))
	}
	return true
}

// notify sends a state to systemd, as sd_notify(3) does, and reports whether it was sent. Other
// supervisors get nothing.
func (v *Supervisor) notify(state string) bool {
	if v.Mode != superviseSystemd {
		return false
	}
	path := os.Getenv(notifySocketEnv)
	if path == "" {
		v.Log.Warningf("systemd supervision error: NOTIFY_SOCKET not found!")
		return false
	}
	// A path that begins with "@" is a socket in the abstract namespace, for package net too.
	conn, err := net.Dial("unixgram", path)
	if err == nil {
		_, err = fmt.Fprint(conn, state)
		_ = conn.Close() // an error of closing cannot change whether the datagram was sent
	}
	if err != nil {
		v.Log.Warningf("systemd supervision error: sd_notify: %s", logx.Reason(err))
	}
	return err == nil
}

package proxy

import (
	"os"
	"runtime/debug"
	"syscall"

	"kvorum/base/logx"
)

// noteSignal writes a signal that concerns the log to the log, as nutcracker does.
func noteSignal(s os.Signal, log *logx.Logger) {
	switch s {
	case syscall.SIGHUP: // the file is opened for each line, so only crash reports have to follow a rotation
		logCrashes(log)
		log.Warningf("Received SIGHUP: reopening the log file")
	case syscall.SIGTTIN:
		log.Warningf("Received SIGTTIN: raising the log level")
	case syscall.SIGTTOU:
		log.Warningf("Received SIGTTOU: lowering the log level")
	}
}

// logCrashes makes the runtime write the report of a crash to the log file, too: in the background nobody sees standard error.
func logCrashes(log *logx.Logger) {
	_ = log.Probe() // makes the file; Stat fails if that is impossible
	if info, err := os.Stat(log.Path()); err != nil || !info.Mode().IsRegular() {
		return
	}
	if f, err := os.OpenFile(log.Path(), os.O_APPEND|os.O_WRONLY, 0); err == nil {
		_ = debug.SetCrashOutput(f, debug.CrashOptions{}) // after an error the runtime keeps its present output
		_ = f.Close()                                     // the runtime has a descriptor of its own
	}
}

package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"kvorum/base/logx"
	"kvorum/config"
)

const checkUsage = `Usage: kvorum server --check-config FILE [options]
       kvorum sentinel --check-config FILE [options]
`

// quiet are directives that a check changes: what it finds goes to the terminal, and the nodes.conf of a running node
// stays alone.
const quiet = "logfile ''\nsyslog-enabled no\ncluster-enabled no\ncluster-plain-port 0\n"

// checkConfig tests a configuration without a start: args are the words behind --check-config. It opens no port, loads no
// data and writes no file, so that it may run beside the server that uses the configuration. It returns the exit status.
func (b *boot) checkConfig() int {
	if len(b.args) == 0 {
		fmt.Fprint(os.Stderr, checkUsage)
		return 1
	}
	if err := b.check(); err != nil {
		b.log.SetPath("")
		b.reportFailure(err)
		return 1
	}
	fmt.Println("The configuration is valid.")
	return 0
}

func (b *boot) check() error {
	if err := b.read(b.args); err != nil {
		return err
	}
	if err := checkLogFile(b.cfg.String("logfile")); err != nil {
		return &config.LoadError{Problem: "Can't open the log file: " + logx.Reason(err)}
	}
	if err := checkBusProtection(b.cfg); err != nil {
		return err
	}
	if err := b.cfg.Load([]byte(quiet), config.Loader{}); err != nil {
		return err
	}
	machine, err := b.machine(environment{})
	if err != nil {
		return err
	}
	s, err := newServer(b.cfg, b.file, b.log, b.extra.table, machine, environment{ownsProcess: true})
	if err != nil {
		return err
	}
	s.logIneffective()
	if !s.watches() {
		s.warnOfDir()
	}
	if err := s.AdoptUsers(b.extra.users); err != nil {
		return err
	}
	return s.front.Sockets.Check()
}

// checkLogFile finds out whether the log can be written, without making the file.
func checkLogFile(path string) error {
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(filepath.Dir(path))
		return err
	}
	if err != nil {
		return err
	}
	return f.Close()
}

// ReadConfig returns the configuration that the arguments of a server name, for programs that work with its data. The
// working directory becomes that of the server.
func ReadConfig(args []string) (*config.Config, error) {
	b := &boot{args: args, log: logx.New(logx.Options{Role: logx.RoleChild, Level: logx.LevelWarning})}
	err := b.read(args)
	if le, ok := err.(*config.LoadError); ok {
		return nil, errors.New(strings.TrimSpace(le.Report(RedisVersion)))
	}
	return b.cfg, err
}

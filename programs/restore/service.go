package restore

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/config"
	"kvorum/persist/datadir"
	"kvorum/process/child"
	"kvorum/programs/cmdline/link"
)

// owner is the user and group of files.
type owner struct{ uid, gid int }

func ownerOf(info os.FileInfo) owner {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return owner{int(s.Uid), int(s.Gid)}
	}
	return owner{os.Getuid(), os.Getgid()}
}

// own gives a new file to the owner. Only root can give files away.
func (o owner) own(f *os.File) error {
	if o.isUser() {
		return nil
	}
	return f.Chown(o.uid, o.gid)
}

func (o owner) ownPath(path string) error {
	if o.isUser() {
		return nil
	}
	return os.Chown(path, o.uid, o.gid)
}

// isUser reports whether the owner is who runs the program.
func (o owner) isUser() bool { return o.uid == os.Geteuid() }

// service is the server that gets the data: a service of systemd if there is one with its name, else a process in the
// background.
type service struct {
	name   string         // name of the service in systemd
	config string         // path of the configuration file
	cfg    *config.Config // directives of the configuration file
	owner  owner          // user who runs the server if systemd does not

	begunIn   string          // directory in which relative paths of the configuration begin
	backup    string          // path of the file to restore
	out       io.Writer       // for warnings
	named     bool            // the user has named the service
	sharedDir bool            // the user says that servers in the data directory are other ones
	force     bool            // the user accepts the risks
	login     link.Connection // the user's credentials
}

// managed reports whether systemd runs and knows the service.
func (s *service) managed() bool {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return false
	}
	unit, err := exec.Command("systemctl", "cat", s.name+".service").Output()
	return err == nil && (s.named || !servesOther(string(unit), s.config))
}

// servesOther reports whether the text of a unit starts a server with the default configuration, and config is another file.
func servesOther(unit, config string) bool {
	return strings.Contains(unit, defaultConfig) && !strings.Contains(unit, config) && !sameFile(defaultConfig, config)
}

// checkUnit returns an error if the service is evidently not one that would start with the backup.
func (s *service) checkUnit(cfg *config.Config) error {
	if !s.managed() {
		return nil
	}
	unit, _ := exec.Command("systemctl", "cat", s.name+".service").Output() // managed has just read it
	return checkCommand(s.name, commandOf(string(unit)), s.config, cfg.Bool("appendonly"))
}

// commandOf returns the words of the last ExecStart of a unit and its drop-ins.
func commandOf(unit string) (words []string) {
	for line := range strings.Lines(unit) {
		if command, found := strings.CutPrefix(strings.TrimSpace(line), "ExecStart="); found {
			words = strings.Fields(strings.TrimLeft(command, "-+!:"))
		}
	}
	return words
}

// checkCommand does the work of checkUnit for the command of the service name. file is the configuration of the restore.
func checkCommand(name string, command []string, file string, appendOnly bool) error {
	if len(command) == 0 {
		return nil
	}
	for _, word := range command[1:] {
		if file == defaultConfig && strings.HasSuffix(word, ".conf") && !strings.ContainsAny(word, "%$") && word != file && !sameFile(word, file) {
			return fmt.Errorf("the service %s uses %s, not %s; nothing was changed. Add --config %[2]s", name, word, file)
		}
	}
	program := filepath.Base(command[0])
	if !appendOnly || program != "redis-server" && program != "valkey-server" {
		return nil
	}
	path, _ := exec.LookPath(command[0]) // a program that is missing is not kvorum
	if built, err := buildinfo.ReadFile(path); err == nil && strings.HasPrefix(built.Path, "kvorum/") {
		return nil
	}
	return fmt.Errorf("the service %s runs %s, which with appendonly yes ignores the backup and starts empty; nothing was changed. "+
		"Switch the service to kvorum first, or set appendonly no for the restore", name, command[0])
}

func sameFile(a, b string) bool {
	first, _ := os.Stat(a) // nil is no file
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}

// workingDir returns the directory in which the server starts.
func (s *service) workingDir() string {
	if !s.managed() {
		return "."
	}
	text, err := exec.Command("systemctl", "show", "--property=WorkingDirectory", "--value", s.name+".service").Output()
	if dir := strings.TrimLeft(strings.TrimSpace(string(text)), "!-"); err == nil && dir != "" { // "!": the directory may be missing
		return dir
	}
	return "/"
}

// prepareStop makes a running server keep its data and its role when it is stopped.
func (s *service) prepareStop(d *data) error {
	if err := s.saveOldData(); err != nil || d.group != nil { // in a group the backup wins anyway
		return err
	}
	return s.keepRoleAtStop()
}

// stop ends the server, which saves its data if it has save points.
func (s *service) stop() error {
	if s.managed() {
		if err := run("systemctl", "stop", s.name+".service"); err != nil {
			return err
		}
	}
	if at := s.answers(); at != "" {
		return fmt.Errorf("a server still runs at %s, and nothing was changed. Stop it first: send it SHUTDOWN SAVE, or stop the service or the kvorum up that runs it", at)
	}
	if err := s.awaitExit(); err != nil {
		return err
	}
	if s.sharedDir {
		return nil
	}
	dir := s.cfg.String("dir")
	if other := otherDump(dir, s.cfg.String("dbfilename"), filepath.Base(s.backup)); other != "" {
		if pid, name := serverIn(dir); pid != 0 {
			fmt.Fprintf(s.out, "Warning: a server runs in %s (%s, process %d), and is taken for the owner of %s. "+
				"If it uses %s instead, stop it and repeat the restore.\n", dir, name, pid, other, s.cfg.String("dbfilename"))
		}
		return nil
	}
	if pid, name := serverStayingIn(dir); pid != 0 {
		return fmt.Errorf("a server still runs in %s (%s, process %d), and no file was changed. Stop it first. "+
			"If it is another server, with its own dbfilename and appenddirname, add --shared-dir", dir, name, pid)
	}
	return nil
}

// awaitExit waits for a server that no longer answers, but still writes its files.
func (s *service) awaitExit() error {
	dir := s.cfg.String("dir")
	announce := func() { fmt.Fprintf(s.out, "Waiting for a server that is exiting to complete its files in %s.\n", dir) }
	if !datadir.AwaitExits(dir, datadir.ExitWait, announce) {
		return fmt.Errorf("a server is still writing its files in %s. Repeat the restore when it has exited", dir)
	}
	return nil
}

// answers returns the address at which a server accepts connections, or "".
func (s *service) answers() string {
	addresses := [][2]string{{"unix", s.cfg.String("unixsocket")}}
	for _, port := range []int64{s.cfg.Int("port"), s.cfg.Int("tls-port")} {
		if port == 0 {
			continue
		}
		host := "127.0.0.1"
		for _, bind := range s.cfg.Bind() {
			if bind = strings.TrimPrefix(bind, "-"); !strings.Contains(bind, "*") {
				host = bind
				break
			}
		}
		addresses = append(addresses, [2]string{"tcp", net.JoinHostPort(host, strconv.FormatInt(port, 10))})
	}
	for _, a := range addresses {
		if a[1] == "" {
			continue
		}
		if conn, err := net.DialTimeout(a[0], a[1], time.Second); err == nil {
			_ = conn.Close() // nothing was sent
			return a[1]
		}
	}
	return ""
}

// start starts the server and waits until it has loaded its data.
func (s *service) start() error {
	if s.managed() {
		return run("systemctl", "start", s.name+".service")
	}
	self, err := child.Self()
	if err != nil {
		return err
	}
	startIn := func(dir string) error {
		cmd := exec.Command(self, "server", s.config, "--daemonize", "yes", "--dir", s.cfg.String("dir"))
		cmd.Dir = dir
		if !s.owner.isUser() {
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(s.owner.uid), Gid: uint32(s.owner.gid)}}
		}
		return result(cmd)
	}
	err = startIn(s.begunIn)
	if errors.Is(err, fs.ErrPermission) { // the user of the server may not enter that directory
		return startIn("/")
	}
	return err
}

func run(words ...string) error { return result(exec.Command(words[0], words[1:]...)) }

// result runs a command. Its error has what the command has printed.
func result(cmd *exec.Cmd) error {
	text, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	if said := strings.TrimSpace(string(text)); said != "" {
		return errors.New(said)
	}
	return err
}

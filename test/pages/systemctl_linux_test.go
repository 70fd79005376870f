package pages

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// systemctl stands in for systemd's program in a box: it starts the program of a unit as its user, with its drop-ins, and
// waits until the program says that it is ready. It does not look after programs that end. Units with Restart= that could not
// start are tried again whenever another one stops: that is when systemd would do so in the worst case.
func systemctl(words []string) int {
	log, err := os.OpenFile("/run/systemctl.log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err == nil {
		_, err = fmt.Fprintln(log, strings.Join(words, " "))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	now := slices.Contains(words, "--now")
	words = slices.DeleteFunc(words, func(w string) bool { return strings.HasPrefix(w, "-") })
	if len(words) == 0 {
		return 1
	}
	status := 0
	for _, name := range words[1:] {
		u := &unit{strings.TrimSuffix(name, ".service")}
		if err := u.do(words[0], now); err != nil {
			fmt.Fprintf(os.Stderr, "%s %s: %v\n", words[0], name, err)
			status = 1
		}
	}
	return status
}

type unit struct{ name string }

func (u *unit) do(verb string, now bool) error {
	link := "/etc/systemd/system/multi-user.target.wants/" + u.name + ".service"
	switch verb {
	case "start":
		return u.start()
	case "stop":
		return errors.Join(u.stop(), u.startOthers())
	case "restart":
		return errors.Join(u.stop(), u.startOthers(), u.start())
	case "is-active":
		if u.pid() == 0 {
			return errors.New("inactive")
		}
		return nil
	case "is-enabled":
		_, err := os.Lstat(link)
		return err
	case "cat":
		text, err := u.text()
		fmt.Println(text)
		return err
	case "show": // only --property=WorkingDirectory --value
		set, err := u.settings()
		fmt.Println(strings.Replace(set["WorkingDirectory"], "-", "!", 1))
		return err
	case "preset", "enable":
		if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
			return err
		}
		if err := os.Symlink("/lib/systemd/system/"+u.name+".service", link); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
		if now {
			return u.start()
		}
		return nil
	case "disable":
		if err := os.Remove(link); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if now {
			return u.stop()
		}
		return nil
	}
	return errors.New("the stand-in for systemctl does not know this")
}

func (u *unit) pidFile() string { return "/run/unit-" + u.name }

// againFile exists while systemd would start the unit again and again.
func (u *unit) againFile() string { return "/run/again-" + u.name }

func (u *unit) startOthers() error {
	others, err := filepath.Glob("/run/again-*")
	for _, name := range others {
		_ = (&unit{strings.TrimPrefix(name, "/run/again-")}).start() // the unit may fail again
	}
	return err
}

// pid returns the process of the unit, 0 if it does not run.
func (u *unit) pid() int {
	text, err := os.ReadFile(u.pidFile())
	if err != nil {
		return 0
	}
	pid, _ := strconv.Atoi(string(text)) // start has written a number
	if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err != nil || strings.Contains(string(stat), ") Z ") {
		return 0
	}
	return pid
}

// text returns the unit's file, followed by its drop-ins.
func (u *unit) text() (string, error) {
	file := u.name + ".service"
	text, err := os.ReadFile("/etc/systemd/system/" + file)
	if err != nil {
		text, err = os.ReadFile("/lib/systemd/system/" + file)
	}
	if err != nil {
		return "", err
	}
	more, err := filepath.Glob("/etc/systemd/system/" + file + ".d/*.conf")
	for _, name := range more {
		if part, err := os.ReadFile(name); err == nil { // systemd passes over links that lead nowhere, too
			text = append(append(text, '\n'), part...)
		}
	}
	return string(text), err
}

// settings returns the last value of each setting of the unit.
func (u *unit) settings() (map[string]string, error) {
	text, err := u.text()
	if err != nil {
		return nil, err
	}
	set := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(name, "#") {
			set[name] = value
		}
	}
	return set, nil
}

func (u *unit) start() error {
	if u.pid() != 0 {
		return nil
	}
	set, err := u.settings()
	if err != nil {
		return err
	}
	words := strings.Fields(set["ExecStart"])
	cmd := exec.Command(words[0], words[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if name := set["User"]; name != "" {
		who, err := user.Lookup(name)
		if err != nil {
			return err
		}
		uid, _ := strconv.Atoi(who.Uid) // numbers on Linux
		gid, _ := strconv.Atoi(who.Gid)
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		if dir := set["RuntimeDirectory"]; dir != "" {
			if err := errors.Join(os.MkdirAll("/run/"+dir, 0o755), os.Chown("/run/"+dir, uid, gid)); err != nil {
				return err
			}
		}
	}
	path := "/run/notify-" + u.name
	_ = os.Remove(path) // file of an earlier start
	ready, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer ready.Close()
	if err := os.Chmod(path, 0o777); err != nil {
		return err
	}
	journal, err := os.OpenFile("/run/journal-"+u.name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+path)
	cmd.Stdout, cmd.Stderr, cmd.Dir = journal, journal, "/"
	if dir := strings.TrimPrefix(set["WorkingDirectory"], "-"); dir != "" {
		cmd.Dir = dir
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := os.WriteFile(u.pidFile(), []byte(strconv.Itoa(cmd.Process.Pid)), 0o644); err != nil {
		return err
	}
	if set["Restart"] != "" {
		if err := os.WriteFile(u.againFile(), nil, 0o644); err != nil {
			return err
		}
	}
	ended := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		ended <- fmt.Errorf("the program has ended: %v", err)
		_ = ready.Close() // ends the wait below
	}()
	for buf := make([]byte, 1<<10); ; {
		n, err := ready.Read(buf)
		if err != nil {
			return <-ended
		}
		if strings.Contains(string(buf[:n]), "READY=1") {
			_ = os.Remove(u.againFile()) // missing without Restart=
			return nil
		}
	}
}

func (u *unit) stop() error {
	_ = os.Remove(u.againFile()) // exists only after a failed start
	pid := u.pid()
	if pid == 0 {
		return nil
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return err
	}
	for u.pid() != 0 {
		time.Sleep(10 * time.Millisecond) // systemd is told; this program has to look
	}
	return nil
}

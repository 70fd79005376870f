package up

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"kvorum/base/quote"
)

// chosenDir returns the directory of the deployment that the user wants. Without --dir it has the name of the kind. If another port
// is given than the deployment in this directory has, the directory KIND-PORT is for a deployment of its own.
func (r *request) chosenDir() (string, error) {
	if r.dir != "" {
		return filepath.Abs(r.dir)
	}
	base, err := home()
	if err != nil {
		return "", err
	}
	usual := filepath.Join(base, r.want.Kind)
	if !r.given["port"] {
		return usual, nil
	}
	own := beside(usual, r.want.Port)
	for _, dir := range []string{own, usual} {
		had, err := readState(dir)
		if err != nil {
			return "", err
		}
		if had != nil && had.Port == r.want.Port || had == nil && dir == usual {
			return dir, nil
		}
	}
	return own, nil
}

// beside returns the name of a directory for another deployment than the one in dir.
func beside(dir string, number int) string { return dir + "-" + strconv.Itoa(number) }

// chosenDirs returns the directories that a status or down is about.
func (r *request) chosenDirs() ([]string, error) {
	if r.dir != "" {
		dir, err := filepath.Abs(r.dir)
		return []string{dir}, err
	}
	base, err := home()
	if err != nil {
		return nil, err
	}
	var list []string
	for _, kind := range kinds {
		if r.kind != "" && r.kind != kind {
			continue
		}
		list = append(list, filepath.Join(base, kind))
		entries, _ := os.ReadDir(base) // without the directory nothing runs
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), kind+"-") {
				list = append(list, filepath.Join(base, e.Name()))
			}
		}
	}
	return list, nil
}

// choose returns the deployment that the directory has, or that the user wants if the directory is new.
func (r *request) choose(dir string) (*deployment, error) {
	had, err := readState(dir)
	if err != nil || had != nil && !r.contradicts(had) {
		return had, err // the defaults of a new deployment play no part
	}
	if err := r.want.check(); err != nil || had == nil {
		return &r.want, err
	}
	other := 2
	for ; ; other++ {
		if _, err := os.Stat(beside(dir, other)); err != nil {
			break
		}
	}
	return nil, fmt.Errorf("%s holds the data of another deployment, %s.\nTo start it:         %s\nTo create a new one: %s",
		dir, had.describe(), command(had.Kind, "--dir", dir), r.start(&r.want, beside(dir, other)))
}

// contradicts reports whether the command line names another kind, or gives an option another value, than a deployment has.
func (r *request) contradicts(had *deployment) bool {
	for name, same := range map[string]bool{
		"masters": had.Masters == r.want.Masters, "replicas": had.Replicas == r.want.Replicas, "port": had.Port == r.want.Port, "tls": had.TLS == r.want.TLS,
		"sync": had.Sync == r.want.Sync, "witness": had.Witness == r.want.Witness,
	} {
		if r.given[name] && !same {
			return true
		}
	}
	return r.kind != "" && had.Kind != r.kind
}

// command returns a command line of this program that can be pasted into a shell.
func command(words ...string) string {
	line := os.Args[0] + " up"
	for _, w := range words {
		line += " " + quote.Shell(w)
	}
	return line
}

// command returns the command line that does something else with the deployment of this request.
func (r *request) command(action string) string {
	if r.dir == "" {
		return command(action)
	}
	return command(action, "--dir", r.dir)
}

// start returns the command line that starts another deployment in the way of this request.
func (r *request) start(d *deployment, dir string) string {
	words := []string{d.Kind}
	if !d.Sync && d.Kind != single {
		words = append(words, "--async")
	}
	if d.Witness {
		words = append(words, "--witness")
	}
	for _, o := range []struct {
		name        string
		have, usual int
	}{{"--masters", d.Masters, d.usualMasters()}, {"--replicas", d.Replicas, d.usualReplicas()}, {"--port", d.Port, usualPort}} {
		if o.have != o.usual {
			words = append(words, o.name, strconv.Itoa(o.have))
		}
	}
	if d.TLS {
		words = append(words, "--tls")
	}
	if dir != "" {
		words = append(words, "--dir", dir)
	}
	if r.page != "" {
		words = append(words, "--dashboard", r.page)
	}
	if r.detach {
		words = append(words, "--detach")
	}
	if len(r.args) > 0 {
		return command(words...) + " -- " + strings.Join(shownDirectives(r.args), " ")
	}
	return command(words...)
}

// checkPorts returns an error that names the ports in use, and a command that would work.
func (r *request) checkPorts(d *deployment, dir string) error {
	used := portsInUse(d)
	if len(used) == 0 {
		return nil
	}
	if errors.Is(tryListen(used[0]), os.ErrPermission) {
		return fmt.Errorf("cannot listen on port %d: permission denied. Ports below %d need root; choose another one with --port", used[0], portMin)
	}
	err := errors.New(occupant(d, dir, used))
	had, errState := readState(dir)
	if errState != nil {
		return errState
	}
	other, found := *d, false
	for i := 1; i < portMax/portStep && !found; i++ {
		other.Port = (d.Port/portStep + i) % (portMax / portStep) * portStep
		found = other.Port >= portMin && other.check() == nil && len(portsInUse(&other)) == 0
		if found && had != nil {
			_, errState = os.Stat(beside(dir, other.Port))
			found = errState != nil
		}
	}
	switch {
	case !found:
		return fmt.Errorf("%w: stop it", err)
	case had == nil:
		return fmt.Errorf("%w: stop it, or choose other ports, for example\n  %s", err, r.start(&other, r.dir))
	}
	place := ""
	if r.dir != "" {
		place = beside(r.dir, other.Port)
	}
	return fmt.Errorf("%w: stop it, or start another deployment with its own data, for example\n  %s", err, r.start(&other, place))
}

const (
	portStep = 100  // between two ports that checkPorts tries
	portMin  = 1024 // lower ports are for the administrator
)

// endedFile is in the directory of a node whose process has ended, and says how.
const endedFile = "ended"

// processFile is in the directory of a node, and has the ID of its last process.
const processFile = "process"

// processOf names the process of a node; "" if it is unknown or has ended.
func processOf(dir string) string {
	id, err := os.ReadFile(filepath.Join(dir, processFile))
	if _, errEnded := os.Stat(filepath.Join(dir, endedFile)); err != nil || errEnded == nil {
		return ""
	}
	return "pid " + string(id)
}

// howEnded says how the node of a directory has ended, or else that it hangs.
func howEnded(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, endedFile)) // without the file nobody has noticed yet
	return cmp.Or(string(text), unresponsive)
}

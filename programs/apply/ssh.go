package apply

// What the steps of a run are in a host's shell.

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/programs/host"
)

const (
	lockFile = "/run/kvorum-apply.lock"
	// stateDir has the records of pending steps, and unpacked packages: hardened systems execute nothing in /run and /tmp.
	stateDir = "/var/lib/kvorum-apply"

	debianBinary  = "/usr/bin/kvorum"
	tarballBinary = "/usr/local/bin/kvorum"
)

// fleet is what the connections of a run share.
type fleet struct {
	Options
	packages []*packageFile
	sudo     sudoPassword
	out      io.Writer
	root     string // what the hosts' paths begin with; "" outside of tests
}

// sshHost is a Host behind ssh.
type sshHost struct {
	*shell
	fleet *fleet
	name  string

	source  string // the copy of its directory
	scratch string // for the package
	records string // what the names of this deployment's records begin with

	prepared bool
	binary   string       // "" while kvorum is not installed
	next     *packageFile // unpacked and not installed yet, or nil
}

func (f *fleet) connect(d *host.Inventory, name string) (Host, error) {
	s, err := openShell(name, &f.sudo, nameIfSilent(name, silenceMax, f.out))
	if err != nil {
		return nil, err
	}
	run := rand.Text()
	return &sshHost{
		shell: s, fleet: f, name: name, source: f.root + "/run/kvorum-apply." + run, scratch: f.root + stateDir + "/package." + run,
		records: fmt.Sprintf("%s/%.8x.", f.root+stateDir, sha256.Sum256([]byte(d.ID))),
	}, nil
}

func (h *sshHost) Source() string { return h.source }
func (h *sshHost) Close()         { h.close() }

func (h *sshHost) path(absolute string) string { return h.fleet.root + absolute }

func (h *sshHost) do(lines ...string) error {
	_, err := h.output(strings.Join(lines, " && "))
	return err
}

func (h *sshHost) Lock() error {
	if missing, _ := h.missingPrograms("flock"); len(missing) > 0 { // the next line reports a broken connection
		return errors.New("the program flock is missing. Install util-linux")
	}
	file := command(h.path(lockFile))
	holder, err := h.output("umask 077; exec 9>>" + file + "; umask 022; flock -n 9 || cat " + file)
	if err != nil {
		return err
	}
	if holder != "" {
		fmt.Fprintf(h.fleet.out, "Waiting for another kvorum apply, or the last step of an interrupted one, on %s: %s\n", h.name, holder)
	}
	if err := h.run(h.fleet.out, "flock 9"); err != nil {
		return err
	}
	return h.do(`echo "${SUDO_USER:-root} since $(date), process $$" >` + file)
}

// findBinary returns the program that the services run, or would run; "" if there is none.
func (h *sshHost) findBinary() (string, error) {
	units := command(h.path("/etc/systemd/system/kvorum@.service"), h.path("/lib/systemd/system/kvorum@.service"))
	return h.output(`for b in $(sed -n 's|^ExecStart=\(/[^ ]*/kvorum\) .*|\1|p' ` + units + ` 2>/dev/null) $(command -v kvorum); ` +
		`do case $b in ` + command(h.path("/")) + `*) if [ -x "$b" ]; then echo "$b"; break; fi; esac; done`)
}

// prepare copies the host's directory, and the package if the host needs it.
func (h *sshHost) prepare(pending []Action) (err error) {
	cleanUp := command("rm", "-rf", h.source, h.scratch) + "; rmdir " + command(h.path(stateDir)) + " 2>/dev/null"
	if err := h.do(command("trap", cleanUp, "EXIT"), "trap exit TERM", command("mkdir", "-m", "700", h.source)); err != nil {
		return err
	}
	dir := filepath.Join(h.fleet.Dir, h.name)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("%w. Create that directory, and repeat kvorum init", err)
	}
	for _, entry := range slices.DeleteFunc(entries, os.DirEntry.IsDir) {
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err == nil {
			err = h.upload(h.source+"/"+entry.Name(), content)
		}
		if err != nil {
			return err
		}
	}
	if err := h.do(command("chmod", "-R", "go=", h.source)); err != nil {
		return err
	}

	h.binary, err = h.findBinary()
	if err != nil || len(h.fleet.packages) == 0 {
		return err
	}
	p, err := h.choosePackage()
	if err != nil {
		return err
	}
	sum, _ := h.output(command("sha256sum", h.binary)) // empty without a binary
	if strings.HasPrefix(sum, p.sha256) && !slices.Contains(pending, installPackage) {
		return nil
	}
	return h.unpack(p)
}

// choosePackage returns the package that replaces the host's binary. The other kind would be installed beside it.
func (h *sshHost) choosePackage() (*packageFile, error) {
	machine, err := h.output("uname -m")
	if err != nil {
		return nil, err
	}
	hasDebian := h.binary != "" && h.do(command("dpkg-query", "--search", h.binary)) == nil
	takesDebian := hasDebian || h.binary == "" && h.do("command -v dpkg") == nil
	for _, p := range h.fleet.packages {
		rightKind := p.isDebian && takesDebian || !p.isDebian && !hasDebian
		if rightKind && p.machine == machine {
			return p, nil
		}
	}
	if takesDebian {
		return nil, fmt.Errorf("it needs a --package that is the Debian package for %s", machine)
	}
	return nil, fmt.Errorf("it needs a --package that is the tarball for %s", machine)
}

func (h *sshHost) uploaded() string { return h.scratch + "/package" }
func (h *sshHost) unpacked() string { return h.scratch + "/usr/bin/kvorum" }

func (h *sshHost) unpack(p *packageFile) error {
	h.next = p
	extract := command("tar", "-xzf", h.uploaded(), "--strip-components=1", "-C", h.scratch+"/usr")
	if p.isDebian {
		extract = command("dpkg-deb", "--extract", h.uploaded(), h.scratch)
	}
	if err := h.do(command("mkdir", "-p", h.scratch+"/usr")); err != nil {
		return err
	}
	if err := h.upload(h.uploaded(), p.content); err != nil {
		return err
	}
	return h.do(extract)
}

// program describes a binary on the host.
type program struct {
	path    string
	version nodeinfo.Version
}

func (h *sshHost) describe(path string) (p program, err error) {
	if path == "" {
		return p, nil
	}
	text, err := h.output(command(path, "--version"))
	if _, scanErr := fmt.Sscanf(text, "kvorum %s", &p.version); scanErr != nil {
		return p, fmt.Errorf("%s does not run: %w", path, cmp.Or(err, scanErr))
	}
	p.path = path
	return p, nil
}

func (h *sshHost) Examine(options ...string) (State, error) {
	s, err := h.examine(options)
	if err != nil {
		return s, err
	}
	refusals, err := h.preflight()
	s.Refusals = append(s.Refusals, refusals...)
	return s, err
}

func (h *sshHost) examine(options []string) (s State, err error) {
	names, err := h.output(`for f in ` + command(h.records) + `*; do if [ -e "$f" ]; then echo "${f##*.}"; fi; done`)
	for name := range strings.FieldsSeq(names) {
		s.Pending = append(s.Pending, Action(name))
	}
	if err == nil && !h.prepared {
		h.prepared, err = true, h.prepare(s.Pending)
	}
	if err != nil {
		return s, err
	}

	installed, err := h.describe(h.binary)
	final := installed
	if h.next != nil { // which also repairs a broken binary
		final, err = h.describe(h.unpacked())
		s.Package = "kvorum " + string(final.version)
		if installed.version != "" && installed.version != final.version {
			s.Package += " in place of " + string(installed.version)
		}
		options = append([]string{final.path}, options...)
	}
	switch {
	case err != nil:
		return s, err
	case final.path == "":
		return s, errNoBinary
	case !final.version.AtLeast(0, 5):
		return s, fmt.Errorf("kvorum %s is too old for this kvorum apply, also for a rollback. Give a newer --package FILE.\n%s", final.version, host.UpgradeAdvice)
	}

	report, err := h.slowOutput(h.kvorum(final.path, append([]string{"host", "examine", h.source}, options...)), host.TrialTimeout)
	if err != nil { // the operator knows only the original of the directory
		return s, errors.New(strings.NewReplacer("kvorum host: ", "", h.source, filepath.Join(h.fleet.Dir, h.name)).Replace(err.Error()))
	}
	err = json.Unmarshal([]byte(report[strings.LastIndexByte(report, '\n')+1:]), &s.Report)
	skipsARelease := installed.path != "" && !installed.version.AtLeast(0, 5) && final.version.AtLeast(0, 6)
	if err == nil && s.Installed && skipsARelease {
		err = fmt.Errorf("it has kvorum %s.\n%s", installed.version, host.UpgradeAdvice)
	}
	return s, err
}

// detached ends a line whose processes must neither read the shell's input, nor keep its lock.
const detached = " </dev/null 9>&-"

func (h *sshHost) kvorum(binary string, args []string) string {
	return host.AppliedVariable + "=1 KVORUM_CONNECTION=/etc/kvorum/admin.connection " + command(append([]string{binary}, args...)...) + detached
}

func (h *sshHost) Run(out io.Writer, args ...string) error {
	return h.run(out, h.kvorum(h.binary, args))
}

// destination returns where the unpacked package puts its binary.
func (h *sshHost) destination() string {
	if h.next.isDebian {
		return h.path(debianBinary)
	}
	return cmp.Or(h.binary, h.path(tarballBinary))
}

func (h *sshHost) InstallPackage() error {
	isDebian := h.next.isDebian
	h.binary, h.next = h.destination(), nil
	if isDebian {
		return h.installDebian()
	}
	staged := h.binary + ".new"
	return h.do(command("cp", "-r", h.scratch+"/usr/share/.", h.path("/usr/local/share")),
		command("install", "-D", h.unpacked(), staged), command("sync", staged), command("mv", "-f", staged, h.binary))
}

func (h *sshHost) Record(a Action, pending bool) error {
	record := h.records + string(a)
	if !pending {
		return h.do(command("rm", "-f", record))
	}
	return h.do(command("mkdir", "-p", h.path(stateDir)), command("touch", record), command("sync", h.path(stateDir)))
}

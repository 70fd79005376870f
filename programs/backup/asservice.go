package backup

// The service's user can write the service's variables, and some of them name files or programs: a CA, a token, a credential process.
// So root never takes those. It leaves all requests to S3 to a child process, which has the service's user and all of its variables.

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"kvorum/admin/backup/store"
)

const (
	// storeCommand is the child's command. It is not for people.
	storeCommand = "serve-store"

	serviceUser = "kvorum"
	servicePath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" // as systemd sets it
)

// OpenAsService opens a repository as the service would, with no variable of this process. The caller must call release.
func (e Environment) OpenAsService(location string) (s store.Store, release func(), err error) {
	if !strings.HasPrefix(location, "s3://") { // no variable applies
		s, err = store.Open(location, os.Getenv)
		return s, func() {}, err
	}
	cmd, err := e.command("backup", storeCommand, location)
	if err != nil {
		return nil, nil, err
	}
	var said bytes.Buffer
	cmd.Stderr = &said
	calls, errIn := cmd.StdinPipe()
	answers, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return nil, nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, fmt.Errorf("starting a process as the service's user: %w", err)
	}
	whyEnded := func() error {
		calls.Close()
		err := cmd.Wait()
		return errors.New(cmp.Or(strings.TrimSpace(said.String()), fmt.Sprint("the process for the requests to S3 has ended: ", err)))
	}
	return store.NewRemote(calls, answers, whyEnded), func() { calls.Close() }, nil
}

// accessVariables match the variables with which a person says how to reach S3.
var accessVariables = regexp.MustCompile(`(?i)^(AWS_\w+|SSL_CERT_(FILE|DIR)|(HTTPS?|NO)_PROXY)$`)

// OpenForPerson is OpenAsService for a command that somebody has typed. That person's variables complete the service's, and with
// credentials they replace them.
func (e Environment) OpenForPerson(location string) (s store.Store, release func(), err error) {
	if hasOwnCredentials() {
		s, err = store.Open(location, os.Getenv)
		return s, func() {}, err
	}
	both := Environment{}
	for _, assignment := range os.Environ() {
		if name, value, _ := strings.Cut(assignment, "="); accessVariables.MatchString(name) {
			both[name] = value
		}
	}
	maps.Copy(both, e)
	return both.OpenAsService(location)
}

// command returns this program with the service's user and variables. The kernel changes the user before it starts the program.
func (e Environment) command(args ...string) (*exec.Cmd, error) {
	// The link leads to the program also if that has been replaced, or is in a private directory. In a session of its own, the child
	// has neither root's terminal nor its signals; it ends with its standard input.
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: append([]string{"kvorum"}, args...), Dir: "/", SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	cmd.Env = []string{"PATH=" + servicePath}
	if os.Geteuid() == 0 {
		u, err := user.Lookup(serviceUser)
		if err != nil { // a host that is examined before its installation
			u = &user.User{Username: "nobody", Uid: "65534", Gid: "65534", HomeDir: "/nonexistent"}
		}
		cmd.SysProcAttr.Credential, err = credentialOf(u)
		if err != nil {
			return nil, fmt.Errorf("the user %s: %w", u.Username, err)
		}
		cmd.Env = append(cmd.Env, "HOME="+u.HomeDir, "USER="+u.Username, "LOGNAME="+u.Username)
	}
	for name, value := range e {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd, nil
}

func credentialOf(u *user.User) (*syscall.Credential, error) {
	groups, _ := u.GroupIds() // without a list of groups, the user has only the first one
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, err
		}
		ids = append(ids, uint32(id))
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[1:]}, nil
}

// serveStore is the child, and returns its exit status.
func serveStore(location string, out, errOut io.Writer) int {
	s, err := store.Open(location, os.Getenv)
	if err == nil {
		err = store.Serve(s, os.Stdin, out)
	}
	if err != nil {
		fmt.Fprintln(errOut, err)
		return 1
	}
	return 0
}

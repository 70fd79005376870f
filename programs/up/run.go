package up

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvorum/admin/survey"
	"kvorum/process/child"
)

const (
	pollInterval = 20 * time.Millisecond  // between two polls while the deployment starts
	watchEvery   = 250 * time.Millisecond // between two polls while it runs
	waitLimit    = 5 * time.Second        // after this long a start says what it waits for
	returnAfter  = 12 * time.Second       // a killed node starts again when a replica has had time to take over
)

// run is a running deployment.
type run struct {
	d       *deployment
	dir     string
	out     io.Writer
	nodes   []*node
	locks   *locks // kept until the program ends: a file that nobody refers to is closed, and unlocked
	starter child.Starter
	signals chan os.Signal
	proxy   *masterProxy // nil unless there is an address that follows the master
	page    *page        // nil unless the dashboard runs
	plain   bool         // the nodes have the plain ports that plainOffset gives them

	survey         *survey.Survey // nil until the start is over
	printedUntilMs int64          // the survey's events up to this time have been printed

	failed     []*node // all nodes, if the start has failed
	unshared   unshared
	succession succession
	removal    sync.Mutex // keeps a poll from falling between the mark of a removed replica and its detachment, which would undo the mark
}

// portsInUse says which ports of a deployment another program has.
func portsInUse(d *deployment) []int {
	var used []int
	for _, s := range d.nodes() {
		for _, p := range d.ports(&s) {
			if inUse(p) {
				used = append(used, p)
			}
		}
	}
	return used
}

func inUse(port int) bool { return tryListen(port) != nil }

func tryListen(port int) error {
	l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err == nil {
		_ = l.Close() // nobody has connected
	}
	return err
}

// plainDirective opens the port of a node on which the cluster looks like one server.
const plainDirective = "--cluster-plain-port"

// opensPlainPorts reports whether the nodes get plain ports: in a cluster, unless the user's directives say something about them. A
// cluster also works without them, so one that is in use does not keep it from starting.
func (r *run) opensPlainPorts(args []string) bool {
	if r.d.Kind != clustered || slices.ContainsFunc(args, func(word string) bool { return strings.EqualFold(word, plainDirective) }) {
		return false
	}
	for _, s := range r.d.nodes() {
		if p := s.port + plainOffset; inUse(p) {
			r.say("Another program listens on port %d of %s, so the nodes' proxy ports are disabled.", p, host)
			return false
		}
	}
	return true
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.out, format+"\n", args...) }

// event prints a line with the time.
func (r *run) event(format string, args ...any) {
	r.say("%s  %s", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// begin starts all nodes and waits until they are healthy. It returns false if a signal came before. typed are the directives of the command
// line, and forget the names after its --forget.
func (r *run) begin(typed, forget []string) (healthy bool, err error) {
	r.signals = make(chan os.Signal, 1)
	signal.Notify(r.signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(r.signals, syscall.SIGHUP)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // the deployment outlives the reader of its output
	r.starter = child.NewStarter()
	trust, err := r.d.trust(r.dir)
	if err != nil {
		return false, err
	}
	if slices.Contains(forget, "requirepass") {
		typed = append([]string{"--requirepass", ""}, typed...) // which also reaches the user default, masterauth and the Sentinels
	}
	var all []*node
	defer func() {
		if err != nil {
			r.failed = all
		}
	}()
	for _, s := range r.d.nodes() {
		n := &node{spec: s, dir: filepath.Join(r.dir, s.name()), typed: typed, mark: newMark(), lock: r.locks.nodes, health: healthConn{trust: trust}}
		if err := n.recall(r.d, forget); err != nil {
			return false, err
		}
		all = append(all, n)
	}
	return r.startNodes(all)
}

// startNodes gives the nodes the directives of the deployment, starts them, and returns what awaitHealthy does.
func (r *run) startNodes(all []*node) (bool, error) {
	r.plain = r.opensPlainPorts(all[0].args)
	var proxy *node
	var nodes []*node
	for _, n := range all {
		s := n.spec
		if s.role == isProxy {
			proxy = n
			continue
		}
		if r.d.TLS {
			n.first = tlsArgs(r.dir, &s)
		}
		if r.plain {
			n.first = append(n.first, plainDirective, strconv.Itoa(s.port+plainOffset))
		} else if r.d.Kind == clustered {
			n.first = append(n.first, plainDirective, "0") // CONFIG REWRITE may have written the port of an earlier start
		}
		n.first = append(n.first, n.passwordArgs()...)
		if password, found := directiveOf("requirepass", "", n.args); found && s.auth {
			n.first = append(n.first, "--requirepass", password)
		}
		if s.role == isWitness {
			n.first = append(n.first, witnessLogin(nodes[0])...)
		}
		nodes = append(nodes, n)
	}
	if err := errors.Join(r.checkFiles(nodes), checkPasswords(nodes)); err != nil {
		return false, err
	}
	if err := r.unshareDirectives(nodes); err != nil {
		return false, err
	}
	for _, n := range nodes {
		if err := n.start(r.starter); err != nil {
			return false, err
		}
		r.nodes = append(r.nodes, n)
	}
	return r.awaitHealthy(proxy)
}

// addProxy starts the proxy of kvorum up proxy, with the password that the servers have accepted, or else with the one that it last had.
func (r *run) addProxy(n *node) error {
	n.health.password = passwordOf(n.dir)
	if password, agreed := r.commonPassword(); agreed {
		if _, err := r.setProxyPassword(n, password); err != nil {
			return err
		}
	}
	if err := n.start(r.starter); err != nil {
		return err
	}
	r.nodes = append(r.nodes, n)
	return nil
}

// follow reports what happens until a signal comes, or until all servers were shut down.
func (r *run) follow() {
	roles := r.presentRoles()
	t := time.NewTicker(watchEvery)
	defer t.Stop()
	for {
		select {
		case <-r.signals:
			return
		case <-t.C:
		}
		if r.revive() {
			r.event("all nodes were shut down")
			return
		}
		overview, _ := r.survey.Overview() // before the poll, so that this program has acted on the events when it prints them
		before := r.states()
		r.removal.Lock()
		r.probeAll()
		r.followMaster()
		r.removal.Unlock()
		r.followPassword()
		r.renewProxy()
		r.renewPage()
		r.rememberRoles(before)
		r.keepRoles(roles)
		r.printEvents(overview)
	}
}

// revive reports processes that have ended, and starts those again that did not end in order. It
// returns true if all nodes were shut down.
func (r *run) revive() (allDown bool) {
	allDown = true
	for _, n := range r.nodes {
		if !n.ended() {
			allDown = false
			continue
		}
		if !n.down {
			n.down, n.endsAt = true, time.Now()
			n.stays = n.cmd.ProcessState.Success()
			then, later := fmt.Sprintf("restarting in %.0f s", returnAfter.Seconds()), "restarting soon"
			if n.stays {
				then = "it stays down until the next start of the whole deployment"
				later = then
			}
			r.event("%d %s: %s", n.port, n.how(), then)
			// Without this file, status says only that the node does not run.
			_ = os.WriteFile(filepath.Join(n.dir, endedFile), []byte(n.how()+": "+later), 0o644)
		}
		if n.stays {
			continue
		}
		allDown = false
		if time.Since(n.endsAt) < returnAfter {
			continue
		}
		err := r.checkRestart(n)
		if err == nil {
			err = n.start(r.starter)
		} else {
			_ = os.WriteFile(filepath.Join(n.dir, endedFile), []byte("is not restarted: "+err.Error()), 0o644) // as above
		}
		if err != nil {
			r.event("%v", err)
			n.endsAt = time.Now()
			continue
		}
		r.event("%d restarted, pid %d", n.port, n.cmd.Process.Pid)
	}
	return allDown
}

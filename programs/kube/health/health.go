// Package health is the program kvorum health: its exit status tells a container engine whether a server lives, and whether
// it is ready for clients.
//
//	starting server ─► Note, a file ─► kvorum health ─► PING, INFO, CLUSTER INFO ─► status 0 or 1
//
// H1: a server that answers anything lives, also with LOADING, BUSY or a refused login, so that no check has a server
// killed that loads or synchronizes. H2: every wait has a limit. H3: where servers start one after the other, a member of
// a group with min-sync-replicas is ready while it waits for other members, because they may start only then.
//
// The package must not change a server.
package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/base/usage"
	"kvorum/client"
	"kvorum/programs/cmdline/link"
)

// options are the command line.
type options struct{ link link.Options }

var linkRows = link.Rows[options](func(o *options) *link.Options { return &o.link })

var page = usage.Page{
	Name: "kvorum health", Summary: "liveness and readiness check",
	Usage: []string{"[live|ready] [OPTION]..."},
	About: []string{
		"Prints one line, and exits with status 0 if the check passes, otherwise 1. It checks data servers, Sentinels and proxies. In the container image it needs no options.",
		"Set the variable " + OrderedVariable + " where the next server starts only when this one is ready. A server with min-sync-replicas then counts as ready while it waits for members that do not run.",
	},
	Commands: []usage.Command{
		{Name: "live", Help: "the server answers, even if it is loading its data or refuses authentication",
			Example: "-p 7000", Sections: []string{"Options"}},
		{Name: "ready", Help: "the server has its data, is in sync with its master, and its cluster and its min-sync-replicas group are healthy (the default)",
			Example: "-p 7000", Sections: []string{"Options"}},
	},
	Examples: []usage.Example{{Line: "kvorum health ready -p 7000", Does: "Check whether the server on port 7000 is ready for clients"}},
	SeeAlso:  []string{"kvorum", "kvorum-cli"},
}

func sections() []usage.Group[options] {
	rows := append(slices.Concat(linkRows.Server(), linkRows.Login()),
		usage.Setting[options]{Option: usage.Option{Names: []string{"--help"}, Help: "print this help"},
			Set: func(*options, string) error { return usage.Shown("--help") }})
	return []usage.Group[options]{
		{Title: "Options", Rows: rows},
		{Title: "Encryption", Rows: linkRows.TLS()},
	}
}

// Page describes the program.
func Page() *usage.Page { return usage.Describe(page, sections()) }

// Main runs the program and returns the exit status.
func Main(args []string, out io.Writer) int {
	question, note, err := parse(args)
	if errors.As(err, new(usage.Shown)) {
		fmt.Fprint(out, Page().Full())
		return 0
	}
	if err != nil {
		fmt.Fprintf(out, "kvorum health: %v\n", link.Redact(err))
		return 1
	}
	check := note.ready
	if question == "live" {
		check = note.live
	}
	remark, err := check()
	if err != nil {
		fmt.Fprintf(out, "not %s: %s\n", question, strings.ReplaceAll(err.Error(), "\n", " "))
		return 1
	}
	fmt.Fprintln(out, strings.TrimSuffix(question+": "+remark, ": "))
	return 0
}

// parse returns what is asked, and about which server: the one that the options name, else the one of this container.
func parse(args []string) (question string, n Note, err error) {
	o := &options{}
	rest, err := usage.Take(o, sections(), args)
	question = "ready"
	if err == nil && len(rest) > 0 && (rest[0] == "live" || rest[0] == "ready") {
		question = rest[0]
		rest, err = usage.Take(o, sections(), rest[1:])
	}
	explicit := o.link.Password
	switch {
	case err != nil:
	case len(rest) == 0:
		err = o.link.Resolve()
	case link.IsURI(rest[0]):
		err = link.ErrStrayURI
	default:
		err = fmt.Errorf("unknown check %q: use live or ready", rest[0])
	}
	if err != nil {
		return "", n, err
	}
	t := o.link.First() // never another one of the file's addresses: it would hide that this server is down
	n = Note{Host: cmp.Or(t.Host, link.Default().Host), Access: Access{Port: t.Port, Password: o.link.Password}}
	if o.link.Addresses == nil {
		if err := readNote(&n); err != nil {
			return "", n, fmt.Errorf("the file that %s names cannot be read: %w", NoteVariable, err)
		}
		if n.TLS != nil {
			n.TLS.Insecure = true // the server is that of this container, whoever has signed its certificate
		}
	}
	if t.Socket != "" {
		n.Host, n.Port = t.Socket, 0
	}
	if explicit != "" || o.link.User != "" {
		n.Password = cmp.Or(o.link.Password, n.Password)
	}
	n.User = o.link.User
	if o.link.TLS {
		n.TLS = &o.link.Certs
	}
	return question, n, nil
}

// live returns an error if the server does not answer.
func (n Note) live() (remark string, err error) {
	if n.Waiting != "" {
		return n.Waiting, nil
	}
	c, err := n.Dial(n.Host)
	if err == nil {
		defer c.Close()
		_, err = c.Do("PING")
	}
	var reply *client.ReplyError
	switch {
	case errors.As(err, &reply):
		return reply.Text, nil
	case err != nil && strings.Contains(err.Error(), "remote error: tls"): // a restart does not renew a certificate
		return err.Error(), nil
	}
	return "", err
}

// ready returns an error if clients should not be sent to the server.
func (n Note) ready() (remark string, err error) {
	if n.NeedsPods {
		return n.Waiting, nil
	}
	if n.Waiting != "" {
		return "", errors.New(n.Waiting)
	}
	if n.Joining {
		return "", errors.New("the node has no place in its cluster yet; its log file says why")
	}
	c, err := n.Dial(n.Host)
	if err != nil {
		return "", err
	}
	defer c.Close()
	info, err := client.AskStatus(c.Do, "default")
	var reply *client.ReplyError
	if errors.As(err, &reply) && client.IsReply(err, "NOAUTH", "NOPERM", "ERR unknown command") {
		return "the server answers, and tells no more: " + reply.Text, nil
	}
	if err != nil {
		return "", err
	}
	if info.Persistence.Loading {
		return "", errors.New("the server is loading its data")
	}
	if info.Recovering {
		return "", errors.New("the master is recovering writes from its replicas")
	}
	if info.Group.Broken() {
		group := n.survey(info)
		if awaited := group.awaited(); awaited != "" {
			return "counted as ready so that " + awaited + " can start: " + info.Group.Reason, nil
		}
		if err := group.groupTrouble(c); err != nil {
			return "", err
		}
	}
	if info.Clustered {
		if cluster, err := client.AskClusterStatus(c.Do); !cluster.OK {
			return "", cmp.Or(err, errors.New("the cluster is down"))
		}
	}
	if reason := info.Link.Diverged; reason != "" {
		return "", errors.New("the replica has diverged from its master, and needs a full resync: " + reason)
	}
	if info.IsReplica() && !info.Link.Up {
		return n.readyWithoutLink(info)
	}
	return "", nil
}

// readyWithoutLink assesses a replica that is not in step with its master. While the master is away the replica is ready: its
// data are the best that there are, and Kubernetes may start the master's pod only when the replica's pod is ready.
func (n Note) readyWithoutLink(info nodeinfo.Status) (remark string, err error) {
	address := client.Address(info.Link.Host, info.Link.Port)
	conn, err := client.Dialer{Timeout: answerMax / 3}.Connect(context.Background(), address)
	if err != nil {
		return "the replica serves what it has while its master " + address + " is unreachable", nil
	}
	_ = conn.Close() // nothing was sent
	if !info.Group.On && n.awaitsElection(masterOf(info)) {
		return "the replica serves what it has while the group of " + address + " has no master", nil
	}
	return "", fmt.Errorf("the replica is not in sync with its master %s", address)
}

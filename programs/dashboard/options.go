package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/base/usage"
	"kvorum/client"
	"kvorum/process"
	"kvorum/programs/cmdline/link"
)

const (
	defaultListen  = "127.0.0.1:6619"
	defaultConnect = "127.0.0.1:6379"
)

// commandLine has the options as they are given.
type commandLine struct {
	Options
	link    link.Options
	logFile string
}

var linkRows = link.Rows[commandLine](func(c *commandLine) *link.Options { return &c.link })

func optionGroups() []usage.Group[commandLine] {
	text := func(name, value, help string, common bool, field func(*commandLine) *string) usage.Setting[commandLine] {
		return usage.Setting[commandLine]{
			Option: usage.Option{Names: strings.Fields(name), Value: value, Help: help, Common: common, File: value == "FILE" || value == "DIR"},
			Set:    func(c *commandLine, v string) error { *field(c) = v; return nil },
		}
	}
	return []usage.Group[commandLine]{
		{Title: "The deployment", Rows: []usage.Setting[commandLine]{
			{Option: usage.Option{Names: []string{"--connect"}, Value: "HOST:PORT,...", Help: "any of its servers, Sentinels or proxies, also as URIs (" + defaultConnect + ")", Common: true}, Set: addSeeds},
			text("--name", "NAME", "name of the deployment, shown in the header and the browser tab", true, func(c *commandLine) *string { return &c.Survey.Name }),
			text("--backup-metrics", "HOST:PORT", "the --metrics address of kvorum backup run, whose newest recovery point is shown", false, func(c *commandLine) *string { return &c.Survey.Backup }),
		}},
		{Title: "The user that collects the metrics of the overview", Rows: slices.Concat(linkRows.Login(), linkRows.Sentinels())},
		{Title: "The web server", Rows: []usage.Setting[commandLine]{
			text("--listen", "HOST:PORT", "listen address ("+defaultListen+"); any address but loopback requires --url", true, func(c *commandLine) *string { return &c.Listen }),
			text("--url", "URL", "public https://HOST/PATH of the dashboard; every user must then log in", true, func(c *commandLine) *string { return &c.URL }),
			text("--https-cert", "FILE", "TLS certificate; without it, a reverse proxy must terminate TLS", false, func(c *commandLine) *string { return &c.CertFile }),
			text("--https-key", "FILE", "key of that certificate", false, func(c *commandLine) *string { return &c.KeyFile }),
			text("--backup-dir", "DIR", "directory for backups; without it, backups are disabled", false, func(c *commandLine) *string { return &c.BackupDir }),
			text("--log", "FILE", "audit log of logins and changes (default: standard output)", false, func(c *commandLine) *string { return &c.logFile }),
		}},
		{Title: "TLS connections to servers", Rows: linkRows.TLS()},
		{Title: "About the program", Rows: usage.About[commandLine]()},
	}
}

func addSeeds(c *commandLine, list string) error { return c.link.Add(list) }

// Page returns the description of the program.
func Page() *usage.Page {
	return usage.Describe(usage.Page{
		Name: "kvorum dashboard", Summary: "a web UI to monitor and administer a deployment", Usage: []string{"[HOST:PORT]... [OPTION]..."},
		About: []string{
			"Discovers a whole kvorum, Redis or Valkey deployment from one address: a server with its replicas, Sentinels with their masters, a cluster, or the servers behind a proxy.",
			"The dashboard diagnoses problems, shows metrics, keys and settings, and runs actions such as a failover. Requests go to the servers with the credentials of the logged-in user.",
		},
		Examples: []usage.Example{
			{Line: "kvorum dashboard --connect 10.0.0.1:6379", Does: "Serve the dashboard on loopback"},
			{Line: "kvorum dashboard --url https://ops.example/kv/", Does: "Serve it behind a local reverse proxy that terminates TLS"},
		},
		SeeAlso: []string{"kvorum-up", "kvorum-cluster"},
	}, optionGroups())
}

// parse reads a command line.
func parse(args []string) (*commandLine, error) {
	c := &commandLine{Options: Options{Listen: defaultListen}}
	addresses, err := usage.TakeAll(c, optionGroups(), args)
	for _, address := range addresses {
		if err == nil {
			err = c.link.Add(address)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case c.Survey.Backup != "" && reach.Join(reach.Split(c.Survey.Backup)) == "":
		return nil, errors.New("--backup-metrics needs HOST:PORT")
	}
	return c, Aim(&c.Survey, &c.link)
}

// Aim gives a survey the addresses and the credentials of a whole command line.
func Aim(o *survey.Options, given *link.Options) error {
	if err := given.Resolve(); err != nil {
		return err
	}
	return AimResolved(o, given)
}

// AimResolved is Aim for options that are resolved already.
func AimResolved(o *survey.Options, given *link.Options) (err error) {
	o.Seeds = given.Addresses
	if o.Seeds == nil {
		o.Seeds = []string{defaultConnect}
	}
	for _, seed := range o.Seeds {
		if reach.Join(reach.Split(seed)) == "" {
			return fmt.Errorf("%q is not HOST:PORT", seed)
		}
	}
	// An address on another host may be that of another deployment than the file's.
	first, _ := reach.Split(o.Seeds[0])
	if slices.ContainsFunc(given.FileAddresses, func(address string) bool { host, _ := reach.Split(address); return host == first }) {
		o.Fallback = given.FileAddresses
	}
	o.Login, o.SentinelLogin, err = given.Dialers()
	o.Login.Auth, o.SentinelLogin.Auth = client.AuthIfSet, client.AuthIfSet
	if given.SentinelPassword != "" {
		o.SentinelLogin.Auth = client.AuthAlways
	}
	return cmp.Or(err, given.CheckTLS())
}

// Main is the program kvorum dashboard. It returns the exit status.
func Main(args []string, version string, out, errOut io.Writer) int {
	c, err := parse(args)
	switch shown, _ := errors.AsType[usage.Shown](err); {
	case shown == "--help":
		fmt.Fprint(out, Page().Help("All options: kvorum help dashboard"))
		return 0
	case shown != "":
		fmt.Fprintln(out, "kvorum dashboard", version)
		return 0
	case err == nil:
		err = c.serve(out)
	}
	if err != nil {
		fmt.Fprintf(errOut, "kvorum dashboard: %v\n", link.Redact(err))
		return 1
	}
	return 0
}

// serve runs the dashboard until a signal comes.
func (c *commandLine) serve(out io.Writer) error {
	c.Log = out
	if c.logFile != "" {
		file, err := os.OpenFile(c.logFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return err
		}
		defer file.Close()
		c.Log = file
	}
	ctx, restore := process.CatchInterrupt(context.Background())
	defer restore()
	process.LimitHeap()
	d, err := Start(c.Options)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "The dashboard of %s listens on %s. Open %s\n", strings.Join(c.Survey.Seeds, ", "), d.listener.Addr(), cmp.Or(c.URL, d.URL()))
	<-ctx.Done()
	restore() // a second signal ends the process at once
	d.Close()
	return nil
}

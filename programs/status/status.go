// Package status is the program kvorum status: the dashboard's diagnosis of a deployment, once, for a terminal or a script.
// It only reads, and judges nothing itself: that is the job of package admin/survey.
package status

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/base/usage"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/dashboard"
)

// The exit statuses besides 0.
const (
	exitUnhealthy = 1
	exitUsage     = 2
)

type commandLine struct {
	link   link.Options
	asJSON bool
}

func optionGroups() []usage.Group[commandLine] {
	rows := link.Rows[commandLine](func(c *commandLine) *link.Options { return &c.link })
	return []usage.Group[commandLine]{
		{Title: "Output", Rows: []usage.Setting[commandLine]{{
			Option: usage.Option{Names: []string{"--json"}, Help: "print one JSON object", Common: true},
			Set:    usage.Flag(func(c *commandLine) { c.asJSON = true }),
		}}},
		{Title: "Authentication", Rows: slices.Concat(rows.Login(), rows.Sentinels())},
		{Title: "TLS", Rows: rows.TLS()},
		{Title: "About the program", Rows: usage.About[commandLine]()},
	}
}

// Page returns the description of the program.
func Page() *usage.Page {
	return usage.Describe(usage.Page{
		Name: "kvorum status", Summary: "check the health of a whole deployment", Usage: []string{"[ADDRESS]... [OPTION]..."},
		About: []string{
			"Prints the nodes of a kvorum, Redis or Valkey deployment, its problems with their remedies, and which failures it would survive. " +
				"ADDRESS is HOST:PORT or a URI of any server, Sentinel or proxy; by default those of the connection file, or else 127.0.0.1:6379. " +
				"If ADDRESS is on a host of that file and is unreachable, the file's addresses are tried.",
			"The exit status is 0 if there is no problem, 1 if there is one, even a warning, and 2 for a wrong command line. Notes do not change it.",
		},
		Examples: []usage.Example{{Line: "kvorum status 10.0.0.1:6379", Does: "Check the deployment of this node"}},
		SeeAlso:  []string{"kvorum-dashboard", "kvorum-cluster"},
	}, optionGroups())
}

// parse reads options and addresses in any order.
func (c *commandLine) parse(args []string, o *survey.Options) error {
	addresses, err := usage.TakeAll(c, optionGroups(), args)
	if err != nil {
		return err
	}
	for _, address := range addresses {
		if err := c.link.Add(address); err != nil {
			return err
		}
	}
	if err := dashboard.Aim(o, &c.link); err != nil {
		return err
	}
	// An address on another host may be that of another deployment than the file's.
	first, _ := reach.Split(o.Seeds[0])
	onSameHost := func(proxy string) bool { host, _ := reach.Split(proxy); return host == first }
	if len(addresses) == 0 || slices.ContainsFunc(c.link.Proxies, onSameHost) {
		o.Seeds, o.Proxies = slices.Concat(o.Seeds, c.link.Proxies), c.link.Proxies
	}
	return nil
}

// Main is the program kvorum status. It returns the exit status.
func Main(args []string, version string, out, errOut io.Writer) int {
	var c commandLine
	var o survey.Options
	err := c.parse(args, &o)
	switch shown, _ := errors.AsType[usage.Shown](err); {
	case shown == "--help":
		fmt.Fprint(out, Page().Help("All options: kvorum help status"))
		return 0
	case shown != "":
		fmt.Fprintln(out, "kvorum status", version)
		return 0
	case err != nil:
		fmt.Fprintf(errOut, "kvorum status: %v\n", link.Redact(err))
		if errors.As(err, new(usage.BadOption)) {
			fmt.Fprintln(errOut, "Give the address as HOST:PORT. kvorum help status lists the options.")
		}
		return exitUsage
	}

	r := newReport(survey.Once(o), c.link.Environment())
	if c.asJSON {
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		err = encoder.Encode(r)
	} else {
		_, err = io.WriteString(out, r.text())
	}
	if err != nil {
		fmt.Fprintf(errOut, "kvorum status: %v\n", err)
	}
	if err != nil || !r.Healthy {
		return exitUnhealthy
	}
	return 0
}

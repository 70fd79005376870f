package verify

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/verify"
	"kvorum/base/usage"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/dashboard"
)

const defaultRetryTime = 10 * time.Second

type commandLine struct {
	link       link.Options
	against    link.Options // of --against
	file       string       // of --against-connection
	masterName string       // of --against-master-name
	retries    bool         // --retry-time was given

	options verify.Options
	own     verify.Deployment
	other   *verify.Deployment // nil without --against
}

func row(name, value, help string, set func(c *commandLine, v string) error) usage.Setting[commandLine] {
	return usage.Row(name, value, help, usage.NotEmpty(set))
}

func optionGroups() []usage.Group[commandLine] {
	rows := link.Rows[commandLine](func(c *commandLine) *link.Options { return &c.link })
	return []usage.Group[commandLine]{
		{Title: "Comparison", Rows: []usage.Setting[commandLine]{
			row("--match", "PATTERN", "only the keys that match this pattern of SCAN, and no function libraries",
				func(c *commandLine, v string) error { c.options.Match = v; return nil }),
			row("--rate", "KEYS", "scan at most so many keys per second, on both sides together (no limit)", func(c *commandLine, v string) (err error) {
				c.options.Rate, err = usage.Number(v)
				if err == nil && c.options.Rate < 1 {
					err = &usage.BadValue{Problem: "the rate must be at least 1"}
				}
				return err
			}),
		}},
		{Title: "Another deployment", Rows: []usage.Setting[commandLine]{
			row("--against", "ADDRESS", "a server, a cluster node or a Sentinel: HOST:PORT, or redis[s]://USER:PASSWORD@HOST:PORT. Repeat it for the union of unrelated masters",
				func(c *commandLine, v string) error { return c.against.Add(v) }),
			row("--against-connection", "FILE", "a connection file with its addresses, credentials and TLS options",
				func(c *commandLine, v string) error { c.file = v; return nil }),
			row("--against-master-name", "NAME", "the master that is meant, if its Sentinels monitor several (all of them)",
				func(c *commandLine, v string) error { c.masterName = v; return nil }),
			row("--retry-time", "SECONDS", "for how long a key must differ if neither side replicates the other (10)", func(c *commandLine, v string) (err error) {
				c.retries = true
				c.options.RetryTime, err = usage.Seconds(v)
				return err
			}),
		}},
		{Title: "Authentication", Rows: slices.Concat(rows.Login(), rows.Sentinels(), rows.Master())},
		{Title: "TLS", Rows: rows.TLS()},
		{Title: "About the program", Rows: usage.About[commandLine]()},
	}
}

// Page returns the description of the program.
func Page() *usage.Page {
	return usage.Describe(usage.Page{
		Name: "kvorum verify", Summary: "check that two copies hold the same data", Usage: []string{"[ADDRESS]... [--against ADDRESS] [OPTION]..."},
		About: []string{
			"Compares each master of a kvorum, Redis or Valkey deployment with its replicas, or with --against the deployment with another one. " +
				"It only reads, and both sides keep serving. ADDRESS is HOST:PORT or a URI of any server, Sentinel or proxy; by default those of " +
				"the connection file, or else 127.0.0.1:6379.",
			"The exit status is 1 if a key differs, else 2 if anything could not be compared or the command line is wrong, else 0. " +
				"Keys that keep changing are counted as not compared, and do not change it. Ctrl-C prints the result so far.",
		},
		Examples: []usage.Example{
			{Line: "kvorum verify 10.0.0.1:6379", Does: "Compare the masters of this deployment with their replicas"},
			{Line: "kvorum verify 10.0.0.1:6379 --against redis://old:6379", Does: "Compare it with another deployment"},
		},
		SeeAlso: []string{"kvorum-status", "kvorum-cluster"},
	}, optionGroups())
}

func parse(args []string) (*commandLine, error) {
	c := &commandLine{options: verify.Options{RetryTime: defaultRetryTime}}
	addresses, err := usage.TakeAll(c, optionGroups(), args)
	if err != nil {
		return nil, err
	}
	for _, address := range addresses {
		if err := c.link.Add(address); err != nil {
			return nil, err
		}
	}
	if err := dashboard.Aim(&c.own.Options, &c.link); err != nil {
		return nil, err
	}
	c.own.MasterName = c.link.MasterName
	if c.against.Addresses == nil && c.file == "" {
		if c.masterName != "" || c.retries {
			return nil, errors.New("--against-master-name and --retry-time need --against")
		}
		return c, nil
	}
	c.other, err = c.otherDeployment()
	return c, err
}

// otherDeployment takes no credentials from the first one, which must not reach another operator's server.
func (c *commandLine) otherDeployment() (*verify.Deployment, error) {
	c.against.MasterName = c.masterName
	if err := c.against.ResolveOther(c.file); err != nil {
		return nil, err
	}
	if c.against.Addresses == nil {
		return nil, fmt.Errorf("%s has no address: add --against", c.file)
	}
	d := &verify.Deployment{MasterName: c.against.MasterName}
	return d, dashboard.AimResolved(&d.Options, &c.against)
}

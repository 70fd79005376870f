package up

// What is wrong with the deployment, and what has happened to it, is the diagnosis of package survey.

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"

	"kvorum/admin/survey"
	"kvorum/client"
)

func (n *node) address() string { return client.Address(host, n.port) }

// seedsOf returns the addresses of the nodes that belong to the deployment. A removed one would count as a further master.
func seedsOf(nodes []*node) (seeds []string) {
	for _, n := range nodes {
		if !n.isRemoved() {
			seeds = append(seeds, n.address())
		}
	}
	return seeds
}

// surveyOf returns how to survey some nodes, each with the password that is noted in its directory.
func surveyOf(nodes []*node, trust *tls.Config) survey.Options {
	o := survey.Options{Seeds: seedsOf(nodes), OneDataset: true}
	dirs := map[string]string{}
	for _, n := range nodes {
		dirs[n.address()] = n.dir
		if n.role == isProxy {
			o.Proxies = append(o.Proxies, n.address())
		}
	}
	firstServer := nodes[slices.IndexFunc(nodes, (*node).hasData)].dir
	o.LoginAt = func(address string) client.Dialer {
		dir, own := dirs[address]
		if !own {
			dir = firstServer // a server that was added needs the same password for a failover
		}
		return client.Dialer{Password: passwordOf(dir), Auth: client.AuthOptional, TLS: trust, Name: client.UpName}
	}
	return o
}

func (r *run) surveyOptions() survey.Options { return surveyOf(r.nodes, r.nodes[0].health.trust) }

// byPort returns a text of the survey in which the nodes are named as elsewhere in this program.
func byPort(text string) string { return strings.ReplaceAll(text, host+":", "") }

// sentenceOf returns a problem in one line.
func sentenceOf(p survey.Problem) string {
	if p.Reason == "" {
		return byPort(p.Says.Error())
	}
	return byPort(p.Says.Error() + " (" + p.Reason + ")")
}

// startWatching starts the survey whose events follow prints, and returns what ends it.
func (r *run) startWatching() (end func()) {
	ctx, stop := context.WithCancel(context.Background())
	r.survey = survey.Start(ctx, r.surveyOptions())
	r.printedUntilMs = r.survey.AwaitReady().AtMs // the start has told these problems
	return func() {
		stop()
		r.survey.Wait()
	}
}

// printEvents prints the events of an overview that have not been printed yet.
func (r *run) printEvents(p *survey.Overview) {
	for _, e := range slices.Backward(p.Events) {
		if e.AtMs > r.printedUntilMs {
			r.event("%s", byPort(e.Says.Error()))
		}
	}
	r.printedUntilMs = p.AtMs
}

package manager

import (
	"errors"
	"slices"
	"strings"

	"kvorum/admin"
)

var promoteRows = []option{
	flagOption("accept-loss", "promote, and lose the writes that have not arrived", func(o *options) *bool { return &o.promote.AcceptLoss }),
	flagOption("accept-missing-slots", "also serve slots whose keys are incomplete", func(o *options) *bool { return &o.promote.AcceptMissing }),
	flagOption("accept-split-brain", "also promote fenced nodes, which cannot fence the site that has replaced them", func(o *options) *bool { return &o.promote.AcceptSplit }),
	flagOption("async", "turn min-sync-replicas and min-replicas-to-write off in shards with too few nodes", func(o *options) *bool { return &o.promote.Async }),
}

// checkSiteOptions refuses a wrong site command, and options that are dangerous to ignore with one.
func (o *options) checkSiteOptions(command string) error {
	isSite := command == "site" || strings.HasPrefix(command, "site ")
	switch {
	case isSite && !slices.ContainsFunc(commands(), func(c subcommand) bool { return c.name == command }):
		return errors.New("site needs one of add, status, switchover, promote and rejoin")
	case isSite && (o.addNode != admin.AddNode{} || o.create.Replicas != 0):
		return errors.New("the site commands choose the masters themselves: omit --replicas, --replica and --master-id")
	case isSite && o.Simulate:
		return errors.New("--simulate is no option of the site commands; use --dry-run")
	}
	return nil
}

func siteAddOperation(_ *options, w []string) admin.Operation {
	return admin.SiteAdd{Node: w[0], New: w[1:]}
}

func siteStatusOperation(_ *options, w []string) admin.Operation { return admin.SiteStatus{Node: w[0]} }

func siteSwitchoverOperation(_ *options, w []string) admin.Operation {
	return admin.SiteSwitchover{Node: w[0]}
}

func sitePromoteOperation(o *options, w []string) admin.Operation {
	o.promote.Node = w[0]
	return o.promote
}

func siteRejoinOperation(_ *options, w []string) admin.Operation {
	return admin.SiteRejoin{Node: w[0], Old: w[1:]}
}

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"kvorum/admin"
	"kvorum/admin/ingest"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// Save takes one backup of the deployment into a directory, which it creates if necessary: the master's RDB file, or what admin.Backup
// writes for a cluster. It replaces no data, because they may be a server's, or the last good backup. out gets the progress.
func (d *Deployment) Save(ctx context.Context, dir string, out io.Writer) error {
	if IsRepository(dir) || ingest.SavedIn(dir) != nil {
		return fmt.Errorf("%s has a backup or a server's data, which are not replaced: name a new directory", dir)
	}
	m, err := d.identify(ctx)
	if err != nil {
		return err
	}
	view, err := d.currentView(ctx, m, "source")
	if err != nil {
		return err
	}
	master, err := d.firstReachable(ctx, mastersOf(view))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	o := admin.Options{Console: admin.Console{Out: out, Err: out}, Dialer: d.Servers}
	if m != nodeinfo.Cluster {
		return admin.SaveData(ctx, master, filepath.Join(dir, ingest.DumpName), o)
	}
	if _, err := admin.Run(ctx, admin.Backup{Node: master, Dir: dir}, o); err != nil {
		return fmt.Errorf("%s has no complete backup", dir) // Run has printed the reason
	}
	return nil
}

// firstReachable returns the first of some masters that answers.
func (d *Deployment) firstReachable(ctx context.Context, masters []string) (address string, problem error) {
	for _, address := range masters {
		c, err := dialWith(d.Servers)(ctx, address)
		if err != nil {
			problem = cmp.Or(problem, fmt.Errorf("master %s: %w", address, err))
			continue
		}
		proxy := isProxy(c)
		_ = c.Close() // nothing is left to send
		if proxy {
			return "", errors.New(address + " is a proxy, which sends no snapshot: name a server, Sentinel or cluster node")
		}
		return address, nil
	}
	return "", problem
}

func isProxy(c *client.Conn) bool {
	info, _ := client.AskStatus(c.Do, "proxy") // servers have no such section
	return info.Proxy
}

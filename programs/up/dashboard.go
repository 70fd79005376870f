package up

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"kvorum/base/quote"
	"kvorum/certs"
	"kvorum/client"
	"kvorum/programs/dashboard"
)

const (
	pageOffset = 240 // port of the dashboard minus the first port: above the ports of the nodes, below the plain ports
	noPage     = "off"

	// Files of the dashboard in the directory of a deployment.
	pageFile  = "dashboard.url" // the file has the address of the page while the dashboard runs
	pageLog   = "dashboard.log"
	backupDir = "backups"
)

// checkPagePort says what is wrong with the value of --dashboard.
func checkPagePort(value string) error {
	if port, err := strconv.Atoi(value); value != noPage && (err != nil || port < 1 || port > portMax) {
		return fmt.Errorf("--dashboard must be a port or %s, not %q", noPage, value)
	}
	return nil
}

// page is the running dashboard.
type page struct {
	*dashboard.Dashboard
	log      *os.File
	password string // the monitoring credential
}

// openPage starts the dashboard in this process, and prints its URL. port is the value of --dashboard. A deployment works without the
// dashboard, so nothing that goes wrong here keeps it from running.
func (r *run) openPage(port string) {
	if err := r.startPage(port); err != nil {
		r.say("The dashboard is disabled: %v", err)
	}
}

func (r *run) startPage(port string) error {
	address := filepath.Join(r.dir, pageFile)
	if err := os.Remove(address); err != nil && !errors.Is(err, fs.ErrNotExist) { // a program that was killed has left its file
		return err
	}
	if port == noPage {
		return nil
	}
	if !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.hasData() && !n.isLocked() }) {
		return fmt.Errorf("it needs credentials for the servers. Start it with a user's password in REDISCLI_AUTH:\n  %s", r.dashboardCommand())
	}
	log, err := openLog(filepath.Join(r.dir, pageLog))
	if err != nil {
		return err
	}
	o := dashboard.Options{Listen: client.Address(host, r.d.Port+pageOffset), BackupDir: filepath.Join(r.dir, backupDir), Log: log}
	o.Supervisor = r.supervisor()
	if port != "" {
		o.Listen = host + ":" + port
	}
	o.Survey.Name = fmt.Sprintf("%s :%d", r.d.Kind, r.d.Port)
	o.Survey.Seeds, o.Survey.OneDataset = seedsOf(r.nodes), true
	o.Survey.Login.TLS, o.Survey.SentinelLogin.TLS = r.nodes[0].health.trust, r.nodes[0].health.trust
	o.Survey.SentinelLogin.Password = r.sentinelPassword()
	password, agreed := r.commonPassword()
	remark := ""
	if !agreed {
		remark = "   (the servers' passwords differ, so it monitors only those without one)"
	} else if password != "" && r.requiresAuth() {
		o.RequireLogin, o.Survey.Login.Password, o.Survey.Login.Auth = true, password, client.AuthAlways
		remark = "   (log in with the servers' password)"
	}
	started, err := dashboard.Start(o)
	if err != nil {
		remark += fmt.Sprintf("   (%s is in use)", o.Listen)
		o.Listen = host + ":0"
		started, err = dashboard.Start(o)
	}
	if err != nil {
		return errors.Join(err, log.Close())
	}
	r.page = &page{started, log, password}
	r.say("Dashboard: %s%s", started.URL(), remark)
	_ = os.WriteFile(address, []byte(started.URL()), 0o644) // without this file, status does not name the page
	return nil
}

// dashboardCommand returns the command line of a separate dashboard for the deployment.
func (r *run) dashboardCommand() string {
	line := fmt.Sprintf("%s dashboard --connect %s --user NAME", os.Args[0], client.Address(host, r.d.Port))
	if r.d.TLS {
		line += " --tls --cacert " + quote.Shell(filepath.Join(r.dir, tlsDir, certs.CreatedCA))
	}
	return line
}

// closePage stops the dashboard, if there is one.
func (r *run) closePage() {
	if r.page == nil {
		return
	}
	r.page.Close()
	_, _ = os.Remove(filepath.Join(r.dir, pageFile)), r.page.log.Close() // the next start removes the file, too
	r.page = nil
}

// renewPage restarts the dashboard on its port when the servers have a new password, because its credential is fixed. It first lets the
// passwords settle: the change may be an action of this very dashboard, which a restart would cancel.
func (r *run) renewPage() {
	password, agreed := r.commonPassword()
	if r.page == nil || !agreed || password == r.page.password {
		return
	}
	if slices.ContainsFunc(r.nodes, func(n *node) bool { return time.Since(n.passwordAt) < waitLimit }) {
		return
	}
	address, _ := url.Parse(r.page.URL()) // the URL is valid
	r.event("the password has changed: restarting the dashboard")
	r.closePage()
	r.openPage(address.Port())
}

// pageOf returns the address of the dashboard of a running deployment, or "".
func pageOf(dir string) string {
	address, _ := os.ReadFile(filepath.Join(dir, pageFile)) // without the file there is no page
	return string(address)
}

package up

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"kvorum/client"
	"kvorum/programs/dashboard"
)

const (
	pageOffset = 240 // port of the dashboard minus the first port: above the ports of the nodes, below the plain ports
	noPage     = "off"

	// Files of the dashboard in the folder of a deployment.
	pageFile     = "dashboard.url" // the file has the address of the page while the dashboard runs
	pageLog      = "dashboard.log"
	backupFolder = "backups"
)

// checkPagePort says what is wrong with the value of --dashboard.
func checkPagePort(value string) error {
	if port, err := strconv.Atoi(value); value != noPage && (err != nil || port < 1 || port > portMax) {
		return fmt.Errorf("--dashboard wants a port or the word %s, not %q", noPage, value)
	}
	return nil
}

// openPage starts the dashboard in this process, says its address, and returns what ends it. port is the value of --dashboard. A
// deployment works without the page, so nothing that goes wrong here keeps it from running.
func (r *run) openPage(port string) (end func()) {
	address := filepath.Join(r.dir, pageFile)
	if err := os.Remove(address); err != nil && !errors.Is(err, fs.ErrNotExist) { // a program that was killed has left its file
		r.say("There is no dashboard: %v.", err)
		return func() {}
	}
	if port == noPage {
		return func() {}
	}
	log, err := openLog(filepath.Join(r.dir, pageLog))
	if err != nil {
		r.say("There is no dashboard: %v.", err)
		return func() {}
	}
	o := dashboard.Options{Listen: client.Address(host, r.d.Port+pageOffset), BackupDir: filepath.Join(r.dir, backupFolder), Log: log}
	if port != "" {
		o.Listen = host + ":" + port
	}
	o.Survey.Name = fmt.Sprintf("%s :%d", r.d.Kind, r.d.Port)
	for _, n := range r.nodes {
		o.Survey.Seeds = append(o.Survey.Seeds, client.Address(host, n.port))
		o.Survey.Login.TLS, o.Survey.SentinelLogin.TLS = n.health.trust, n.health.trust
	}
	page, err := dashboard.Start(o)
	remark := ""
	if err != nil {
		remark, o.Listen = fmt.Sprintf("   (%s is not free)", o.Listen), host+":0"
		page, err = dashboard.Start(o)
	}
	if err != nil {
		r.say("There is no dashboard: %v.", errors.Join(err, log.Close()))
		return func() {}
	}
	r.say("Dashboard: %s%s", page.URL(), remark)
	_ = os.WriteFile(address, []byte(page.URL()), 0o644) // without this file, status does not name the page
	return func() {
		page.Close()
		_, _ = os.Remove(address), log.Close() // the next start removes the file, too
	}
}

// pageOf returns the address of the dashboard of a running deployment, or "".
func pageOf(dir string) string {
	address, _ := os.ReadFile(filepath.Join(dir, pageFile)) // without the file there is no page
	return string(address)
}

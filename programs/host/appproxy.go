package host

// With their default settings, client libraries hang on a host that has fallen silent, and a proxy on that host is silent too. So each
// application host can run its own proxy, which fails only together with its applications.

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const (
	appProxyDir    = "app_proxy"     // no host's name has an underscore
	appProxyOffset = proxyOffset + 1 // a host of the deployment can run applications, too

	appUsersSuffix = ".acl"
	appTrustSuffix = "-ca.crt"
)

// appProxy returns the service on each application host.
func (d *deployment) appProxy() service {
	return service{program: proxy, host: "127.0.0.1", instance: d.Name + "-app", port: d.Port + appProxyOffset}
}

// writeAppProxy writes the files that an application host needs in /etc/kvorum. Their only secret is the applications' password.
func (p *project) writeAppProxy(dir directory, r root, out io.Writer) (changed bool, err error) {
	s := p.appProxy()
	usersFile, trustFile := s.instance+appUsersSuffix, s.instance+appTrustSuffix

	// client_auth: servers would need ACL DRYRUN, which app may not run.
	var users text
	if p.appUser() != defaultUser {
		users.line("user default off")
	}
	users.user(p.appUser(), p.Passwords.App, "&* "+appRules)

	var pool text
	pool.line("# The proxy of %s on an application host, run by %s. Your changes survive kvorum init.", p.Name, s.unit())
	pool.line("%s:\n  listen: %q\n  redis: true", p.Name, s.address())
	if p.Kind == clustered {
		pool.line("  cluster: true\n  servers: [\"%s\"]", strings.Join(p.seeds(), `", "`))
	} else {
		pool.line("  servers: [\"%s:1 %s\"]", p.addresses(p.Port)[0], p.Name)
		pool.line("  sentinels: %q", strings.Join(p.seeds(), " "))
		pool.line("  sentinel_user: %s\n  sentinel_auth: %q", p.appUser(), p.Passwords.App)
	}
	pool.line("  # Requests wait for a failover.\n  timeout: 15000\n  lost_replies: close")
	pool.line("  # Clients authenticate here, so also during a failover. The servers' permissions for %s apply as well.", p.appUser())
	pool.line("  aclfile: %s\n  redis_user: %s\n  redis_auth: %q", r.etc(usersFile), p.appUser(), p.Passwords.App)

	var fixed []file
	if p.TLS {
		ca, err := dir.read(authorityCert)
		if err != nil {
			return false, err
		}
		fixed = []file{{trustFile, ca}}
		pool.line("  server_tls: true\n  server_tls_ca_cert_file: %s", r.etc(trustFile))
	}
	return writeDirectory(filepath.Join(dir.path, appProxyDir), fixed, []file{{s.file(), pool.String()}, {usersFile, users.String()}}, out)
}

func (p *project) appProxySteps(out io.Writer, dir string) {
	s := p.appProxy()
	fmt.Fprintf(out, "\nOptional: a proxy on each application host hides failovers from clients at %s. To install or update it there:\n", s.address())
	fmt.Fprintf(out, "     sudo kvorum host install %s\n", filepath.Join(dir, appProxyDir))
}

// appProxyIn returns the service, without its address, if a directory is a copy of appProxyDir.
func appProxyIn(source directory) (own service, found bool) {
	pools, _ := fs.Glob(os.DirFS(source.path), "*-app.yml") // the pattern is valid
	if len(pools) != 1 || exists(filepath.Join(source.path, hostFile)) {
		return own, false
	}
	return service{program: proxy, instance: strings.TrimSuffix(pools[0], ".yml")}, true
}

// installAppProxy is kvorum host install on an application host. It replaces the proxy's files, so edits belong into the source.
func (s *session) installAppProxy(source directory, own service) error {
	if err := s.installUnits(nil); err != nil {
		return err
	}
	user, err := s.user()
	if err != nil {
		return err
	}
	files := []file{{Name: own.file()}, {Name: own.instance + appUsersSuffix}, {Name: own.instance + appTrustSuffix}, {Name: own.instance + ".env"}}
	if err := s.rehearseAppProxy(source, own, files, user); err != nil {
		return err
	}
	if err := makeOwned(user, s.etc(""), s.log("")); err != nil {
		return err
	}
	if err := source.copyTo(directory{s.etc(""), user}, files); err != nil {
		return err
	}
	verb := "start"
	if s.active(own) {
		verb = "reload"
	}
	if err := s.systemctl("enable", own.unit()); err != nil {
		return err
	}
	if err := s.systemctl(verb, own.unit()); err != nil {
		return err
	}
	s.say("%s runs with %s.", own.unit(), s.etc(own.file()))
	return nil
}

// rehearseAppProxy returns an error if the proxy would not start with a temporary copy of its files.
func (s *session) rehearseAppProxy(source directory, own service, files []file, user *owner) error {
	path, err := os.MkdirTemp(s.path("run"), "kvorum-check-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(path)
	var moved []string
	for _, f := range files {
		moved = append(moved, s.etc(f.Name), filepath.Join(path, f.Name))
	}
	trial := directory{path, user}
	if err := source.copyTo(trial, files, moved...); err != nil {
		return err
	}
	if err := os.Lchown(path, user.uid, user.gid); err != nil {
		return err
	}
	return s.checkConfig(trial, []service{own})
}

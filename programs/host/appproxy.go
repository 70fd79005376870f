package host

// With their default settings, client libraries hang on a host that has fallen silent, and a proxy on that host is silent too. So each
// application host can run its own proxy, which fails only together with its applications.

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
)

const (
	appProxyDir    = "app_proxy"     // no host's name has an underscore
	appProxyOffset = proxyOffset + 1 // a host of the deployment can run applications, too
)

// appProxy returns the service on each application host.
func (d *deployment) appProxy() service {
	return service{program: proxy, host: "127.0.0.1", instance: d.Name + "-app", port: d.Port + appProxyOffset}
}

// writeAppProxy writes the files that an application host needs in /etc/kvorum. Their only secret is the applications' password.
func (p *project) writeAppProxy(dir directory, r root, out io.Writer) (changed bool, err error) {
	s := p.appProxy()
	usersFile, trustFile := s.instance+".acl", s.instance+"-ca.crt"

	// client_auth: servers would need ACL DRYRUN, which app may not run.
	var users text
	users.line("user default off")
	users.user("app", p.Passwords.App, "&* "+appRules)

	var pool text
	pool.line("# The proxy of %s on an application host, run by %s. Your changes survive kvorum init.", p.Name, s.unit())
	pool.line("%s:\n  listen: %q\n  redis: true", p.Name, s.address())
	if p.Kind == clustered {
		pool.line("  cluster: true\n  servers: [\"%s\"]", strings.Join(p.seeds(), `", "`))
	} else {
		pool.line("  servers: [\"%s:1 %s\"]", p.addresses(p.Port)[0], p.Name)
		pool.line("  sentinels: %q", strings.Join(p.seeds(), " "))
		pool.line("  sentinel_user: app\n  sentinel_auth: %q", p.Passwords.App)
	}
	pool.line("  # Requests wait for a failover.\n  timeout: 15000\n  lost_replies: close")
	pool.line("  # Clients authenticate here, so also during a failover. The servers' permissions for app apply as well.")
	pool.line("  aclfile: %s\n  redis_user: app\n  redis_auth: %q", r.etc(usersFile), p.Passwords.App)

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
	fmt.Fprintf(out, "     sudo install -o %s -m 600 %s/* /etc/kvorum\n", serviceUser, filepath.Join(dir, appProxyDir))
	fmt.Fprintf(out, "     sudo systemctl enable %s && sudo systemctl reload-or-restart %[1]s\n", s.unit())
}

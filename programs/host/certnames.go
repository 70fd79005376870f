package host

// Some clients, such as Redisson, connect to a node by its address, and verify the certificate against that. Others come through a load
// balancer. So a certificate has more names than its host's.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/base/usage"
	"kvorum/client/resolve"
	"kvorum/client/topology"
)

// lookupTimeout bounds the lookups of all hosts together.
const lookupTimeout = 2 * time.Second

// certName is an entry of --cert-names.
type certName struct {
	Host string `json:"host,omitempty"` // "" for all
	Name string `json:"name"`
}

func addCertNames(o *initOptions, list string) error {
	if list == "none" {
		o.certNames = []certName{}
		return nil
	}
	bad := &usage.BadValue{Problem: "must list host names or IP addresses, each alone or as HOST=NAME, or be none"}
	for _, entry := range splitList(strings.ToLower(list)) {
		n := certName{Name: canonicalHost(entry)}
		if host, name, found := strings.Cut(entry, "="); found {
			n = certName{canonicalHost(host), canonicalHost(name)}
		}
		ip, err := netip.ParseAddr(n.Name)
		if entry[0] == '=' || ip.Zone() != "" || (err != nil && !hostPattern.MatchString(n.Name)) {
			return bad
		}
		o.certNames = append(o.certNames, n)
	}
	if o.certNames == nil {
		return bad
	}
	return nil
}

func canonicalHost(name string) string {
	if ip, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return ip.String()
	}
	return name
}

// certNamesOf returns the requested names of one host, sorted.
func certNamesOf(all []certName, host string) (names []string) {
	for _, n := range all {
		if n.Host == "" || n.Host == host {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// certRequest says whether a host needs a new certificate, and for what.
type certRequest struct {
	host      string
	renew     bool
	requested []string // by --cert-names
	addresses []string
}

// requestCertificates applies --cert-names, and returns a request for each host. It looks up only those that get a new certificate.
func (p *project) requestCertificates(o *initOptions) ([]certRequest, error) {
	former := p.CertNames
	if o.certNames != nil {
		if !p.TLS || o.certs != "" {
			return nil, errors.New("--cert-names is for the certificates that kvorum init issues, and excludes --no-tls and --certs")
		}
		p.CertNames = o.certNames
	}
	for _, n := range o.certNames {
		if n.Host != "" && p.index(n.Host) < 0 {
			return nil, fmt.Errorf("--cert-names has a name for %s, which is not one of the hosts", n.Host)
		}
	}
	return topology.AskAll(p.Hosts, func(m member) certRequest {
		r := certRequest{host: m.Name, requested: certNamesOf(p.CertNames, m.Name)}
		if !p.TLS || o.certs != "" {
			return r
		}
		id, missing := readIdentity(directory{path: filepath.Join(o.dir, m.Name)})
		wasRequested := certNamesOf(former, m.Name)
		r.renew = missing != nil || o.renew || o.rotateCA == issueFromNewCA || !slices.Equal(r.requested, wasRequested)
		if !r.renew || m.isIP() {
			return r
		}
		r.addresses = lookupAddresses(o.lookup, m.Name)
		if !slices.ContainsFunc(r.addresses, isRemoteAddress) { // a renewal without DNS must not lock clients out
			kept := slices.DeleteFunc(id.addresses(), func(ip string) bool { return !isRemoteAddress(ip) || slices.Contains(wasRequested, ip) })
			r.addresses = append(r.addresses, kept...)
		}
		return r
	}), nil
}

func lookupAddresses(lookup resolve.LookupFunc, host string) (addresses []string) {
	if lookup == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, _ := lookup(ctx, host) // describeCertificates tells of a host without addresses
	for _, ip := range ips {
		addresses = append(addresses, ip.Unmap().WithZone("").String())
	}
	return addresses
}

// isRemoteAddress reports whether another machine can connect to a name without DNS. On Debian, a host's own name is 127.0.1.1.
func isRemoteAddress(name string) bool {
	ip, err := netip.ParseAddr(name)
	return err == nil && !ip.IsLoopback()
}

// addresses returns those of the certificate, if it can be read.
func (i identity) addresses() (list []string) {
	if pair, err := tls.X509KeyPair([]byte(i.cert), []byte(i.key)); err == nil {
		for _, ip := range pair.Leaf.IPAddresses {
			list = append(list, ip.String())
		}
	}
	return list
}

// furtherNames returns what the certificate has besides the host's name.
func (r certRequest) furtherNames() []string {
	names := slices.Concat(r.requested, r.addresses)
	slices.Sort(names)
	return slices.Compact(names)
}

func describeCertificates(out io.Writer, requests []certRequest) {
	var lacking []string
	for _, r := range requests {
		if !r.renew {
			continue
		}
		names := r.furtherNames()
		if len(names) > 0 {
			fmt.Fprintf(out, "The new certificate of %s is also valid for %s.\n", r.host, strings.Join(names, ", "))
		}
		if !(member{Name: r.host}).isIP() && !slices.ContainsFunc(names, isRemoteAddress) {
			lacking = append(lacking, r.host)
		}
	}
	if len(lacking) > 0 {
		fmt.Fprintf(out, "Found no network address for the certificates of %s. If clients connect by address, as Redisson does, add --cert-names %s=ADDRESS,...\n",
			strings.Join(lacking, ", "), lacking[0])
	}
}

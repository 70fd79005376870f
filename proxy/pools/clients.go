package pools

import (
	"fmt"
	"strings"
)

// TLS are the files with which one side of a pool encrypts its connections.
type TLS struct {
	CertFile, KeyFile string // the proxy's own certificate
	CAFile            string // authorities by which the certificates of the other side must be signed
}

// addCertificate reads CERTFILE KEYFILE.
func (p *Pool) addCertificate(v string) string {
	files := strings.Fields(v)
	if len(files) != 2 {
		return fmt.Sprintf("%q must be the file of a certificate and that of its key, like: shop.crt shop.key", v)
	}
	p.MoreCerts = append(p.MoreCerts, TLS{CertFile: files[0], KeyFile: files[1]})
	return ""
}

// Limits hold for all clients of a user together; 0 means no limit.
type Limits struct {
	Clients        int
	RequestsPerSec int
	RequestBytes   int // size of one request
}

// addLimits reads USER clients=N requests_per_second=N request_bytes=N, where any two of the limits may be left out.
func (p *Pool) addLimits(v string) string {
	const form = "%q must be a user and its limits, like: shop clients=100 requests_per_second=5000 request_bytes=1000000"
	words := strings.Fields(v)
	if len(words) < 2 {
		return fmt.Sprintf(form, v)
	}
	if _, has := p.UserLimits[words[0]]; has {
		return fmt.Sprintf("the user %s has two lines: write all its limits in one", words[0])
	}
	var limits Limits
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		to := map[string]*int{"clients": &limits.Clients, "requests_per_second": &limits.RequestsPerSec, "request_bytes": &limits.RequestBytes}[name]
		if to == nil || number(to, value) != "" {
			return fmt.Sprintf(form, v)
		}
	}
	if p.UserLimits == nil {
		p.UserLimits = map[string]Limits{}
	}
	p.UserLimits[words[0]] = limits
	return ""
}

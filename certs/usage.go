package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Outgoing is the certificate that a server or a tool presents on the connections that it makes.
//
// Some CAs renew a certificate without the extended key usage clientAuth. Clients accept it, but other servers reject it, and that shows
// only when a link is next made: usually in a failover. So the last one with that usage serves until it expires.
type Outgoing struct {
	configured *tls.Certificate
	usable     *tls.Certificate // the newest one with clientAuth; nil if there has been none
	requested  *atomic.Bool     // shared by all renewals
}

// newOutgoing returns the successor of former, which may be nil.
func newOutgoing(configured *tls.Certificate, former *Outgoing) *Outgoing {
	o := &Outgoing{configured: configured, requested: new(atomic.Bool)}
	if former != nil {
		o.usable, o.requested = former.usable, former.requested
	}
	if allowsClientAuth(configured.Leaf) {
		o.usable = configured
	}
	return o
}

func allowsClientAuth(c *x509.Certificate) bool {
	unrestricted := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
	return unrestricted || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
}

// LacksClientAuth reports whether the configured certificate is not valid for clients.
func (o *Outgoing) LacksClientAuth() bool { return o.usable != o.configured }

// Requested reports whether another server has asked for a certificate since the start.
func (o *Outgoing) Requested() bool { return o.requested.Load() }

// FormerLeft returns for how much longer a former certificate takes the place of the configured one; 0 if none does.
func (o *Outgoing) FormerLeft() time.Duration {
	if !o.LacksClientAuth() || o.usable == nil {
		return 0
	}
	return max(time.Until(o.usable.Leaf.NotAfter), 0)
}

// Warning returns a line for the log if the configured certificate lacks clientAuth, and otherwise "".
func (o *Outgoing) Warning() string {
	if !o.LacksClientAuth() {
		return ""
	}
	return o.describeUnfit() + " Reissue it, or set tls-client-cert-file and tls-client-key-file."
}

// describeUnfit says that the configured certificate lacks clientAuth, and what follows from that.
func (o *Outgoing) describeUnfit() string {
	effect := "Servers that ask for a client certificate reject it."
	if o.FormerLeft() > 0 {
		effect = "These connections keep the former certificate until a restart, or until it expires on " +
			o.usable.Leaf.NotAfter.UTC().Format(time.DateTime) + "."
	}
	return fmt.Sprintf("The certificate for connections to other servers (serial %s) lacks the extended key usage clientAuth. %s",
		o.configured.Leaf.SerialNumber.Text(16), effect)
}

// present is the GetClientCertificate of a tls.Config. It returns a certificate even if the other side names only CAs that have not
// signed it.
func (o *Outgoing) present(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	o.requested.Store(true)
	if o.FormerLeft() == 0 {
		return o.configured, nil
	}
	caReplaced := request.SupportsCertificate(o.usable) != nil && request.SupportsCertificate(o.configured) == nil
	if caReplaced { // not every peer checks the usage
		return o.configured, nil
	}
	return o.usable, nil
}

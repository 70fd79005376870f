package survey

import (
	"crypto/x509"
	"slices"
	"time"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

const (
	certificateNoteSec    = 30 * 24 * 60 * 60
	certificateProblemSec = 7 * 24 * 60 * 60
	// certificateEvery is how often a probe reconnects to see whether a certificate that INFO does not describe has been renewed.
	certificateEvery = 15 * time.Second
)

// expiry says how near a certificate is to its end.
type expiry uint8

const (
	distant expiry = iota
	near           // a note
	urgent         // a problem
	expired
)

// expiryOf assesses a certificate. A short-lived one is always in its last week, and overdue only in the last tenth of its life.
func expiryOf(c nodeinfo.Certificate) expiry {
	switch {
	case c == nodeinfo.Certificate{}, c.LeftSec > certificateNoteSec:
		return distant
	case c.LeftSec == 0:
		return expired
	case c.LeftSec <= min(certificateProblemSec, c.LifetimeSec/10):
		return urgent
	}
	return near
}

func periodOf(c *x509.Certificate) nodeinfo.Certificate {
	return nodeinfo.Certificate{
		LeftSec: int64(max(time.Until(c.NotAfter), 0).Seconds()), LifetimeSec: int64(c.NotAfter.Sub(c.NotBefore).Seconds()),
	}
}

// readCertificate takes the server's certificate from the handshake if INFO lacks it, as that of Sentinels, proxies and Redis does. It
// reports whether a new handshake is due.
func (p *probe) readCertificate(r *report) (reconnect bool) {
	if p.proxy { // it repeats the INFO of a master
		r.info.Certificates = nodeinfo.Certificates{}
	}
	own := &r.info.Certificates.Server
	if p.conn.Certificate == nil || own.LifetimeSec > 0 {
		return false
	}
	*own = periodOf(p.conn.Certificate)
	return expiryOf(*own) != distant && time.Since(p.dialedAt) > certificateEvery
}

// expiring returns the nodes with a certificate of their own, or of a CA, at some stage, and the day on which the first one ends.
func (d *diagnosis) expiring(stage expiry, ofCA bool) (nodes []*Node, ends string) {
	leftSec := int64(certificateNoteSec)
	for _, n := range d.Where((*Node).answers) {
		all := n.member.info.Certificates
		checked := []nodeinfo.Certificate{all.Server, all.Client}
		if ofCA {
			checked = []nodeinfo.Certificate{all.CA}
		}
		for _, c := range checked {
			if expiryOf(c) == stage {
				nodes, leftSec = append(nodes, n), min(leftSec, c.LeftSec)
			}
		}
	}
	return nodes, d.dayIn(leftSec)
}

// rejectedCertificates finds servers that run, but to which nobody can connect. A bundle may keep an expired CA that nothing depends on,
// so only a handshake tells whether that matters.
func (d *diagnosis) rejectedCertificates() {
	connected, _ := d.expiring(expired, false)
	if nodes := append(d.Where(func(n *Node) bool { return n.member.silence.Expired }), connected...); len(nodes) > 0 {
		d.add(Bad, nodes[0], text.Say("problem.cert.expired", hostsOf(nodes)), nodes[0].Reason).concerns(nodes)
	}
	if nodes := d.Where(func(n *Node) bool { return n.member.silence.Untrusted }); len(nodes) > 0 {
		d.add(Bad, nodes[0], text.Say("problem.cert.untrusted", hostsOf(nodes)), nodes[0].Reason).concerns(nodes)
	}
}

// certificates reports the certificates at a stage: once for those of all hosts, and once for their CAs.
func (d *diagnosis) certificates(stage expiry, level string) {
	if nodes, ends := d.expiring(stage, false); nodes != nil {
		d.add(level, nil, text.Say("problem.cert.expiring", hostsOf(nodes), ends), "")
	}
	if nodes, ends := d.expiring(stage, true); nodes != nil {
		d.add(level, nil, text.Say("problem.cert.ca", hostsOf(nodes), ends), "")
	}
}

// clientUsage reports certificates for links that lack clientAuth, if they have a level. They are a problem once a server has been asked
// for its certificate, and until then a note.
func (d *diagnosis) clientUsage(level string) {
	var kept, rejected []*Node
	var leftSec []int64
	deserved := Note
	for _, n := range d.Where((*Node).answers) {
		unfit := n.member.info.Certificates.NoClientAuth
		if unfit == nil {
			continue
		}
		if unfit.Requested {
			deserved = Warning
		}
		if unfit.FormerLeftSec > 0 {
			kept, leftSec = append(kept, n), append(leftSec, unfit.FormerLeftSec)
		} else {
			rejected = append(rejected, n)
		}
	}
	if level != deserved {
		return
	}

	if rejected != nil {
		d.add(level, rejected[0], text.Say("problem.cert.usage", list(addressesOf(rejected))), "").concerns(rejected)
	}
	if kept != nil {
		d.add(level, kept[0], text.Say("problem.cert.kept", list(addressesOf(kept)), d.dayIn(slices.Min(leftSec))), "")
	}
}

// dayIn returns the date some seconds after the overview.
func (p *Overview) dayIn(seconds int64) string {
	return time.UnixMilli(p.AtMs + 1000*seconds).UTC().Format(time.DateOnly)
}

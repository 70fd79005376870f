package server

import (
	"fmt"
	"time"
)

// certificateField is a row about one of the certificates in use: its serial number, or how many seconds
// are left. kind and what are parts of the row's name.
func certificateField(kind, what string) field {
	return field{"tls_" + kind + "_cert_" + what, func(r *report) any {
		for _, end := range r.s.front.Sockets.Certificates() {
			if end.Kind != kind {
				continue
			}
			switch what {
			case "serial":
				return end.Serial
			case "lifetime_seconds":
				return int64(end.Lifetime / time.Second)
			}
			return int64(max(time.Until(end.At), 0) / time.Second)
		}
		return nil
	}}
}

// unfitCertificate describes a certificate for links that lacks clientAuth; nil if there is none.
func (r *report) unfitCertificate() any {
	unfit := r.s.front.Sockets.UnfitClientCertificate()
	if unfit == nil {
		return nil
	}
	return fmt.Sprintf("requested=%d,former_expires_in_seconds=%d", oneIf(unfit.Requested()), int64(unfit.FormerLeft()/time.Second))
}

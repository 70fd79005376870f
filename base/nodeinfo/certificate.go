package nodeinfo

// Certificates are those that a server uses for TLS.
type Certificates struct {
	Server, Client Certificate
	CA             Certificate // the trusted one that expires first

	NoClientAuth *NoClientAuth // nil unless Client lacks that usage, and links need it
}

// NoClientAuth describes a certificate for links that lacks the extended key usage clientAuth.
type NoClientAuth struct {
	Requested     bool  // another server has asked for a certificate
	FormerLeftSec int64 // for how long links still use a former certificate
}

func parseNoClientAuth(value string) *NoClientAuth {
	pairs := Pairs(value)
	return &NoClientAuth{Requested: pairs["requested"] == "1", FormerLeftSec: number(pairs["former_expires_in_seconds"])}
}

// Certificate is the period in which a certificate is valid.
type Certificate struct {
	LeftSec     int64 // 0 if it has expired, or is not known
	LifetimeSec int64 // 0 if it is not known
}

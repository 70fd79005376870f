package nodeinfo

// Certificates are those that a server uses for TLS.
type Certificates struct {
	Server, Client Certificate
	CA             Certificate // the trusted one that expires first
}

// Certificate is the period in which a certificate is valid.
type Certificate struct {
	LeftSec     int64 // 0 if it has expired, or is not known
	LifetimeSec int64 // 0 if it is not known
}

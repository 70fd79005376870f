package restore

import (
	"io"

	"kvorum/config"
)

// These steps concern a server that systemd runs.

func PrepareStop(cfg *config.Config) error {
	return (&service{cfg: cfg, out: io.Discard}).prepareStop(&data{})
}

func CheckLoaded(cfg *config.Config) error {
	d, err := newData(cfg)
	if err != nil {
		return err
	}
	return (&service{cfg: cfg}).checkLoaded(d)
}

// ServerIn is serverIn, for tests.
var ServerIn = serverIn

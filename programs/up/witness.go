package up

// With --witness, a master has one replica, and the third Sentinel stands for a host without data. --sync adds the witness server.

import (
	"cmp"
	"fmt"
)

func (d *deployment) witnessPort() int { return d.Port + d.Masters + d.Replicas }

func (d *deployment) witnessDirective() string {
	return fmt.Sprintf("min-sync-witness %s:%d", host, d.witnessPort())
}

func witnessConfig(s *spec) string {
	return text([]string{writtenOnce, "bind " + host, "port " + s.name(), "witness yes", `save ""`, "io-threads 1"})
}

// witnessLogin returns the directives by which the witness admits a data server. It gets none of the user's, which are about data.
func witnessLogin(server *node) []string {
	cfg := server.nextConfig()
	args := []string{"--requirepass", cfg.String("requirepass")}
	if user := cmp.Or(cfg.String("masteruser"), "default"); user != "default" {
		args = append(args, "--user", user, "on", passwordRule(cfg.String("masterauth")), "+replconf", "+ping")
	}
	return args
}

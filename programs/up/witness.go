package up

// With --witness, a master has one replica, and the third Sentinel stands for a host without data. A synchronous deployment
// also has the witness server.

import "cmp"

func (d *deployment) witnessPort() int { return d.Port + d.Masters + d.Replicas }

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

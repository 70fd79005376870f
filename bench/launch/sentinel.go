//go:build linux

package launch

import (
	"context"
	"os"
	"path/filepath"
)

// StartSentinelWith starts a Sentinel with some lines of configuration.
func StartSentinelWith(ctx context.Context, p Program, conf string) (*Server, error) {
	return StartProcess(ctx, p, func(port, dir string) ([]string, error) {
		file := filepath.Join(dir, "sentinel.conf")
		text := "bind 127.0.0.1\nport " + port + "\ndir " + dir + "\n" + conf
		args := []string{file, "--sentinel"}
		if !p.IsRedis() {
			args = []string{"sentinel", file}
		}
		return args, os.WriteFile(file, []byte(text), 0o644)
	})
}

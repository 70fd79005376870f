//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

// With the MTU of loopback, a new socket takes megabytes in one write, which hides the cost of large requests and replies that
// have to wait. So large values are measured in a network namespace whose loopback has the MTU of Ethernet.

const (
	ethernetMTU     = 1500
	largeValuesName = "large-values"
)

// needsEthernet reports whether the section cannot be measured in the network of this process.
func (s section) needsEthernet() bool {
	loopback, err := net.InterfaceByName("lo")
	return s.name == largeValuesName && err == nil && loopback.MTU != ethernetMTU
}

// updateOverEthernet runs this program again for one section, in a new network namespace.
func updateOverEthernet(ctx context.Context, s section) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	script := fmt.Sprintf(`ip link set lo up mtu %d && exec "$0" "$@"`, ethernetMTU)
	args := slices.Concat([]string{"--net", "sh", "-c", script, self}, os.Args[1:], []string{"-run", "^" + s.name + "$"})
	if os.Geteuid() != 0 {
		args = slices.Insert(args, 0, "--map-root-user")
	}
	cmd := exec.CommandContext(ctx, "unshare", args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it must stop its servers
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("in a network namespace (needs unshare, ip, and root or user namespaces): %w", err)
	}
	return nil
}

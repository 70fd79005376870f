package host

import (
	"io"
	"os"
	"path/filepath"

	"kvorum/base/vnet"
	"kvorum/client/resolve"
)

// Virtual is a host of a test. The services' user is the one who runs the test.
type Virtual struct {
	Root    string                                           // the directory that stands for /
	Exec    func(words ...string) (output string, err error) // stands for systemctl and runuser
	Network vnet.Host                                        // nil for the operating system's
}

// Run is Main on v.
func (v Virtual) Run(args []string, out io.Writer) error {
	m := machine{
		root: root(v.Root), binary: packageBinary, exec: v.Exec, resolver: resolve.On(v.Network),
		user: func() (*owner, error) { return &owner{os.Getuid(), os.Getgid()}, nil },
	}
	return run(args, func() (machine, error) { return m, nil }, out)
}

// InitVirtual is Init for hosts whose Root is the directory with their name in roots. That of application hosts is called app_proxy.
func InitVirtual(args []string, roots string, out io.Writer) error {
	o, err := parseInit(args)
	if err != nil {
		return err
	}
	return initialize(o, func(host string) root { return root(filepath.Join(roots, host)) }, out)
}

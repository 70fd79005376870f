//go:build portable

package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"kvorum/programs/apply"
	"kvorum/programs/host"
)

// Apply runs kvorum apply --yes, without ssh. The hosts in off are unreachable.
func (l *Lab) Apply(off ...*Host) (output string, err error) {
	l.Note("kvorum apply")
	connect := func(_ *host.Inventory, name string) (apply.Host, error) {
		if slices.Contains(off, l.Host(name)) {
			return nil, apply.ErrUnreachable
		}
		return login{l.Host(name)}, nil
	}
	var text strings.Builder
	err = apply.Run(apply.Options{Dir: l.Path(""), Yes: true}, connect, nil, io.MultiWriter(&text, l.logOf("operator")))
	return text.String(), err
}

// login is a host as kvorum apply sees it.
type login struct{ *Host }

func (login) Lock() error           { return nil }
func (login) InstallPackage() error { return errors.ErrUnsupported }
func (login) Close()                {}

func (h login) Examine(options ...string) (apply.State, error) {
	s := apply.State{Pending: h.pending}
	var report bytes.Buffer
	if err := h.runTo(&report, append([]string{"examine", h.Source()}, options...)); err != nil {
		return s, err
	}
	err := json.Unmarshal(report.Bytes(), &s.Report)
	return s, err
}

func (h login) Run(_ io.Writer, args ...string) error {
	if args[0] == "host" {
		return h.Host.Run(args[1:]...)
	}
	_, err := h.lab.Tool("%s", strings.Join(args, " "))
	return err
}

func (h login) Record(a apply.Action, pending bool) error {
	h.pending = filter(h.pending, func(other apply.Action) bool { return other != a })
	if pending {
		h.pending = append(h.pending, a)
	}
	return nil
}

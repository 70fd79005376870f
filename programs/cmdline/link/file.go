package link

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/config"
)

// A connection file has lines "name value" in the syntax of kvorum.conf. The names are address, proxy, and the long options without their dashes.

const fileBytesMax = 1 << 20

var fileFields = slices.Concat([]field{userField, passwordField, masterField}, sentinelFields, tlsFields)

// name returns the name of a field in a file.
func (f field) name() string {
	_, long, _ := strings.Cut(f.names, "--")
	return strings.Fields(long)[0]
}

// Text returns the lines of a connection file. Paths are written as they are; relative ones begin in the file's directory.
func (c Connection) Text() string {
	var b strings.Builder
	line := func(name, value string) {
		quoted := string(quote.Append(nil, value))
		if len(quoted) > len(value)+2 || strings.ContainsAny(value, " '#") {
			value = quoted
		}
		b.WriteString(name + " " + value + "\n")
	}
	for _, address := range c.Addresses {
		line("address", address)
	}
	for _, address := range c.Proxies {
		line("proxy", address)
	}
	for _, f := range fileFields {
		switch {
		case f.flag != nil && *f.flag(&c):
			line(f.name(), "yes")
		case f.text != nil && *f.text(&c) != "":
			line(f.name(), *f.text(&c))
		}
	}
	return b.String()
}

// ReadFile reads a connection file. The paths in the result are absolute. Errors name the file and the line, and no password.
func ReadFile(path string) (Connection, error) {
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return Connection{}, err
	}
	text, err := vfs.ReadLimited(path, fileBytesMax)
	if err != nil {
		return Connection{}, Redact(fmt.Errorf("cannot read the connection file %s: %s", path, logx.Reason(err)))
	}
	if len(text) == 0 && path != os.DevNull { // a copy that has failed must not lead to the default server
		return Connection{}, fmt.Errorf("the connection file %s is empty", path)
	}
	var o Options
	for i, line := range strings.Split(string(config.Decode(text)), "\n") {
		err := o.readLine(strings.Trim(line, " \t\r\v\f"), dir)
		if err != nil {
			return Connection{}, fmt.Errorf("connection file %s, line %d: %w", path, i+1, err)
		}
	}
	if o.CheckTLS() != nil {
		return Connection{}, fmt.Errorf("connection file %s: its TLS options need the line \"tls yes\"", path)
	}
	o.ResolveURIs()
	return o.Connection, nil
}

// readLine applies a line of a file in the directory dir.
func (o *Options) readLine(line, dir string) error {
	if problem := config.CheckDirective(line); problem != "" {
		return errors.New(problem)
	}
	if line == "" || line[0] == '#' {
		return nil
	}
	first := strings.Fields(line)[0]
	name := strings.ToLower(first)
	var f field
	if at := slices.IndexFunc(fileFields, func(f field) bool { return slices.Contains(strings.Fields(f.names), "--"+name) }); at >= 0 {
		f = fileFields[at]
	} else if name != "address" && name != "proxy" {
		return unknownName()
	}
	value, ok := readValue(line[len(first):], f.isSecret())
	switch {
	case !ok:
		return fmt.Errorf("%s takes one value. Put it in quotes if it has spaces, and a comment on a line of its own", name)
	case name == "address":
		return o.Add(value)
	case name == "proxy":
		if t, ok := plainAddress(value); !ok || t.Host == "" || t.Socket != "" {
			return errors.New("proxy must be HOST:PORT")
		}
		o.Proxies = append(o.Proxies, value)
	case f.flag != nil:
		on := strings.EqualFold(value, "yes")
		if !on && !strings.EqualFold(value, "no") {
			return fmt.Errorf("%s must be yes or no", name)
		}
		*f.flag(&o.Connection) = on
	case f.isPath() && value != "" && !filepath.IsAbs(value):
		*f.text(&o.Connection) = filepath.Join(dir, value)
	default:
		*f.text(&o.Connection) = value
	}
	return nil
}

// readValue returns the one word of a text. A comment may follow it, except after a password, of which the # may be a part.
func readValue(text string, secret bool) (value string, ok bool) {
	words, ok := quote.Words(text)
	commented := len(words) > 1 && strings.HasPrefix(words[1], "#") && !secret
	if !ok || len(words) != 1 && !commented {
		return "", false
	}
	return words[0], true
}

// unknownName does not quote the name, which may be "password=…".
func unknownName() error {
	names := []string{"address", "proxy"}
	for _, f := range fileFields {
		names = append(names, f.name())
	}
	return errors.New("expected a name, a space and a value. The names are " + strings.Join(names, ", "))
}

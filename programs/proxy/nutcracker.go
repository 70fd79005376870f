package proxy

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/usage"

	"kvorum/programs/proxy/member"
	"kvorum/proxy"
)

// Scripts of operators read what nutcracker prints, and expect its files. This file has what they rely on.

// isNutcracker reports whether the operator has called the program by the name nutcracker.
func isNutcracker(name string) bool { return strings.HasSuffix(name, page.Alias) }

// show prints what an option such as --help asks for. Under the name nutcracker the text goes to standard error, as there.
func show(option usage.Shown, name, version string, out, problems io.Writer) {
	if isNutcracker(name) {
		out = problems
	}
	switch {
	case option == "--default-config":
		fmt.Fprint(out, member.DefaultText())
	case option == "--version" && isCodisProxy(name):
		fmt.Fprintf(out, "version: kvorum %s, in the place of Codis 3.2\ncompile: %s %s/%s\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	case option != "--help" || isNutcracker(name):
		fmt.Fprintf(out, "This is nutcracker-0.5.0\nkvorum %s serves in its place\n\n", version)
	}
	switch option {
	case "--help":
		fmt.Fprint(out, Page().Help("All options: kvorum help proxy."))
	case "--describe-stats":
		fmt.Fprint(out, statsDescription)
	}
}

// statsDescription has the counters of the statistics port, in the form and the order in which nutcracker describes them.
const statsDescription = `pool stats:
  client_eof          "connections that clients have closed"
  client_err          "client connections closed after an invalid request"
  client_connections  "connections of clients that are open"
  server_ejects       "how often a server was ejected"
  forward_error       "requests that could not be sent to a server"
  fragments           "always 0, as in twemproxy"

server stats:
  server_eof          "connections that the server has closed"
  server_err          "connections closed after an error"
  server_timedout     "connections that were closed because a reply was late"
  server_connections  "connections that are open"
  server_ejected_at   "when the server was ejected last, in microseconds since 1970"
  requests            "requests that were sent"
  request_bytes       "bytes of the requests that were sent"
  responses           "replies that have come"
  response_bytes      "bytes of the replies that have come"
  in_queue            "requests that wait for a connection"
  in_queue_bytes      "bytes of the requests that wait for a connection"
  out_queue           "requests that wait for their replies"
  out_queue_bytes     "bytes of the requests that wait for their replies"
`

// printFailure prints why the program ends. After a failed check of the file, nutcracker's verdict is the last line. o may be nil.
func (o *options) printFailure(name string, err error, problems io.Writer) {
	fmt.Fprintf(problems, "%s: %v\n", name, err)
	if o != nil && o.test && isNutcracker(name) {
		fmt.Fprintf(problems, "%s: configuration file '%s' syntax is invalid\n", name, o.file)
	}
}

// useDebianFiles gives a proxy with Debian's configuration the log and the pid file of Debian's nutcracker, unless the options name others.
// Debian's start script relies on both. A file whose directory does not exist is left out. root is the root of the file system.
func (o *options) useDebianFiles(root string) {
	if filepath.Dir(o.file) != filepath.Join(root, "etc/nutcracker") {
		return
	}
	for name, option := range map[string]*string{"var/log/nutcracker/nutcracker.log": &o.log, "run/nutcracker/nutcracker.pid": &o.pidFile} {
		path := filepath.Join(root, name)
		if _, err := os.Stat(filepath.Dir(path)); err == nil && *option == "" {
			*option = path
		}
	}
}

// logUnused writes a line to the log for each pool with directives of nutcracker that have no effect here.
func logUnused(list []proxy.PoolOptions, log *logx.Logger) {
	for i := range list {
		if o := &list[i]; o.Unused != nil {
			log.Noticef("Pool %s: these directives have no effect: %s", o.Name, strings.Join(o.Unused, ", "))
		}
	}
}

// databaseWarnings returns a line for each pool whose keys twemproxy has kept in another database than the file says.
//
// COMPAT: proxy-database: twemproxy sends SELECT before AUTH, and goes on when the server refuses SELECT.
func databaseWarnings(list []proxy.PoolOptions) (lines []string) {
	for i := range list {
		if o := &list[i]; o.DB != 0 && o.Access.Password != "" && o.Access.User == "" {
			lines = append(lines, fmt.Sprintf("Pool %s uses database %d. With redis_auth, twemproxy cannot select a database and uses number 0: "+
				"if the keys are to be those that twemproxy has written, remove redis_db", o.Name, o.DB))
		}
	}
	return lines
}

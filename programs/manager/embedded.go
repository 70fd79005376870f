package manager

import (
	"context"
	"io"
	"strings"

	"kvorum/client"
)

// Run carries out a command line for another program, which shows the dry run to its user and asks by itself. Questions about what
// a dry run shows are answered with yes, all others with no. Only login counts, no variable of the environment. The end of ctx has
// the effect of Ctrl-C on moving slots, and ends waits for nodes. Several goroutines may write to out. Run reports whether the command has succeeded.
func Run(ctx context.Context, args []string, login client.Dialer, out io.Writer) bool {
	_, ok := runEmbedded(ctx, args, login, out)
	return ok
}

func runEmbedded(ctx context.Context, args []string, login client.Dialer, out io.Writer) (*session, bool) {
	name, words, o, err := parse(args)
	s := embedded(o, login, out)
	s.stop, s.interrupted = ctx.Done(), ctx.Err
	if err == nil {
		err = s.run(name, words)
	}
	s.close()
	if err != nil {
		s.report(err)
	}
	return s, err == nil
}

// SaveData saves the data of any server in an RDB file, as backup does for each master of a cluster. The end of ctx stops it.
func SaveData(ctx context.Context, address string, login client.Dialer, path string, out io.Writer) error {
	n, err := parseAddress(address)
	if err != nil {
		return err
	}
	s := embedded(nil, login, out)
	s.stop = ctx.Done()
	return s.fetchRDB(n, path)
}

// embedded returns a session without a terminal. o may be nil.
func embedded(o *options, login client.Dialer, out io.Writer) *session {
	if o == nil {
		o = &options{}
	}
	o.user, o.password, o.login, o.tls, o.yes = login.User, login.Password, login.Authenticates(), login.TLS, true
	o.connName = login.Name
	s := &session{console: newConsole(strings.NewReader(""), out, out), options: o, covers: true}
	s.colors = false
	return s
}

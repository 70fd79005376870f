package restore

import (
	"errors"
	"net"
	"strconv"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/programs/kube/health"
)

// askInfo returns INFO of the server.
func (s *service) askInfo() (info nodeinfo.Status, err error) {
	err = s.withServer(func(c *wire.Conn) (err error) {
		info, err = client.AskStatus(c.Do, "default")
		return err
	})
	return info, err
}

// withServer calls use with a connection to the server.
func (s *service) withServer(use func(*wire.Conn) error) error {
	own := health.NoteOf(s.cfg)
	if own.TLS != nil {
		own.TLS.Insecure = true // the server is the one of this configuration, whoever has signed its certificate
	}
	return s.withLogins(own, use)
}

// withReplica calls use with a connection to one of the server's replicas.
func (s *service) withReplica(address string, use func(*wire.Conn) error) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	at := health.Note{Host: host, Access: health.AccessOf(s.cfg)}
	at.Port, err = strconv.Atoi(port)
	if err != nil {
		return err
	}
	return s.withLogins(at, use)
}

// withLogins tries credentials while a server refuses: the user's, the password of clients, and those of replication.
func (s *service) withLogins(at health.Note, use func(*wire.Conn) error) (err error) {
	type login struct{ user, password string }
	var logins []login
	if s.login.Password != "" {
		logins = append(logins, login{s.login.User, s.login.Password})
	}
	logins = append(logins, login{"", at.Password})
	if password := s.cfg.String("masterauth"); password != "" {
		logins = append(logins, login{s.cfg.String("masteruser"), password})
	}
	for _, l := range logins {
		at.User, at.Password = l.user, l.password
		err = withConn(at, use)
		if !client.IsReply(err) {
			break
		}
	}
	return err
}

func withConn(at health.Note, use func(*wire.Conn) error) error {
	c, err := at.Dial(at.Host)
	if err != nil {
		return err
	}
	defer c.Close()
	return use(c)
}

var errSaveFailed = errors.New("BGSAVE has failed; the server's log says why")

// saveSnapshot has the server save its present data, and waits for that.
func (s *service) saveSnapshot() error {
	return s.withServer(func(c *wire.Conn) error {
		failed, err := c.Save()
		if failed {
			return errSaveFailed
		}
		return err
	})
}

package move

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/resp"
)

// An old server is made to refuse clients in three steps, by commands that Redis has had since version 2.8:
//
//	RefuseWrites   it wants more replicas than it has            NOREPLICAS; its replicas go on getting the stream
//	Freeze         it is the replica of a master that is none    READONLY, also for scripts of Redis before 7.0
//	RefuseReads    it does not serve stale data                  MASTERDOWN
//
// The import writes none of this to the server's file. A Sentinel or Codis that changes the server's role does: see Unfence.

const (
	minReplicas = "min-slaves-to-write"
	maxLag      = "min-slaves-max-lag"
	readOnly    = "slave-read-only"
	serveStale  = "slave-serve-stale-data"

	defaultLag = "10"

	tooMany = "1000000" // value of minReplicas, by which a server that refuses is known
	// Nobody can listen on port 0.
	noMasterHost, noMasterPort = "127.0.0.1", "0"
)

// Settings are the values that an old server had before it was made to refuse, by the names of their directives, and the notes of owner.go.
type Settings map[string]string

// ReadSettings returns the settings of a server. It sets each one to its own value, so that a server that does not allow this says so now.
// mark is the import's result of NewMark.
func ReadSettings(d client.Sender, mark string) (Settings, error) {
	info, err := client.AskStatus(d, "server")
	if err != nil {
		return nil, err
	}
	all := Settings{markNote: mark, processNote: info.RunID}
	for _, name := range []string{minReplicas, maxLag, readOnly, serveStale} {
		value, err := setting(d, name)
		if err != nil {
			return nil, err
		}
		if _, err := d.Call("CONFIG", "SET", name, value); err != nil {
			return nil, err
		}
		all[name] = value
	}
	if all[minReplicas] == tooMany {
		return nil, fmt.Errorf("it refuses writes since a cutover: %s is %s. If that was aborted, run its import with --resume and without --dry-run",
			minReplicas, tooMany)
	}
	if isMark(all[maxLag]) { // left by a return by hand
		all[maxLag] = defaultLag
	}
	v, err := d.Call("COMMAND", "INFO", "SLAVEOF")
	if err == nil && len(v.Elems) == 1 && len(v.Elems[0].Elems) == 0 {
		return nil, errors.New("it has no command SLAVEOF")
	}
	return all, nil
}

func setting(d client.Sender, name string) (string, error) {
	value, known, err := client.AskSetting(d, name)
	if !known {
		return "", errors.Join(err, fmt.Errorf("it does not tell its directive %s", name))
	}
	return value, nil
}

// Fence makes an old server refuse clients for one attempt of an import, and can take this back without reading the entry. Any goroutine
// may use it.
type Fence struct {
	mu     sync.Mutex
	conn   *client.Conn
	name   string
	was    Settings
	lifted bool
}

// fencePrefix begins the name of the connection of a Fence.
const fencePrefix = "kvorum-fence-"

// ErrLifted says that a server was not made to refuse, because Lift has come first.
var ErrLifted = errors.New("the attempt is over")

// NewFence returns the Fence of an attempt whose entry is not Closing yet. The Fence uses the connection until the caller closes it.
func NewFence(c *client.Conn, attempt string, was Settings) (*Fence, error) {
	f := &Fence{conn: c, name: fencePrefix + attempt, was: was}
	if _, err := c.Call("CLIENT", "SETNAME", f.name); err != nil {
		return f, err
	}
	found, err := refusalAt(c.Do) // an import that raises its fence later ends this connection
	if err == nil && found.isForeign(was[markNote]) {
		err = errForeign
	}
	return f, err
}

// raise does a step of the refusal, unless the Fence is lifted.
func (f *Fence) raise(step func(d client.Sender) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lifted {
		return ErrLifted
	}
	return step(f.conn.Do)
}

// Lift makes the server serve clients again. The import must never ask for Moved in this attempt, neither before nor afterwards.
func (f *Fence) Lift() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.lifted {
		f.lifted = true
		_, _ = Reopen(f.conn, f.was, false, func() bool { return true }) // after an error the proxies and the import reopen the server by the entry
	}
}

// RefuseWrites makes the server refuse writes. The entry must be at the step Closing. First the connections end on which somebody may be
// about to reopen the server because of an earlier entry: those of other fences, and those that Reopen describes.
func (f *Fence) RefuseWrites() error {
	return f.raise(func(d client.Sender) error {
		err := Disconnect(d, func(c map[string]string) bool {
			return c["name"] != f.name &&
				(strings.HasPrefix(c["name"], fencePrefix) || strings.HasPrefix(c["cmd"], "config") || c["cmd"] == "slaveof" || c["cmd"] == "replicaof")
		})
		if err != nil {
			return err
		}
		// The mark also replaces a maxLag of 0, which would turn minReplicas off.
		return together(f.conn, [][]string{{"CONFIG", "SET", maxLag, f.was[markNote]}, {"CONFIG", "SET", minReplicas, tooMany}})
	})
}

// Freeze makes sure that the data of the server do not change any more, and returns an offset of its replication stream behind which no write
// begins. The server may disconnect its replicas.
func (f *Fence) Freeze() (offset int64, err error) {
	err = f.raise(func(d client.Sender) (err error) { offset, err = freeze(d); return err })
	return offset, err
}

// freeze does the work of Fence.Freeze.
//
// Redis before 6.2 puts the MULTI of this function into the stream, and never sends it. No write is so short, so its bytes do not count. A
// transaction before it has the stream select the connection's database.
func freeze(d client.Sender) (offset int64, err error) {
	const multiBytes = int64(len("*1\r\n$5\r\nMULTI\r\n"))
	var v resp.Value
	for _, words := range [][]string{
		{"CONFIG", "SET", readOnly, "yes"}, {"CONFIG", "SET", serveStale, "yes"},
		{"MULTI"}, {"INFO", "cluster"}, {"EXEC"},
		{"MULTI"}, {"INFO", "replication"}, {"SLAVEOF", noMasterHost, noMasterPort}, {"EXEC"},
	} {
		v, err = d.Call(words...)
		if err != nil {
			return 0, err
		}
	}
	if len(v.Elems) != 2 || v.Elems[1].IsError() {
		return 0, fmt.Errorf("it does not become a replica: %s", v.Text())
	}
	info := nodeinfo.Parse(string(v.Elems[0].Str))
	if !info.HasRole() {
		return 0, fmt.Errorf("it does not tell its offset: %s", v.Text())
	}
	return info.Position.Offset - multiBytes, nil
}

// RefuseReads makes the server refuse reads, after Freeze.
func (f *Fence) RefuseReads() error {
	return f.raise(func(d client.Sender) error {
		_, err := d.Call("CONFIG", "SET", serveStale, "no")
		return err
	})
}

// Reopen makes a server serve clients again if it refuses them, and reports whether it did. allowed has to read the entry. It is called
// when RefuseWrites can know the connection by its last command, so a later move ends the connection before its own refusal begins.
// The refusal of another migration is an error. With alone, any refusal ends, and all other clients of the server are disconnected in the
// same moment, whether it refuses them or not.
func Reopen(c *client.Conn, was Settings, alone bool, allowed func() bool) (reopened bool, err error) {
	found, err := refusalAt(c.Do)
	if err != nil {
		return false, err
	}
	if !found.stands() && !alone || !allowed() {
		return false, nil
	}
	if !alone && found.isForeign(was[markNote]) {
		return false, errForeign
	}
	err = restore(c, was, found.frozen, alone)
	return err == nil, err
}

// restore ends the refusal of a server.
func restore(c *client.Conn, was Settings, frozen, alone bool) error {
	var requests [][]string
	add := func(words ...string) { requests = append(requests, words) }
	if alone {
		add("CONFIG", "SET", serveStale, "yes") // otherwise Redis before 6.0 refuses CLIENT
		add("CLIENT", "KILL", "TYPE", "normal")
	}
	if frozen {
		add("SLAVEOF", "NO", "ONE")
	}
	for _, name := range []string{serveStale, readOnly, minReplicas, maxLag} { // the mark goes last
		if value, known := was[name]; known {
			add("CONFIG", "SET", name, value)
		}
	}
	return together(c, requests)
}

// together sends requests in one piece, so that a process which hangs or ends does not leave half of them done.
func together(c *client.Conn, requests [][]string) error {
	var all []byte
	for _, words := range requests {
		all = resp.AppendCommandStrings(all, words...)
	}
	err := c.Send(all)
	for count := len(requests); count > 0 && err == nil; count-- {
		var v resp.Value
		v, err = c.Read()
		err = cmp.Or(err, client.ErrorOf(v))
	}
	return err
}

// Unfence restores the settings of a server that refuses writes although somebody has changed its role since Freeze, and rewrites its
// file, as that somebody has done with the refusal in it. It changes no other server. The entry must say that the keys are in the cluster.
func Unfence(c *client.Conn, was Settings) error {
	found, err := refusalAt(c.Do)
	if err != nil || !found.writes || found.frozen {
		return err
	}
	if was == nil {
		return errors.New("the record does not have its former settings")
	}
	if err := restore(c, was, false, false); err != nil {
		return err
	}
	if _, err := c.Call("CONFIG", "REWRITE"); err != nil && !strings.Contains(err.Error(), "without a config file") {
		return err
	}
	return nil
}

// AwaitWritable waits until a server that has been reopened has the replicas that its own settings ask for, but no longer than timeout.
// Freeze has disconnected them.
func AwaitWritable(d client.Sender, was Settings, timeout time.Duration) {
	wants, _ := strconv.ParseInt(was[minReplicas], 10, 64) // without settings it wants none
	for end := time.Now().Add(timeout); wants > 0 && time.Now().Before(end); time.Sleep(copyingEvery) {
		info, _ := client.AskStatus(d, "replication") // an error has no fields, and the first write tells what is wrong
		if info.GoodReplicas == nil || int64(*info.GoodReplicas) >= wants {
			return
		}
	}
}

// Disconnect ends the connections of a server that match. matches gets the fields of a line of CLIENT LIST.
func Disconnect(d client.Sender, matches func(client map[string]string) bool) error {
	v, err := d.Call("CLIENT", "LIST")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(v.Str)) {
		if fields := client.ClientFields(line); matches(fields) {
			if _, err := d.Call("CLIENT", "KILL", "ID", fields["id"]); err != nil {
				return err
			}
		}
	}
	return nil
}

package cluster

import (
	"strconv"
	"strings"
	"testing"
)

// In a cluster with several databases imported keys keep their databases, also those that clients write meanwhile.
func TestImportKeepsDatabases(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "", fourDatabases...)
	first := c.Masters[0] // serves all keys of this test
	source, _ := standalone(t, true, "--enable-debug-command", "yes")
	put(t, source, []int{0, 1, 3, 7}, "06S", "", 300)
	args := []string{"import", first.address(), "--from", source.address(), "--copy", "--databases"}
	if out, status := manage(t, true, append(args, "all")...); status != 1 || !strings.Contains(out, "has no database 7") || totalKeys(c) != 0 {
		t.Errorf("a database that the cluster lacks: status %d\n%s", status, out)
	}
	converse(t, source, `
		SELECT 7 => +OK
		FLUSHDB => +OK
		SAVE => +OK`)

	put(t, first, []int{2}, "06S", "", 1) // a name that the source has in other databases only
	dir := string(source.Must("CONFIG", "GET", "dir").Elems[1].Str)
	mustManage(t, true, "import", first.address(), "--from-file", dir+"/dump.rdb", "--databases", "1,3")
	awaitSizes(c, "db1:300 db2:1 db3:300", first)
	if out, status := manage(t, true, append(args, "3")...); status != 1 || !strings.Contains(out, "BUSYKEY") {
		t.Errorf("keys that the cluster has: status %d\n%s", status, out)
	}

	first.Must("FLUSHALL")
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- shuffle(source, stop) }()
	c.Until("that a client writes", func() bool { return strings.Contains(source.Ask("INFO", "commandstats"), "cmdstat_move") })
	mustManage(t, true, append(args, "all", "--replace")...) // compares all keys at its end
	close(stop)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	first.Must("FLUSHALL")
	digest := source.Ask("DEBUG", "DIGEST")
	mustManage(t, true, "import", first.address(), "--from", source.address(), "--databases", "all")
	if first.Ask("DEBUG", "DIGEST") != digest || sizes(source) != "" {
		t.Errorf("the cluster has %s, the source %s", sizes(first), sizes(source))
	}
}

// shuffle moves and copies keys between the databases of a server until stop is closed.
func shuffle(n *Node, stop <-chan struct{}) error {
	conn, err := n.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	for i := 0; ; i++ {
		key := "{06S}" + strconv.Itoa(i%300)
		for _, words := range [][]string{
			{"SELECT", strconv.Itoa(i % 4)}, {"COPY", key, key + "copy", "DB", strconv.Itoa(i % 7 % 4), "REPLACE"}, {"MOVE", key, strconv.Itoa((i + 1) % 4)},
		} {
			if _, err := conn.DoChecked(words...); err != nil {
				return err
			}
		}
		select {
		case <-stop:
			return nil
		default:
		}
	}
}

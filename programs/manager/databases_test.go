package manager

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/base/slot"
)

// valkeyNodes play two masters of a cluster of Valkey 9.1.2 with several databases, as far as the manager sees them. A key
// is "DATABASE KEY". A node hears of the other one's claims at once, the worst moment for keys that it still has.
type valkeyNodes struct {
	mu        sync.Mutex
	name      string // end of the nodes' IDs, which tells two clusters apart
	ports     [2]int
	databases [2]int             // cluster-databases
	owner     [2][slot.Count]int // for each node: number of the node that serves a slot, as this node knows it; nobody if the slot is unassigned
	open      [2]map[int]string  // slots that a node moves key by key, as CLUSTER NODES shows them
	keys      [2][slot.Count]map[string]bool
	jobs      [2][]string // replies of GETSLOTMIGRATIONS about one move each, the newest first
}

const nobody = -1

// startValkeyNodes starts the two nodes. The first one serves all slots.
func startValkeyNodes(t *testing.T, databases ...int) *valkeyNodes {
	v := &valkeyNodes{databases: [2]int(databases), open: [2]map[int]string{{}, {}}}
	for node := range v.ports {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		v.ports[node] = listener.Addr().(*net.TCPAddr).Port
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				go v.serve(node, conn)
			}
		}()
	}
	return v
}

// manage runs a command of the manager on the nodes.
func (v *valkeyNodes) manage(command string, words ...string) (out string, status int) {
	var b bytes.Buffer
	status = Main(append([]string{command, fmt.Sprintf("127.0.0.1:%d", v.ports[0]), "--yes"}, words...), strings.NewReader(""), &b, &b)
	return b.String(), status
}

func (v *valkeyNodes) id(node int) string {
	return strings.Repeat(strconv.Itoa(node), 40-len(v.name)) + v.name
}

// serve answers the requests of one connection to a node.
func (v *valkeyNodes) serve(node int, conn net.Conn) {
	defer conn.Close()
	in, database := bufio.NewReader(conn), "0"
	var queued []string // replies of a transaction
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		count, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
		words := make([]string, count)
		for i := range words {
			line, _ = in.ReadString('\n')
			size, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
			text := make([]byte, size+2)
			if _, err := io.ReadFull(in, text); err != nil {
				return
			}
			words[i] = string(text[:size])
		}
		v.mu.Lock()
		reply := v.answer(node, database, words)
		v.mu.Unlock()
		switch command := strings.ToUpper(words[0]); {
		case command == "SELECT" && reply == "+OK\r\n":
			database = words[1]
		case command == "MULTI":
			queued = []string{}
		case command == "EXEC":
			reply, queued = fmt.Sprintf("*%d\r\n%s", len(queued), strings.Join(queued, "")), nil
		case queued != nil:
			queued, reply = append(queued, reply), "+QUEUED\r\n"
		}
		if _, err := io.WriteString(conn, reply); err != nil {
			return
		}
	}
}

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

func list(items []string) string {
	out := fmt.Sprintf("*%d\r\n", len(items))
	for _, item := range items {
		out += bulk(item)
	}
	return out
}

// in returns the keys of a slot that a node has in a database, "" for all databases.
func (v *valkeyNodes) in(node int, database string, number int) (keys []string) {
	for key := range v.keys[node][number] {
		if db, _, _ := strings.Cut(key, " "); database == "" || db == database {
			keys = append(keys, key)
		}
	}
	return keys
}

// add gives a key to a node.
func (v *valkeyNodes) add(node int, key string) {
	_, name, _ := strings.Cut(key, " ")
	number := slot.Of([]byte(name))
	if v.keys[node][number] == nil {
		v.keys[node][number] = map[string]bool{}
	}
	v.keys[node][number][key] = true
}

// size returns the number of keys of a node.
func (v *valkeyNodes) size(node int) (sum int) {
	for _, keys := range v.keys[node] {
		sum += len(keys)
	}
	return sum
}

func (v *valkeyNodes) move(keys []string, from, to int) {
	for _, key := range keys {
		_, name, _ := strings.Cut(key, " ")
		delete(v.keys[from][slot.Of([]byte(name))], key)
		v.add(to, key)
	}
}

// claim makes a node the owner of a slot. If the other one takes the slot for its own, it deletes its keys.
func (v *valkeyNodes) claim(node, number int) {
	other := 1 - node
	if v.owner[other][number] == other {
		v.keys[other][number] = nil
	}
	v.owner[node][number] = node
	if !strings.Contains(v.open[other][number], "-<-") {
		v.owner[other][number] = node
		delete(v.open[other], number)
	}
}

// order moves whole slots to the other node: ranges, and the word NODE.
func (v *valkeyNodes) order(node int, words []string) {
	var slots []int
	ranges := ""
	for i := 0; words[i] != "NODE"; i += 2 {
		first, _ := strconv.Atoi(words[i])
		last, _ := strconv.Atoi(words[i+1])
		ranges = strings.TrimSpace(fmt.Sprintf("%s %d-%d", ranges, first, last))
		for s := first; s <= last; s++ {
			slots = append(slots, s)
		}
	}
	other := 1 - node
	state, messages := "success", [2]string{}
	for _, s := range slots {
		if slices.ContainsFunc(v.in(node, "", s), func(key string) bool { return !v.has(other, key) }) {
			state = "failed"
			messages[node] = "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information."
			messages[other] = "Failed to process command during slot migration. Check logs for more information"
		}
	}
	for _, s := range slots {
		if state == "success" {
			v.move(v.in(node, "", s), node, other)
			v.claim(other, s)
		}
	}
	name := fmt.Sprintf("%040d", len(v.jobs[0]))
	for i, operation := range map[int]string{node: "EXPORT", other: "IMPORT"} {
		reply := "*24\r\n"
		for _, field := range [][2]string{{"name", name}, {"operation", operation}, {"slot_ranges", ranges}, {"target_node", v.id(other)}, {"source_node", v.id(node)}} {
			reply += bulk(field[0]) + bulk(field[1])
		}
		reply += bulk("create_time") + ":1797919510\r\n" + bulk("last_update_time") + ":1797919510\r\n" + bulk("last_ack_time") + ":1797919510\r\n" +
			bulk("state") + bulk(state) + bulk("message") + bulk(messages[i]) + bulk("cow_size") + ":0\r\n" + bulk("remaining_repl_size") + ":0\r\n"
		v.jobs[i] = append([]string{reply}, v.jobs[i]...)
	}
}

// has reports whether a node has the database of a key.
func (v *valkeyNodes) has(node int, key string) bool {
	text, _, _ := strings.Cut(key, " ")
	database, _ := strconv.Atoi(text)
	return database < v.databases[node]
}

// view is the reply of CLUSTER NODES.
func (v *valkeyNodes) view(node int) (text string) {
	for other := range v.ports {
		var set slot.Set
		for s, owner := range v.owner[node] {
			if owner == other {
				set.Add(s)
			}
		}
		flags := "master"
		if other == node {
			flags = "myself,master"
		}
		text += fmt.Sprintf("%s 127.0.0.1:%d@1 %s - 0 0 %d connected", v.id(other), v.ports[other], flags, other+1)
		for _, r := range set.Ranges() {
			text += fmt.Sprintf(" %d-%d", r.First, r.Last)
		}
		if other == node {
			for s, arrow := range v.open[node] {
				text += fmt.Sprintf(" [%d%s%s]", s, arrow, v.id(1-node))
			}
		}
		text += "\n"
	}
	return text
}

// setSlot is CLUSTER SETSLOT.
func (v *valkeyNodes) setSlot(node, number int, words []string) string {
	switch words[0] {
	case "IMPORTING":
		v.open[node][number] = "-<-"
	case "MIGRATING":
		v.open[node][number] = "->-"
	case "STABLE":
		delete(v.open[node], number)
	case "NODE":
		switch {
		case words[1] == v.id(node):
			delete(v.open[node], number)
			v.claim(node, number)
		case v.owner[node][number] == node && len(v.in(node, "", number)) > 0:
			return fmt.Sprintf("-ERR Can't assign hashslot %d to a different node while I still hold keys for this hash slot.\r\n", number)
		default:
			v.owner[node][number] = 1 - node
		}
	}
	return "+OK\r\n"
}

func (v *valkeyNodes) answer(node int, database string, words []string) string {
	command := strings.ToUpper(words[0])
	number := 0
	if command == "CLUSTER" {
		command = strings.ToUpper(words[1])
		if len(words) > 2 {
			number, _ = strconv.Atoi(words[2])
		}
	}
	switch command {
	case "INFO":
		sizes := map[string]int{}
		for _, keys := range v.keys[node] {
			for key := range keys {
				db, _, _ := strings.Cut(key, " ")
				sizes[db]++
			}
		}
		text := "# Cluster\r\ncluster_enabled:1\r\nvalkey_version:9.1.2\r\n# Keyspace\r\n"
		for db, n := range sizes {
			text += fmt.Sprintf("db%s:keys=%d,expires=0,avg_ttl=0\r\n", db, n)
		}
		return bulk(text)
	case "SELECT":
		if !v.has(node, words[1]) {
			return "-ERR DB index is out of range\r\n"
		}
	case "DBSIZE":
		return fmt.Sprintf(":%d\r\n", v.size(node))
	case "NODES":
		return bulk(v.view(node))
	case "COUNTKEYSINSLOT":
		return fmt.Sprintf(":%d\r\n", len(v.in(node, database, number)))
	case "GETKEYSINSLOT":
		keys := v.in(node, database, number)
		for i := range keys {
			_, keys[i], _ = strings.Cut(keys[i], " ")
		}
		return list(keys)
	case "SETSLOT":
		return v.setSlot(node, number, words[3:])
	case "DELSLOTS":
		v.owner[node][number] = nobody
	case "ADDSLOTS":
		v.claim(node, number)
	case "MIGRATE":
		var keys []string
		for _, name := range words[slices.Index(words, "KEYS")+1:] {
			keys = append(keys, words[4]+" "+name)
		}
		if words[4] != database {
			return "-ERR the keys change their database\r\n"
		}
		if !v.has(1-node, words[4]) {
			return "-ERR Target instance replied with error: ERR DB index is out of range\r\n"
		}
		v.move(keys, node, 1-node)
	case "MIGRATESLOTS":
		v.order(node, words[3:])
	case "GETSLOTMIGRATIONS":
		return fmt.Sprintf("*%d\r\n%s", len(v.jobs[node]), strings.Join(v.jobs[node], ""))
	}
	return "+OK\r\n"
}

// fill gives the first node 300 keys in each of two slots, in the databases 0, 5 and 10.
func (v *valkeyNodes) fill() {
	for i := range 300 {
		v.add(0, fmt.Sprintf("%d {06S}%d", i%3*5, i)) // slot 0
		v.add(0, fmt.Sprintf("%d {bar}%d", i%3*5, i)) // slot 5061
	}
}

// Slots of a cluster of Valkey 9 move with the keys of all databases: by the nodes themselves, or by MIGRATE if the
// user wants it.
func TestSlotsMoveWithAllDatabases(t *testing.T) {
	for _, keyByKey := range []bool{false, true} {
		v := startValkeyNodes(t, 16, 16)
		v.fill()
		words := []string{"--from", v.id(0), "--to", v.id(1), "--slots", "10"}
		if keyByKey {
			words = append(words, "--key-by-key")
		}
		if out, status := v.manage("reshard", words...); status != 0 {
			t.Fatalf("status %d\n%s", status, out[max(0, len(out)-2000):])
		}
		v.mu.Lock()
		if v.size(0) != 300 || v.size(1) != 300 || len(v.jobs[0]) > 0 == keyByKey {
			t.Errorf("key by key: %v; %d keys have stayed, %d have moved, want 300 each; the nodes have got %d orders", keyByKey, v.size(0), v.size(1), len(v.jobs[0]))
		}
		v.mu.Unlock()
	}
}

// A slot with keys in a database that the target does not have stays where it is, in one piece.
func TestSlotsStayIfTheTargetLacksADatabase(t *testing.T) {
	for _, more := range []string{"--verbose", "--key-by-key"} {
		v := startValkeyNodes(t, 16, 1)
		v.fill()
		out, status := v.manage("reshard", "--from", v.id(0), "--to", v.id(1), "--slots", "10", more)
		if status != 1 || !strings.Contains(out, "has keys of the slot 0 in its database 5") {
			t.Errorf("%s: status %d\n%s", more, status, out)
		}
		v.mu.Lock()
		if v.size(0) != 600 || len(v.open[0]) > 0 || v.owner[1][0] != 0 {
			t.Errorf("%s: %d of 600 keys have stayed, %d slots are open", more, v.size(0), len(v.open[0]))
		}
		v.mu.Unlock()
	}
}

// A repair that gives an open slot to another master loses no key of the old one, and chooses a master that has all
// databases with keys of the slot.
func TestRepairsKeepTheKeysOfTheOldOwner(t *testing.T) {
	for _, databases := range []int{16, 1} {
		v := startValkeyNodes(t, 16, databases)
		v.fill()
		for i := range 400 {
			v.add(1, fmt.Sprintf("0 {06S}new%d", i))
		}
		v.open[0][0], v.open[1][0] = "->-", "-<-"
		out, status := v.manage("fix")
		if databases == 1 && strings.Contains(out, "add --force") { // the keys have to go back
			out, status = v.manage("fix", "--force")
		}
		v.mu.Lock()
		owner := v.owner[0][0]
		if have := len(v.in(owner, "", 0)); status != 0 || have != 700 || owner != v.owner[1][0] || (owner == 1) != (databases == 16) {
			t.Errorf("%d databases: status %d; node %d serves the slot with %d of 700 keys\n%s", databases, status, owner, have, out)
		}
		v.mu.Unlock()
	}
}

// All databases of a cluster of Valkey 9 can be imported.
func TestDatabasesOfAClusterAreImported(t *testing.T) {
	source, target := startValkeyNodes(t, 16, 16), startValkeyNodes(t, 1, 1)
	source.name = "abc"
	source.fill()
	for databases, want := range map[string]string{"5": "Importing 200 keys from DB 5\n", "all": "Importing 600 keys from DB 0,5,10\n", "0,16": "have no database 16."} {
		out, _ := target.manage("import", "--from", fmt.Sprintf("127.0.0.1:%d", source.ports[0]), "--copy", "--dry-run", "--databases", databases)
		if !strings.Contains(out, want) {
			t.Errorf("%s: no %q in\n%s", databases, want, out)
		}
	}
}

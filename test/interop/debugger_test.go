package interop

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/need"
	"kvorum/test/peer"
)

// debuggerCommands are what a person types while redis-cli debugs testdata/debugged.lua. HELP is not
// among them: kvorum has its own words.
const debuggerCommands = `print
step
s
print
print t
s
break 4 99 0
b 9 25
b
list
l 3 1
whole
continue
s
trace
p
s
p x
eval 1+1
e return a
e local x = 5
e foo bar
redis set a b
r get a
r nosuch
r hgetall a
maxlen
m 10
p t
p KEYS
p ARGV
p nosuch
m 0
b -9
c
next
n
n
n
n
n
n
n
n
xyz
p
t
c
` // the script ends here

// functionAddress is shown for functions, and differs.
var functionAddress = regexp.MustCompile(`@0x[0-9a-f]+`)

// redis-cli --ldb debugs a script as with a real server. Changes stay only with --ldb-sync-mode.
func TestRedisCliDebugsScripts(t *testing.T) {
	t.Parallel()
	cli := need.Program(t, "redis-cli")
	theirs, ours := startNode(t, peer.StartOracle), startNode(t, peer.StartKvorum)
	if theirs.IsValkey9() {
		t.Skip("the debugger of Valkey 9 prints other texts")
	}
	for _, mode := range []string{"--ldb", "--ldb-sync-mode"} {
		var shown [2]string
		for i, n := range []*server{theirs, ours} {
			n.do(t, "SET", "counter", "5")
			cmd := exec.Command(cli, "-p", strconv.Itoa(n.port), mode, "--eval", filepath.Join("testdata", "debugged.lua"), "counter", ",", "3")
			cmd.Stdin = strings.NewReader(debuggerCommands)
			out, _ := cmd.Output() // at the end of the session redis-cli may find the connection closed, and write an error
			text, _, _ := strings.Cut(string(out), "(Lua debugging session ended")
			shown[i] = strings.TrimSpace(functionAddress.ReplaceAllString(text, "")) + "\ncounter is " + n.do(t, "GET", "counter")
		}
		if shown[0] != shown[1] {
			theirLines, ourLines := strings.Split(shown[0], "\n"), strings.Split(shown[1], "\n")
			for i, line := range ourLines {
				if i >= len(theirLines) || line != theirLines[i] {
					t.Errorf("%s: line %d is\n%s\nof\n%s\nwanted\n%s", mode, i+1, line, shown[1], shown[0])
					break
				}
			}
		}
	}
}

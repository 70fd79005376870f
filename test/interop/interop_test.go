package interop

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/need"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// optional are features that scenarios need and some servers do not have. When all servers have
// one, remove it here.
var optional = []struct {
	name string
	has  func(r *recorder) bool
}{
	{"tracking", (*recorder).tracksKeys},
	{"pubsub", (*recorder).publishes},
	{"redis 8.8", (*recorder).countsWithLimits},
}

// programs are the libraries; run performs the scenarios of a library against a server.
// lacks names the features and the scenarios that are left out.
var programs = []struct {
	name    string
	library string // regular expression for the name that the library gives itself
	run     func(r *recorder, lacks []string)
}{
	{"go-redis", `^go-redis\b.* 9\.\d+\.\d+$`, runGoRedis},
	{"rueidis", `^rueidis 1\.\d+\.\d+$`, runRueidis},
	{"ioredis", `^ioredis 6\.\d+\.\d+$`, func(r *recorder, lacks []string) { runNode(r, "ioredis", lacks) }},
	{"node-redis", `^node-redis 6\.\d+\.\d+$`, func(r *recorder, lacks []string) { runNode(r, "node-redis", lacks) }},
}

// The program of each library sees no difference between kvorum, with one loop and with several,
// and a real server. A failure prints the first lines that differ.
func TestLibrariesSeeNoDifference(t *testing.T) {
	t.Parallel()
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			sites := []*site{
				start(t, peer.StartOracle),
				start(t, peer.StartKvorum, "--io-threads", "1"),
				start(t, peer.StartKvorum, "--io-threads", "3"),
			}
			lacks := lacking(t, sites)
			var want []line
			for i, s := range sites {
				r := &recorder{TB: t, site: s}
				p.run(r, lacks)
				if s.srv.AtLeast("7.2.0") && !regexp.MustCompile(p.library).MatchString(r.library) {
					t.Errorf("%s: CLIENT INFO says that the library is %q", s.srv, r.library)
				}
				if i == 0 {
					want = r.lines
					t.Logf("%d lines", len(want))
					continue
				}
				if !sites[0].srv.AtLeast("7.2.0") {
					inWordsOf72(want)
				}
				compare(t, sites[0].srv, s.srv, want, r.lines)
			}
		})
	}
}

// start runs a server on a port of its own.
func start(t *testing.T, how func(testing.TB, ...string) *peer.Server, args ...string) *site {
	t.Helper()
	port := peer.ReservePort(t)
	return &site{srv: how(t, append(args, "--bind", "127.0.0.1", "--port", strconv.Itoa(port))...), port: port}
}

// lacking returns the optional features that at least one of the servers does not have.
func lacking(t *testing.T, sites []*site) []string {
	t.Helper()
	var out []string
	for _, o := range optional {
		if slices.ContainsFunc(sites, func(s *site) bool { return !o.has(&recorder{TB: t, site: s}) }) {
			t.Logf("without %s", o.name)
			out = append(out, o.name)
		}
	}
	return out
}

// inWordsOf72 changes texts of an older server to those of 7.2.
func inWordsOf72(lines []line) {
	for i := range lines {
		lines[i].text = strings.Replace(lines[i].text, "otherwise the HELLO AUTH <user>", "otherwise the HELLO <proto> AUTH <user>", 1)
	}
}

func compare(t *testing.T, theirs, ours *peer.Server, want, got []line) {
	t.Helper()
	const printedMax = 10 // most differences that are printed
	different := 0
	for i := range max(len(want), len(got)) {
		var w, g line
		if i < len(want) {
			w = want[i]
		}
		if i < len(got) {
			g = got[i]
		}
		if w.equals(g) {
			continue
		}
		t.Errorf("%s, line %d\n  %-12s %s\n  %-12s %s", w.scenario, i, theirs.Name, w.text, ours.Name, g.text)
		different++
		if different == printedMax || w.scenario != g.scenario {
			t.Fatalf("%s differs from %s; its log:\n%s", ours, theirs, ours.Log())
		}
	}
}

// nodeAtLeast is the oldest version of node with which the programs are known to work.
const nodeAtLeast = 18

// noNode is an environment variable that leaves out the Node libraries.
const noNode = "KVORUM_NO_NODE"

// node returns the path of node, or skips the test.
func node(t testing.TB) string {
	t.Helper()
	if os.Getenv(noNode) != "" {
		t.Skip("the Node libraries are left out: " + noNode)
	}
	bin := need.Program(t, "node")
	out, err := exec.Command(bin, "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	major, _, _ := strings.Cut(strings.TrimPrefix(string(out), "v"), ".")
	if n, err := strconv.Atoi(major); err != nil || n < nodeAtLeast {
		need.Missing(t, "node %d, and this is %s", nodeAtLeast, out)
	}
	need.File(t, filepath.Join("node", "node_modules"))
	return bin
}

// hasNode reports whether the Node libraries can run. If not, a skipped subtest gives the reason.
func hasNode(t *testing.T) (has bool) {
	t.Run("node", func(t *testing.T) {
		node(t)
		has = true
	})
	return has
}

// runNode runs node/main.mjs against the server of r. The program prints its transcript: one JSON
// array of scenario and text per line. Two scenarios are messages to the test: "!restart" asks
// for a restart of the server, which the test confirms with an empty line; "!library" has the
// library's name and version from CLIENT INFO.
func runNode(r *recorder, library string, lacks []string) {
	where, err := json.Marshal(map[string]any{"host": "127.0.0.1", "port": r.port, "path": r.sock(), "lacks": lacks, "tls": r.pem})
	r.ok(err)
	ctx, cancel := context.WithTimeout(context.Background(), 6*waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, node(r.TB), filepath.Join("node", "main.mjs"), library, string(where))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	in, err := cmd.StdinPipe()
	r.ok(err)
	out, err := cmd.StdoutPipe()
	r.ok(err)
	r.ok(cmd.Start())
	readErr := r.read(out, in)
	if readErr != nil {
		_ = cmd.Process.Kill() // the program may be waiting for an answer
	}
	if err := cmd.Wait(); err != nil || readErr != nil {
		r.Fatalf("%s: %s: %v %v\n%s", r.srv, library, err, readErr, stderr.String())
	}
}

// read reads the transcript of a node process.
func (r *recorder) read(out io.Reader, in io.Writer) error {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		var l [2]string
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return fmt.Errorf("%q: %w", lines.Bytes(), err)
		}
		r.scenario = l[0]
		switch r.scenario {
		case "!restart":
			if err := r.restartServers(); err != nil {
				return err
			}
			if _, err := io.WriteString(in, "\n"); err != nil {
				return err
			}
		case "!library":
			r.library = l[1]
		default:
			r.add(l[1])
		}
	}
	return lines.Err()
}

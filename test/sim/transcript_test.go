package sim

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// The files in testdata show the role changes, votes and refusals of all machines in order. They document the scenarios, and decide nothing.

var flagUpdate = flag.Bool("update", false, "write the transcripts in testdata")

const transcriptHead = `# Written by: go test ./test/sim -run %s -update
# %s
#
#   ms node machine
`

const clusterSetting = `Three shards with min-sync-replicas 1: n0 n3 n6, n1 n4 n7, n2 n5 n8. The first of each is its master.
# cluster-node-timeout is %d ms, and a packet takes up to %d ms. Nodes are named after their addresses.`

var (
	// traceLine matches the time, the speaker if there is one, and the text.
	traceLine = regexp.MustCompile(`^(\d+): (?:(\w+ )?(\d+): )?(.*)$`)
	// speakers has the name that each speaker gets, and which of its lines are shown.
	speakers = map[string]struct {
		name  string
		shown *regexp.Regexp
	}{
		"":          {"repl", regexp.MustCompile(`^Rejecting|^Successful partial|Finished with success|not this replica's master`)},
		"node ":     {"cluster", regexp.MustCompile(`(?i)failover|election|as failing|reconfiguring|group|^ERR`)},
		"group ":    {"group", regexp.MustCompile(``)},
		"sentinel ": {"sentinel", regexp.MustCompile(`elected-leader|promoted-slave`)},
		"client ":   {"client", regexp.MustCompile(``)},
		"operator ": {"operator", regexp.MustCompile(``)},
	}
)

// transcript is the end of a cluster's trace.
type transcript struct {
	r       *ring
	first   int
	beganAt int64
	setting string
}

func beginTranscript(r *ring) transcript {
	return transcript{r, len(r.trace), r.now, fmt.Sprintf(clusterSetting, clusterTimeout, delayMax)}
}

// record writes the transcript, if the flag asks for that.
func (t transcript) record(name string) {
	if !*flagUpdate {
		return
	}
	r, pairs := t.r, []string{" ()", ""}
	for _, n := range r.members {
		pairs = append(pairs, n.nodeID(), fmt.Sprint("n", n.id))
	}
	for _, n := range r.nodes {
		pairs = append(pairs, fmt.Sprint(hostIP, ":", r.ports+n.id), fmt.Sprint("n", n.id))
	}
	shorten := strings.NewReplacer(pairs...)

	text := fmt.Appendf(nil, transcriptHead, r.t.Name(), t.setting)
	for _, line := range r.trace[t.first:] {
		f := traceLine.FindStringSubmatch(shorten.Replace(line))
		at, _ := strconv.ParseInt(f[1], 10, 64)
		speaker, node, said := speakers[f[2]], f[3], f[4]
		switch {
		case node == "" && !strings.HasPrefix(said, "server "): // a fault
			text = fmt.Appendf(text, "%6d ---- %s\n", at-t.beganAt, said)
		case speaker.name == "sentinel" && speaker.shown.MatchString(said):
			text = fmt.Appendf(text, "%6d s%-3s %-8s %s\n", at-t.beganAt, node, speaker.name, strings.Fields(said)[0])
		case speaker.shown.MatchString(said):
			text = fmt.Appendf(text, "%6d n%-3s %-8s %s\n", at-t.beganAt, node, speaker.name, said)
		}
	}
	if err := os.WriteFile("testdata/"+name+".txt", text, 0o644); err != nil {
		r.t.Fatal(err)
	}
}

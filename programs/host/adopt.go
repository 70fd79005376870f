package host

// What a later default changes is not written down a second time: it is the difference between the files with and without it.

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// offer is a later default that a deployment lacks, and the lines that it would put into the files of the first host.
type offer struct {
	name  laterDefault
	lines []string
}

// offers returns the later defaults that would change something.
func (p *project) offers() (list []offer) {
	present := p.settings()
	for _, name := range laterDefaults {
		with := *p
		with.Defaults = append(slices.Clone(p.Defaults), name)
		if added := slices.DeleteFunc(with.settings(), func(line string) bool { return slices.Contains(present, line) }); len(added) > 0 {
			list = append(list, offer{name, added})
		}
	}
	return list
}

// settings returns the distinct lines of the first host's files, without comments.
func (p *project) settings() (lines []string) {
	for _, f := range (renderer{p, "/", p.Hosts[0]}).files() {
		for line := range strings.SplitSeq(f.Text, "\n") {
			if directiveOf(line) != "" && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// adoptDefaults gives the deployment all later defaults, also those that only a later change, such as --sync, brings into effect.
func (d *deployment) adoptDefaults() {
	for _, name := range laterDefaults {
		if !d.hasDefault(name) {
			d.Defaults = append(d.Defaults, name)
		}
	}
}

func showOffers(out io.Writer, offers []offer, adopted bool) {
	switch {
	case len(offers) > 0 && adopted:
		fmt.Fprintln(out, "These newer defaults apply after kvorum host install and kvorum host restart on each host:")
	case len(offers) > 0:
		fmt.Fprintln(out, "A new deployment would also get these settings (see \"Newer defaults\" in docs/ops/production.md).")
		fmt.Fprintln(out, "To adopt them, upgrade all hosts, and repeat this command with --adopt-defaults.")
	case adopted:
		fmt.Fprintln(out, "There are no newer defaults to adopt.")
	}
	for _, o := range offers {
		fmt.Fprintf(out, "     %-22s %s\n", o.name+":", strings.Join(o.lines, "; "))
	}
}

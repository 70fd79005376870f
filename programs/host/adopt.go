package host

// What a later default changes is not written down a second time: it is the difference between the files with and without it.

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"kvorum/base/usage"
)

// offer is a later default that a deployment lacks, and the lines that it would put into the files of the first host.
type offer struct {
	name  laterDefault
	lines []string
}

// offers returns the later defaults that would change something, and are not declined.
func (p *project) offers() (list []offer) {
	present := p.settings()
	for _, name := range laterDefaults {
		if slices.Contains(p.Declined, name) {
			continue
		}
		with := *p
		with.Defaults = append(slices.Clone(p.Defaults), name)
		if added := slices.DeleteFunc(with.settings(), func(line string) bool { return slices.Contains(present, line) }); len(added) > 0 {
			list = append(list, offer{name, added})
		}
	}
	return list
}

// settings returns the distinct lines of the first host's files, without comments, and of users only the names.
func (p *project) settings() (lines []string) {
	for _, f := range (renderer{p, "/", p.Hosts[0]}).files() {
		for line := range strings.SplitSeq(f.Text, "\n") {
			if strings.HasPrefix(line, "user ") {
				line = directiveOf(line)
			}
			if directiveOf(line) != "" && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func addDefaults(names *[]laterDefault, list string) error {
	bad := &usage.BadValue{Problem: "must list some of " + joinDefaults(laterDefaults)}
	if len(splitList(list)) == 0 {
		return bad
	}
	for _, name := range splitList(list) {
		if !slices.Contains(laterDefaults, laterDefault(name)) {
			return bad
		}
		*names = append(*names, laterDefault(name))
	}
	return nil
}

func joinDefaults(names []laterDefault) string { return strings.Join(wordsOf(names), ", ") }

// applyDefaults carries out --decline, --adopt and --adopt-defaults, and returns the offers that it has taken. The last option also
// adopts those that only a later change, such as --sync, brings into effect.
func (p *project) applyDefaults(o *initOptions) (adopted []offer) {
	without := func(list, unwanted []laterDefault) []laterDefault {
		return slices.DeleteFunc(slices.Clone(list), func(name laterDefault) bool { return slices.Contains(unwanted, name) })
	}
	p.Declined = append(without(p.Declined, o.adopt), o.decline...)
	slices.Sort(p.Declined)
	p.Declined = slices.Compact(p.Declined)
	p.Defaults = without(p.Defaults, p.Declined)

	offers := p.offers()
	for _, name := range without(laterDefaults, slices.Concat(p.Defaults, p.Declined)) {
		if o.adoptDefaults || slices.Contains(o.adopt, name) {
			p.Defaults = append(p.Defaults, name)
		}
	}
	p.ensureMonitorPassword()
	return slices.DeleteFunc(offers, func(taken offer) bool { return !p.hasDefault(taken.name) })
}

func (p *project) describeDefaults(out io.Writer, o *initOptions, adopted []offer) {
	showOffers(out, adopted, "These newer defaults apply after kvorum apply, which restarts the hosts where necessary:")
	if o.adoptDefaults && len(adopted) == 0 {
		fmt.Fprintln(out, "There are no newer defaults to adopt.")
	}
	showOffers(out, p.offers(), "A new deployment would also get these settings (see \"Newer defaults\" in docs/ops/production.md).\n"+
		"To adopt them, upgrade all hosts, and repeat this command with --adopt-defaults. --decline NAME,... leaves some out.")
	if len(p.Declined) > 0 && (o.adoptDefaults || o.decline != nil) {
		fmt.Fprintf(out, "Declined defaults: %s. To take that back, use --adopt NAME.\n", joinDefaults(p.Declined))
	}
}

func showOffers(out io.Writer, offers []offer, heading string) {
	if len(offers) > 0 {
		fmt.Fprintln(out, heading)
	}
	for _, o := range offers {
		fmt.Fprintf(out, "     %-22s %s\n", o.name+":", strings.Join(o.lines, "; "))
	}
}

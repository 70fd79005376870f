package survey

import (
	"path"
	"time"

	"kvorum/admin/text"
	"kvorum/base/keptfile"
	"kvorum/base/quote"
)

// notesOf returns what an operator should know although nothing is wrong now. A note has the form of a Problem, with the level Note.
// Its key begins with "note.", unless the same finding can also be a problem.
func notesOf(p *Overview) []Problem {
	d := &diagnosis{Overview: p}
	d.ownDNS(Note)
	d.nodesDNS(Note)
	d.refusals()
	d.headroom()
	d.clocks(Note)
	d.certificates(near, Note)
	d.clientUsage(Note)
	d.divergedFiles()
	d.pendingRestarts()
	for _, g := range p.Groups {
		if !p.failsOverItself(g) { // its replicas may never be meant to be promoted
			d.failoverPasswords(g, Note)
		}
	}
	d.handover()
	d.sentinelNotes()
	d.deniedChecks()
	return d.found
}

// divergedFiles notes each recent diverged-* file.
func (d *diagnosis) divergedFiles() {
	for _, n := range d.Where(func(n *Node) bool { return n.State == Answers }) {
		files := n.Status.DivergedFiles
		for _, name := range files.Names {
			at, ok := keptfile.DivergedAt(name)
			if !ok {
				continue
			}
			show := "kvorum check-aof --print "
			if path.Ext(name) == ".rdb" {
				show = "kvorum check-rdb --report "
			}
			show += quote.Shell(path.Join(files.Dir, name))
			d.add(Note, n, text.Say("note.diverged", n.Address, at.Format(time.DateTime), name, show), "")
		}
	}
}

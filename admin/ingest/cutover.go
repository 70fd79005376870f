package ingest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/process"
	"kvorum/resp"
)

// The end of an import is a turn that is repeated until nobody has written in the middle of it:
//
//	pause    writers of the source wait, if the server can make them
//	copy     the newest writes are copied, and keys that may differ are compared
//	check    has the source sent further writes? then the next turn begins
//	empty    a source whose keys move is emptied by emptyScript, and its writers go on
//
// Between the end of the pause and the script, and after a pause that was too short, clients may write. emptyScript
// finds this out: each write moves the offset of the replication stream. The server then keeps its keys, and the next
// turn begins. So no write is lost, however many threads of the server execute commands.

// emptyScript empties the databases ARGV[2], ARGV[3] ... if the replication stream ends at the offset ARGV[1]. It
// returns 1 if it has emptied them. An error tells before the import that the server would refuse to be emptied.
const emptyScript = `
if redis.replicate_commands then redis.replicate_commands() end
if redis.acl_check_cmd and not redis.acl_check_cmd('FLUSHDB') then return redis.error_reply('NOPERM FLUSHDB is not allowed') end
if string.match(redis.call('INFO', 'replication'), 'master_repl_offset:(%d+)') ~= ARGV[1] then return 0 end
for i = 2, #ARGV do
	redis.call('SELECT', ARGV[i])
	redis.call('FLUSHDB', 'ASYNC')
end
return 1`

const (
	pauseMax = 30 * time.Second // writers go on after this time, whatever happens
	turnsMax = 100              // turns after which the import gives up

	writesWaitMax      = time.Second           // longest wait for clients that still write to an emptied source
	writesPollInterval = 50 * time.Millisecond // between two checks for their keys
)

// ending is what the last turns know about a source.
type ending struct {
	suspects []name // keys that may differ
	noPause  string // why the writers of the source cannot wait; "" if they can
	paused   bool   // writers of the source wait
	quiet    bool   // nobody has written during the turn
	offset   int64  // end of the stream when the cluster had everything
	emptied  bool   // the source has been emptied
	unsure   bool   // the connection broke while the source was emptied
}

// eachLeft calls f for all sources that were not emptied, at the same time, and waits.
func (j *Job) eachLeft(f func(p *part) error) error {
	return j.each(func(p *part) error {
		if p.emptied {
			return nil
		}
		return f(p)
	})
}

// cutOver brings the newest writes into the cluster, and empties the sources if their keys move.
func (j *Job) cutOver() error {
	if !j.mayEnd() {
		return errInterrupted
	}
	waited := time.Duration(0)
	for range turnsMax {
		began := time.Now()
		done, err := j.lastTurn()
		_ = j.eachLeft((*part).resume) // otherwise the pause ends by itself
		if j.pauses.Load() {
			waited += time.Since(began)
		}
		if err != nil {
			return j.explain(err)
		}
		if done && len(j.scanned()) == len(j.parts) {
			j.Out.Good("[OK] The %s has all keys that were found.\n", j.TargetName())
			j.reportMissing()
			return nil
		}
		if done {
			j.Out.Good("[OK] All keys are in the %s. Writers were paused for %d ms.\n", j.TargetName(), waited.Milliseconds())
			j.reportMissing()
			return j.reportWrites()
		}
	}
	return j.explain(wire.Failf("Clients of the source write too much: some of them wrote in each of %d moments in which the import could have ended. "+
		"%sRepeat the command with --resume when they write less.", turnsMax, j.whyNoPause()))
}

// whyNoPause returns the sentences that say why writers of the sources do not wait.
func (j *Job) whyNoPause() (text string) {
	for _, p := range j.parts {
		if p.noPause != "" && !strings.Contains(text, p.noPause) {
			text += p.noPause + " "
		}
	}
	return text
}

// lastTurn reports whether the import is complete.
func (j *Job) lastTurn() (done bool, err error) {
	if err := j.eachLeft((*part).pause); err != nil {
		return false, err
	}
	if err := j.eachLeft(func(p *part) error { return p.src.reach() }); err != nil {
		return false, err
	}
	if err := j.each(func(p *part) error { return p.src.unmoved() }); err != nil {
		return false, err
	}
	var mu sync.Mutex
	var differ []difference
	quiet := true
	if err := j.eachLeft(func(p *part) error {
		found, err := p.copyLast()
		mu.Lock()
		defer mu.Unlock()
		differ, quiet = append(differ, found...), quiet && p.quiet
		return err
	}); err != nil || !quiet {
		return false, err
	}
	if len(differ) > 0 {
		return false, j.list(differ)
	}
	if err := errors.Join(j.deleteGone(), j.functions(), j.confirm()); err != nil || !j.Move {
		return err == nil, err
	}
	return j.empty()
}

// copyLast copies the newest writes, and returns the keys that differ.
func (p *part) copyLast() ([]difference, error) {
	p.src.differing(p.suspects)
	written, err := p.src.take()
	if err == nil {
		err = p.again(written)
	}
	if err != nil {
		return nil, err
	}
	keys := append(written, p.suspects...)
	slices.SortFunc(keys, compareNames)
	differ, err := p.compareKeys(p.readers(), slices.Compact(keys))
	if err == nil {
		err = p.src.reach()
	}
	if err != nil {
		return nil, err
	}
	p.suspects = p.suspects[:0]
	for _, d := range differ {
		p.suspects = append(p.suspects, d.key)
	}
	p.quiet, p.offset = p.src.quiet()
	if p.src.scans() { // clients may have written the keys just now
		return nil, nil
	}
	return differ, nil
}

// list prints the differences that are left.
func (j *Job) list(differ []difference) error {
	for _, d := range differ[:min(len(differ), listedMax)] {
		j.Out.Bad("    - %s: %s\n", d.key, d.what)
	}
	return wire.Failf("%d keys differ between the source and the %s.", len(differ), j.TargetName())
}

// pause lets the writers of the source wait, if that is possible and of use. Otherwise the import ends when nobody happens to
// write.
func (p *part) pause() error {
	if p.noPause != "" || p.src.scans() {
		return nil
	}
	_, err := p.src.conn.Do("CLIENT", "PAUSE", strconv.FormatInt(pauseMax.Milliseconds(), 10), "WRITE")
	p.paused = err == nil
	p.pauses.Store(true)
	return err
}

// resume lets the writers go on.
func (p *part) resume() error {
	if !p.paused {
		return nil
	}
	p.paused = false
	_, err := p.src.conn.Do("CLIENT", "UNPAUSE")
	return err
}

// empty empties the sources, and reports whether all are empty now.
func (j *Job) empty() (done bool, err error) {
	var names []string
	for _, p := range j.parts {
		names = append(names, p.src.conn.Address)
	}
	if err := j.journal.done(fmt.Sprintf("The program ended while it emptied %s: keys that are left there may be newer than in the cluster.",
		strings.Join(names, ", "))); err != nil {
		return false, err
	}
	err = j.eachLeft((*part).empty)
	done = true
	begun := false
	for _, p := range j.parts {
		done = done && p.emptied
		begun = begun || p.emptied || p.unsure
	}
	if !begun {
		err = errors.Join(err, j.journal.undone())
	}
	return done, err
}

// empty lets the writers of a source go on, and empties it unless one of them was faster.
func (p *part) empty() error {
	r := p.src.conn
	r.requests = r.requests[:0]
	count := 1
	if p.paused {
		r.requests = resp.AppendCommandStrings(r.requests, "CLIENT", "UNPAUSE")
		count++
	}
	r.requests = resp.AppendCommandStrings(r.requests, p.src.emptying(strconv.FormatInt(p.offset, 10))...)
	p.paused = false
	err := r.exchange(count, func(i int, v *resp.Value) { p.emptied = i == count-1 && v.Int == 1 })
	p.unsure = err != nil && !client.IsReply(err)
	return err
}

// emptying returns the request that empties the source if its stream ends at an offset.
func (src *source) emptying(offset string) []string {
	words := []string{"EVAL", emptyScript, "0", offset}
	for _, db := range src.databases() {
		words = append(words, strconv.Itoa(db))
	}
	return words
}

// explain adds to an error which sources were emptied.
func (j *Job) explain(err error) error {
	var emptied, unsure, full []string
	for _, p := range j.parts {
		switch {
		case p.emptied:
			emptied = append(emptied, p.src.conn.Address)
		case p.unsure:
			unsure = append(unsure, p.src.conn.Address)
		default:
			full = append(full, p.src.conn.Address)
		}
	}
	if len(emptied)+len(unsure) == 0 {
		return err
	}
	for _, one := range []struct {
		nodes []string
		text  string
	}{
		{emptied, "emptied: the cluster has its keys"},
		{unsure, "perhaps emptied: the cluster has its keys, without writes that came later"},
		{full, "not emptied: the cluster has its keys, without the newest writes"},
	} {
		for _, n := range one.nodes {
			err = fmt.Errorf("%w\n%s was %s.", err, n, one.text)
		}
	}
	return err
}

// reportWrites says whether clients still write to the sources that were emptied, and which databases keep their keys.
func (j *Job) reportWrites() error {
	if !j.Move {
		return nil
	}
	return j.each(func(p *part) error {
		keys, err := int64(0), error(nil)
		process.Until(context.Background(), writesPollInterval, writesWaitMax, func() bool { keys, err = p.size(); return keys > 0 || err != nil })
		if err != nil {
			return err
		}
		info, err := p.src.conn.info("keyspace")
		if err != nil {
			return err
		}
		emptied, left := p.src.databases(), ""
		for _, db := range slices.Sorted(maps.Keys(info.Databases)) {
			if !slices.Contains(emptied, db) {
				left += fmt.Sprintf(" %d", db)
			}
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		switch {
		case keys > 0:
			j.Out.Warn("*** Clients still write to %s, which was emptied. What they write there stays there: let them use the %s.\n", p.src.conn.Address, j.TargetName())
		case left != "":
			j.Out.Good("The imported keys of %s are gone there. What clients write there from now on stays there: let them use the %s.\n", p.src.conn.Address, j.TargetName())
		default:
			j.Out.Good("%s is empty. What clients write there from now on stays there: let them use the %s.\n", p.src.conn.Address, j.TargetName())
		}
		if left != "" {
			j.Out.Warn("*** %s still has the keys of other databases:%s\n", p.src.conn.Address, left)
		}
		return nil
	})
}

package ingest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/base/checksum"
	"kvorum/proxy/move"
)

// The path of a journal follows from the words of the command, and the same words, such as nutcracker.yml, may mean another pool in another
// directory or on another day. The keys that this pool has sent are live data, not leftovers. So the journal says whose it is.

// poolJournal is the second line of a pool's journal: id, writer and the JSON of the rest, with blanks between them. Older versions write no JSON.
type poolJournal struct {
	id, writer string // the fields ID and Import of the move.Origin of the import that has written the journal

	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	RunIDs    []string `json:"run_ids"`
}

func parsePoolJournal(line string) (of poolJournal) {
	var rest string
	of.id, rest, _ = strings.Cut(line, " ")
	of.writer, rest, _ = strings.Cut(rest, " ")
	_ = json.Unmarshal([]byte(rest), &of) // without it Name is empty
	return of
}

// journalTitle returns the second line of the journal of this import.
func (p *Pool) journalTitle() string {
	text, _ := json.Marshal(poolJournal{Name: p.Name, Addresses: p.Origin.Addresses, RunIDs: p.Origin.RunIDs}) // strings have a JSON
	return p.Origin.ID + " " + p.entry.Origin.Import + " " + string(text)
}

// FindJournal gives a job a journal with another path if another pool has the usual one.
func (p *Pool) FindJournal(j *Job) error {
	own := fmt.Sprintf("%s-%x", j.Journal, checksum.CRC64(0, []byte(p.Name)))
	of := readJournal(j.Journal, j.Masters).of
	taken := of.Name != "" && of.Name != p.Name
	if of.Name == "" && of.id != "" { // only the other pools' records tell
		masters, err := dialAll(j.Masters)
		if err != nil {
			return err
		}
		defer masters.close()
		others, err := p.otherPools(slices.Collect(maps.Values(masters)))
		if err != nil {
			return err
		}
		for _, e := range others {
			taken = taken || e.Origin.ID == of.id
		}
	}
	if taken || Exists(own) {
		j.Journal = own
	}
	return nil
}

// earlierJournal returns what the journal of an earlier import of this pool knows. That of a namesake with other servers knows nothing.
func (p *Pool) earlierJournal(j *Job) *Journal {
	earlier := readJournal(j.Journal, j.Masters)
	of := earlier.of
	if of.Name == "" || of.id == p.past.ID || move.Overlap(of.RunIDs, p.Origin.RunIDs) || move.Overlap(of.Addresses, p.Origin.Addresses) {
		return earlier
	}
	return &Journal{}
}

package reference

import (
	"slices"
	"strings"
	"testing"
)

const infoPage = "docs/reference/info.md"

// infoSection is a section of INFO with the names of its fields. A numbered field ends in N, as in slaveN.
type infoSection struct {
	title  string
	fields []string
}

// fieldsIn returns the names of the fields in a declaration of a source file, which begins with start and ends with the first
// brace at the beginning of a line.
func fieldsIn(t *testing.T, file, start string) []string {
	t.Helper()
	_, source, _ := strings.Cut(read(t, file), "\n"+start)
	source, _, _ = strings.Cut(source, "\n}")
	for _, kind := range captures(`certificateField\("(\w+)"`, source) {
		source = strings.ReplaceAll(source, `certificateField("`+kind+`", "`, `constant("tls_`+kind+`_cert_`)
	}
	source = strings.ReplaceAll(source, `"+strconv.Itoa(`, `N", (`)
	names := captures(`(?:\t\{|\b(?:constant|\w+Field|line|f\.int|f\.text)\()"(\w+)"[,)]`, source)
	if len(names) == 0 {
		t.Fatalf("%s has no INFO fields in %q", file, start)
	}
	return names
}

// tableFields returns the fields in a table of server/infofields.go.
func tableFields(t *testing.T, table string) []string {
	t.Helper()
	return fieldsIn(t, "server/infofields.go", "var "+table+" ")
}

// syncFields returns the fields that INFO replication has with min-sync-replicas.
func syncFields(t *testing.T) []string {
	t.Helper()
	const file = "server/group.go"
	return slices.Concat(fieldsIn(t, file, "func (s *Server) promiseLines("), fieldsIn(t, file, "func (r *report) groupLines("),
		fieldsIn(t, "server/witness.go", "func (r *report) witnessLines("), []string{"witness_groups"})
}

func siteFields(t *testing.T) []string {
	t.Helper()
	return fieldsIn(t, "server/site.go", "func (r *report) siteLines(")
}

// infoSections returns the sections whose fields have fixed names: those with a table, Replication and Sentinel.
func infoSections(t *testing.T) (sections []infoSection) {
	t.Helper()
	for _, line := range captures(`(\{title: .*fields: \w+Fields)`, read(t, "server/info.go")) {
		title, table := captures(`title: "(\w+)"`, line)[0], captures(`fields: (\w+)`, line)[0]
		sections = append(sections, infoSection{title, tableFields(t, table)})
	}
	const file = "server/inforepl.go"
	replication := slices.Concat(fieldsIn(t, file, "func (r *report) replication("), fieldsIn(t, file, "func (r *report) masterLines("), syncFields(t))
	sentinel := fieldsIn(t, "rules/sentinel/view.go", "func (m *Machine) InfoLines(")
	return append(sections, infoSection{"Replication", replication}, infoSection{"Sentinel", sentinel})
}

func TestInfoPageIsFresh(t *testing.T) {
	text := header("Section", "Fields")
	for _, section := range infoSections(t) {
		text += row(section.title, code(section.fields...))
	}
	checkBlock(t, infoPage, "fields", text)
}

func TestOwnInfoFieldsAreDescribed(t *testing.T) {
	checkDescribed(t, infoPage, "The Kvorum section", tableFields(t, "kvorumFields"))
	checkDescribed(t, infoPage, "Synchronous replication", syncFields(t))
	checkDescribed(t, infoPage, "Sites", siteFields(t))
}

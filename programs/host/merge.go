package host

// A generated file has three versions: the former one, the next one, and the live one, which an operator or CONFIG REWRITE may have
// changed. They are merged by directive:
//
//	former = next                the live lines stay
//	former = live, or no file    the next lines apply
//	all three differ             the live lines stay, and the operator is told

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"kvorum/base/vfs"
	"kvorum/config"
)

// formerFile has the former versions of a directory's generated files.
const formerFile = ".generated.json"

// file is a file's name within its directory, and its content.
type file struct{ Name, Text string }

// directory is a place for private files.
type directory struct {
	path  string
	owner *owner // nil for the current user
}

type owner struct{ uid, gid int }

// read follows no link out of the directory: root reads there what the services' user can write.
func (d directory) read(name string) (string, error) {
	f, err := os.OpenInRoot(d.path, name)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: filepath.Join(d.path, name), Err: errors.Unwrap(err)}
	}
	defer f.Close()
	content, err := vfs.ReadAllLimited(f, config.FileBytesMax)
	return string(config.Decode(content)), err
}

func (d directory) readJSON(name string, into any) error {
	content, err := d.read(name)
	if err != nil {
		return err
	}
	err = json.Unmarshal([]byte(content), into)
	if err == nil {
		return nil
	}
	end := int64(len(content)) // of what was read, including the wrong byte
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		end = min(end, syntax.Offset)
	} else if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		end = min(end, mismatch.Offset)
	}
	line := 1 + strings.Count(content[:max(0, end-1)], "\n")
	return fmt.Errorf("%s is damaged in line %d: %w", filepath.Join(d.path, name), line, err)
}

func jsonFile(name string, value any) file {
	content, _ := json.MarshalIndent(value, "", "  ") // our types have only texts and numbers
	return file{name, string(content) + "\n"}
}

// write replaces files, and returns the names of those whose content has changed.
func (d directory) write(files ...file) (changed []string, err error) {
	for _, f := range files {
		if live, err := d.read(f.Name); err == nil && live == f.Text {
			continue
		}
		err := vfs.Replace(filepath.Join(d.path, f.Name), 0o600, func(out *os.File) error {
			_, err := out.WriteString(f.Text)
			if err == nil && d.owner != nil {
				err = out.Chown(d.owner.uid, d.owner.gid)
			}
			return err
		})
		if err != nil {
			return changed, err
		}
		changed = append(changed, f.Name)
	}
	return changed, nil
}

// set replaces the lines of a directive in a file.
func (d directory) set(name, directive, lines string) error {
	live, err := d.read(name)
	if err == nil {
		_, err = d.write(file{name, withLines(live, directive, lines)})
	}
	return err
}

// copyTo copies those of the named files that exist, and replaces pairs of old and new texts in them.
func (d directory) copyTo(target directory, named []file, oldNew ...string) error {
	for _, f := range named {
		live, err := d.read(f.Name)
		if err == nil {
			_, err = target.write(file{f.Name, strings.NewReplacer(oldNew...).Replace(live)})
		}
		if vfs.Gone(err) != nil {
			return err
		}
	}
	return nil
}

// update merges the next versions of generated files into the directory. It leaves files alone that it has not created.
func (d directory) update(next []file, warnings io.Writer) (changed []string, err error) {
	var former []file
	if err := d.readJSON(formerFile, &former); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	changed, err = d.mergeAll(former, next, warnings)
	if err == nil {
		_, err = d.write(jsonFile(formerFile, next))
	}
	return changed, err
}

// dropObsolete removes the generated files that have no next version. If a node of that name were added later, update would take such a
// file for the operator's own, and keep its outdated content. One that was edited gets another name.
func (d directory) dropObsolete(next []file, warnings io.Writer) error {
	var former []file
	if err := d.readJSON(formerFile, &former); err != nil {
		return vfs.Gone(err)
	}
	for _, old := range former {
		if slices.ContainsFunc(next, func(f file) bool { return f.Name == old.Name }) {
			continue
		}
		path := filepath.Join(d.path, old.Name)
		live, err := d.read(old.Name)
		switch {
		case err != nil: // it is gone, or unreadable
		case live == old.Text:
			err = os.Remove(path)
		default:
			fmt.Fprintf(warnings, "Warning: the deployment no longer uses %s. Your edits are kept in %[1]s.unused.\n", path)
			err = os.Rename(path, path+".unused")
		}
		if vfs.Gone(err) != nil {
			return err
		}
	}
	return nil
}

func (d directory) mergeAll(former, next []file, warnings io.Writer) (changed []string, err error) {
	merged := slices.Clone(next)
	for i, f := range next {
		live, err := d.read(f.Name)
		at := slices.IndexFunc(former, func(old file) bool { return old.Name == f.Name })
		var kept []string
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case at >= 0:
			merged[i].Text, kept = merge(former[at].Text, f.Text, live)
		case live != f.Text:
			merged[i].Text, kept = live, []string{"content"}
		}
		if len(kept) > 0 {
			fmt.Fprintf(warnings, "Warning: %s has its own %s, which stays. To apply the new one, edit that file.\n",
				filepath.Join(d.path, f.Name), strings.Join(kept, ", "))
		}
	}
	return d.write(merged...)
}

// merge returns the live text with the changes from former to next, and the directives whose change it has not applied.
func merge(former, next, live string) (merged string, kept []string) {
	if live == former {
		return next, nil
	}
	seen := map[string]bool{"": true}
	for line := range strings.Lines(next + "\n" + former) {
		name := directiveOf(line)
		if seen[name] {
			continue
		}
		seen[name] = true
		was, wanted, is := valueOf(former, name), valueOf(next, name), valueOf(live, name)
		switch {
		case wanted == was || wanted == is:
		case is == was:
			live = withLines(live, name, linesOf(next, name))
		default:
			kept = append(kept, name)
		}
	}
	return live, kept
}

// directiveOf returns what a line of a configuration, a proxy's pool or an environment file sets; "" for a comment.
func directiveOf(line string) string {
	words := strings.Fields(line)
	if len(words) == 0 || words[0][0] == '#' {
		return ""
	}
	if directive, known := config.Lookup(words[0]); known {
		return directive.Name // also for an alias
	}
	if len(words) > 2 && (words[0] == "user" || words[0] == "sentinel") {
		return words[0] + " " + words[1]
	}
	name, _, _ := strings.Cut(words[0], "=")
	return name
}

func linesOf(content, name string) (lines string) {
	for line := range strings.Lines(content) {
		if directiveOf(line) == name {
			lines += strings.TrimRight(line, " \r\n") + "\n"
		}
	}
	return lines
}

// valueOf returns a directive's value in a form that CONFIG REWRITE does not change, as it does units, quotes and defaults.
func valueOf(content, name string) string {
	lines := linesOf(content, name)
	if strings.HasPrefix(name, "user ") {
		return userRules(lines)
	}
	parsed := config.New(config.Options{})
	if parsed.Load([]byte(lines), config.Loader{}) == nil {
		if value, known := parsed.Text(name); known {
			return value
		}
	}
	return lines
}

// userRules returns the rules of a user line without those that CONFIG REWRITE adds. Only the order of those for commands matters.
func userRules(line string) string {
	var commands, others []string
	for _, rule := range splitRules(line) {
		switch {
		case rule[0] == '(':
			others = append(others, userRules(strings.Trim(rule, "()")))
		case rule == "-@all":
			commands = nil
		case rule[0] == '+' || rule[0] == '-':
			commands = append(commands, rule)
		case rule != "sanitize-payload" && rule != "resetchannels":
			others = append(others, rule)
		}
	}
	slices.Sort(others)
	return fmt.Sprint(others, commands)
}

// rulePattern matches a selector in parentheses, or else a word.
var rulePattern = regexp.MustCompile(`\([^()]*\)|\S+`)

func splitRules(line string) []string { return rulePattern.FindAllString(line, -1) }

// withLines puts lines in the place of a directive's first line, or else at the end.
func withLines(content, name, lines string) string {
	var b strings.Builder
	for line := range strings.Lines(content) {
		if directiveOf(line) != name {
			b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
			continue
		}
		b.WriteString(lines)
		lines = ""
	}
	return b.String() + lines
}

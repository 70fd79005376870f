package config

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/quote"
)

// A LoadError says why a configuration stops the start of the server.
type LoadError struct {
	Line    int    // 1-based; 0: the text as a whole
	Text    string // text of the line without spaces around it
	Problem string
}

// Error is a Go error; the user reads Report.
func (e *LoadError) Error() string {
	return fmt.Sprintf("config: line %d: %s", e.Line, e.Problem)
}

// Report is what the server prints on standard error before it exits with
// status 1. version is the version of Redis it stands for.
func (e *LoadError) Report(version string) string {
	s := "\n*** FATAL CONFIG FILE ERROR (Redis " + version + ") ***\n"
	if e.Line > 0 {
		s += fmt.Sprintf("Reading the configuration file, at line %d\n>>> '%s'\n", e.Line, e.Text)
	}
	return s + e.Problem + "\n"
}

// A Line is a directive that has no value to keep: rename-command, user,
// loadmodule, sentinel, or a module's.
type Line struct {
	Number int      // 1-based, in the text it came from
	Text   string   // the whole line, trimmed
	Args   []string // Args[0] is the name in lower case
	// Included says that the line comes from a file that an include directive names.
	Included bool
}

// A Loader is what Load needs from its caller. All fields may be nil.
type Loader struct {
	// Include returns the text of the files that an include directive names.
	// A pattern with [ * or ? stands for all files it matches, one after the
	// other in order of their names, and for no text if there are none. An
	// error stops Load, which returns it as it is. Nil: include is refused.
	// Each file has passed Decode.
	Include func(pattern string) ([]byte, error)
	// Extra takes the directives that are not in the table, after their
	// words have been counted. An error refuses the line; its text is shown
	// to the user. Nil: they are refused.
	Extra func(line Line) error
	// Sentinel allows the sentinel directive.
	Sentinel bool
}

// FileBytesMax is the size limit of a configuration file, of all its included files together, of an ACL file, and of the
// state files of Sentinel and Cluster. It leaves room for half a million users.
//
// COMPAT: file-size: Redis reads a file of any size.
const FileBytesMax = 128 << 20

// includeDepthMax ends a circle of files that include each other.
//
// COMPAT: include-depth: Redis goes on until it has no memory left.
const includeDepthMax = 64

// deprecatedNames are accepted with one argument and ignored.
var deprecatedNames = []string{
	"list-max-ziplist-entries", "list-max-ziplist-value", "lua-replicate-commands",
}

// Load reads the text of a configuration: file, standard input and command
// line already put together (CommandLine.Text), in the form that Decode returns. Later lines win; save lines
// add up, after the first one has dropped the defaults. No hooks run: the
// server does that with RunHooks when it has what they change.
// Errors: *LoadError, or what Include returned. The values are then those of
// the lines before the bad one: the Config is of no further use.
func (c *Config) Load(text []byte, l Loader) error {
	c.savePointsLoaded = false
	if err := c.loadText(string(text), &l, 0); err != nil {
		return err
	}
	return c.checkLoaded()
}

// checkLoaded checks directives that depend on each other.
func (c *Config) checkLoaded() error {
	if problem := c.checkCuckoo(); problem != "" {
		return &LoadError{Problem: problem}
	}
	if !c.Bool("cluster-enabled") {
		if c.Int("cluster-plain-port") != 0 {
			return &LoadError{Problem: "cluster-plain-port is for nodes of a cluster: it needs cluster-enabled yes"}
		}
		return nil
	}
	if _, _, replica := c.ReplicaOf(); replica {
		return &LoadError{Problem: "replicaof directive not allowed in cluster mode"}
	}
	// COMPAT: cluster-databases: tools that ask for the directive databases learn how many the node has.
	row, have := mustRow("databases", KindInt), c.Int("cluster-databases")
	if n := c.Int("databases"); n > 1 && n != have && !c.values[row].equal(defaults[row]) {
		c.warn(fmt.Sprintf("WARNING: Changing databases number from %d to %d since we are in cluster mode", n, have))
	}
	c.values[row] = value{num: have}
	return nil
}

func (c *Config) loadText(text string, l *Loader, depth int) error {
	number, rewritten := 0, strings.Contains(text, rewriteSignature)
	for raw := range strings.SplitSeq(text, "\n") {
		number++
		line, problem, doubt := checkFileLine(raw, rewritten)
		if problem != "" {
			shown, _, _ := strings.Cut(line, "\r") // the rest would overwrite it at a terminal
			return &LoadError{Line: number, Text: shown, Problem: problem}
		}
		if line == "" || line[0] == '#' {
			continue
		}
		problem, err := c.loadLine(Line{Number: number, Text: line, Included: depth > 0}, l, depth)
		if directive, commented := cutComment(line); problem != "" && err == nil && commented {
			if mayHoldPassword(directive) {
				problem += commentHint
			} else {
				problem, err = c.loadLine(Line{Number: number, Text: directive, Included: depth > 0}, l, depth)
			}
		}
		if err != nil {
			return err
		}
		if problem != "" {
			return &LoadError{Line: number, Text: line, Problem: problem}
		}
		if doubt != "" {
			name, _, _ := strings.Cut(line, " ")
			c.warn(fmt.Sprintf("Line %d of the configuration, %s, %s", number, name, doubt))
		}
	}
	return nil
}

func (c *Config) loadLine(line Line, l *Loader, depth int) (problem string, err error) {
	args, ok := quote.Words(line.Text)
	if !ok {
		return "Unbalanced quotes in configuration line", nil
	}
	if len(args) == 0 {
		return "", nil
	}
	args[0] = ascii.Lower(args[0])
	line.Args = args
	if e, ok := lookup(args[0]); ok {
		return c.loadDirective(e.row, args[1:]), nil
	}
	for _, name := range deprecatedNames {
		if args[0] == name && len(args) == 2 {
			return "", nil
		}
	}
	if problem := c.loadBloomArguments(args); problem != "" {
		return problem, nil
	}
	if args[0] != "include" || len(args) != 2 || l.Include == nil {
		return extra(line, l), nil
	}
	if depth == includeDepthMax {
		return "Too many nested include directives", nil
	}
	included, err := l.Include(args[1])
	if err != nil {
		return "", err
	}
	return "", c.loadText(string(included), l, depth+1)
}

// loadDirective stores the words of a line in a row. One word of a MultiArg
// row may hold all words: save "3600 1".
func (c *Config) loadDirective(row int, words []string) (problem string) {
	d := &table[row]
	if d.Flags&MultiArg == 0 && len(words) != 1 {
		return wrongCount
	}
	if d.Flags&MultiArg != 0 && len(words) == 1 && words[0] != "" {
		words, _ = quote.Words(words[0]) // unbalanced quotes give no words, as in Redis
	}
	before := c.values[row]
	if _, problem := c.store(row, words); problem != "" {
		return problem
	}
	c.isSet[row] = true
	if d.Kind == KindSave {
		c.addSavePoints(row, before, len(words) == 1 && words[0] == "")
	}
	return ""
}

// addSavePoints puts the points of a further save line behind those of the
// lines before. save "" drops all.
//
// COMPAT: save-after-include: in Redis, once a file was included, each save
// line of the including file drops those before it; here they still add up.
func (c *Config) addSavePoints(row int, before value, drop bool) {
	if !drop && c.savePointsLoaded {
		said := c.values[row].words
		c.values[row] = value{words: append(append([]string(nil), before.words...), said...)}
	}
	c.savePointsLoaded = true
}

// ofModule reports whether a directive is a module's: its name has a dot, or the prefix of a module that comes with Redis 8.
func ofModule(name string) bool {
	prefix, _, dashed := strings.Cut(name, "-")
	return strings.Contains(name, ".") || dashed && slices.Contains([]string{"search", "ts", "bf", "cf"}, prefix)
}

// extra hands over a directive that is not in the table.
func extra(line Line, l *Loader) (problem string) {
	name, count := line.Args[0], len(line.Args)
	bad := "Bad directive or wrong number of arguments" + oddCharacter(name)
	if meant := similar(name); meant != "" && !slices.Contains(deprecatedNames, name) {
		bad += ": did you mean " + meant + "?"
	}
	switch {
	case name == "rename-command" && count == 3:
	case name == "user" && count >= 2:
	case name == "loadmodule" && count >= 2:
	case name == "sentinel":
		if count == 1 {
			return "" // the command line's --sentinel
		}
		if !l.Sentinel {
			return "sentinel directive while not in sentinel mode"
		}
	case ofModule(name):
		if count < 2 {
			return "Module config specified without value"
		}
	default:
		return bad
	}
	if l.Extra == nil {
		return bad
	}
	if err := l.Extra(line); err != nil {
		return err.Error()
	}
	return ""
}

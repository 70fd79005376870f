package datadriven

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// servers is a set of the newer oracles.
type servers uint8

const (
	redis8  servers = 1 << iota // Redis 8.8 and later
	valkey9                     // Valkey 9.1 and later
	both    = redis8 | valkey9
)

// difference names commands to which a newer oracle gives another reply than the older server that wrote a script. kvorum
// keeps the reply in the script.
type difference struct {
	of       servers
	scripts  string // regexp for a whole name such as "keycmd/scan", "conncmd/wire/tracking" or "config/script/set"
	commands string // regexp for the beginning of a command's line, in any case; "": the whole script is skipped
	was, is  string // if was is given, the replies are still compared, with this regexp replaced in the expected lines; is may be a /regexp/
	reason   string
}

// differencesOf returns the differences of a server in one script.
func differencesOf(srv *server, path string) (known []difference) {
	var of servers
	switch {
	case srv.name == "redis" && !older(srv.own, "8.8"):
		of = redis8
	case srv.name == "valkey" && !older(srv.own, "9.1"):
		of = valkey9
	}
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	pkg, name, _ := strings.Cut(strings.TrimSuffix(filepath.ToSlash(path), ".txt"), "/testdata/")
	name = filepath.Base(pkg) + "/" + name
	for _, d := range differences {
		if d.of&of != 0 && regexp.MustCompile("^(?:"+d.scripts+")$").MatchString(name) {
			known = append(known, d)
		}
	}
	return known
}

// excused reports whether known differences explain the replies to a block of one command.
func (b *block) excused(g got, known []difference) bool {
	reworded := *b
	reworded.want = slices.Clone(b.want)
	for _, d := range known {
		if !regexp.MustCompile("(?i)^(?:" + d.commands + ")").MatchString(b.cmds[0].text) {
			continue
		}
		if d.was == "" {
			return true
		}
		was := regexp.MustCompile(d.was)
		for i, line := range reworded.want {
			reworded.want[i] = was.ReplaceAllString(line, d.is)
			reworded.match = reworded.match || isRegexp(d.is)
		}
	}
	return reworded.diff(g) == nil
}

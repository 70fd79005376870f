package acl_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvorum/acl"
	"kvorum/base/quote"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
)

// table returns the table of all commands.
var table = sync.OnceValue(func() *command.Table {
	t, err := command.NewTable(all.Families()...)
	if err != nil {
		panic(err)
	}
	return t
})

// users returns the users of a new server.
func users() *acl.Users { return acl.New(table().ForRules()) }

// rules returns the line of a user after ACL SETUSER with some words.
func rules(t *testing.T, words ...string) *acl.User {
	t.Helper()
	u, _, err := users().Set("u", words)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// The quick check and the complete one never disagree: a request that passes is allowed.
func TestPassesOnlyWhatCheckAllows(t *testing.T) {
	get := table().Lookup([]byte("get"))
	var view command.Permissions
	for _, words := range []string{
		"+@all ~*", "+get ~a*", "+get ~b ~a?c ~[x]* ~", "+get %R~r*", "+get %R~r* %W~r*", "-@all ~*", "+@all -get (~* +get)", "+select|0 ~*",
	} {
		u := rules(t, strings.Fields(words)...)
		for _, key := range []string{"", "a", "b", "abc", "x1", "r", "bb"} {
			args := [][]byte{[]byte("get"), []byte(key)}
			passes := u.Rules().Passes(get.ID, []keyspace.Key{{Bytes: []byte(key)}})
			why, _ := u.Rules().Check(view.Request(get, args, 0, 16))
			if passes && why != acl.Allowed {
				t.Errorf("%s: GET %q passes, but %s", words, key, why)
			}
			if allowed := why == acl.Allowed; !passes && allowed && !strings.ContainsAny(words, "%(") {
				t.Errorf("%s: GET %q is allowed and does not pass", words, key)
			}
		}
	}
}

// A user needs every database that a request reads or changes, also where Valkey 9.1.0 looks at only one of them.
func TestRequestsNeedAllTheirDatabases(t *testing.T) {
	u := rules(t, "+@all", "~*", "db=1,2")
	var view command.Permissions
	for _, test := range []struct {
		db      int
		request string
		want    acl.Reason
	}{
		{1, "move k 2", acl.Allowed}, {0, "move k 2", acl.DeniedDatabase},
		{1, "copy a b replace db 2", acl.Allowed}, {0, "copy a b db 2", acl.DeniedDatabase},
		{1, "copy a b replace db 3", acl.DeniedDatabase}, {1, "copy a b db 2 db 3", acl.DeniedDatabase},
		{1, "cluster flushslot 7", acl.DeniedDatabase}, {1, "trimslots ranges 1 7 7", acl.DeniedDatabase},
		{0, "clusterscan 0", acl.DeniedDatabase},
	} {
		args := bytes.Fields([]byte(test.request))
		if why, _ := u.Rules().Check(view.Request(table().Find(args), args, test.db, 16)); why != test.want {
			t.Errorf("%s in database %d: have %q, want %q", test.request, test.db, why, test.want)
		}
	}
}

// Redis cannot read rules by database, so only selectors that restrict databases print one.
func TestOnlyRestrictedSelectorsPrintDatabases(t *testing.T) {
	const want = "user u off sanitize-payload resetchannels db=1,3 -@all (resetchannels -@all) (resetchannels resetdbs -@all)"
	if have := rules(t, "db=3,1,3", "(db=1 alldbs)", "(resetdbs)").Line(); have != want {
		t.Fatalf("have %s\nwant %s", have, want)
	}
	us := users()
	if _, err := us.Load("F", []byte(want), ""); err != nil || us.Find("u").Line() != want {
		t.Fatalf("the line does not load as it was: %v", err)
	}
	if _, _, err := us.SetForRedis("v", []string{"on", "(db=1)"}); !errors.Is(err, acl.ErrDatabases) || us.Find("v") != nil {
		t.Errorf("a first rule by database for Redis: %v", err)
	}
	if _, _, err := us.SetForRedis("u", []string{"on"}); err != nil {
		t.Errorf("a user that has such rules already: %v", err)
	}
}

// Checking a request allocates nothing, whichever way the decision takes.
func TestChecksDoNotAllocate(t *testing.T) {
	u := rules(t, "+get", "+select|0", "%R~r*", "~a*", "~[b]*", "&c*", "+publish", "(~x* +set db=0,3)")
	var view command.Permissions
	for _, request := range []string{"get a1", "get r1", "get b1", "get no", "set x1 1", "select 0", "publish c1 x", "del a1"} {
		var args [][]byte
		for _, word := range strings.Fields(request) {
			args = append(args, []byte(word))
		}
		spec := table().Lookup(args[0])
		keys := []keyspace.Key{{Bytes: args[1]}}
		if n := testing.AllocsPerRun(100, func() {
			if !u.Rules().Passes(spec.ID, keys) {
				u.Rules().Check(view.Request(spec, args, 0, 16))
			}
		}); n != 0 {
			t.Errorf("%s: %v allocations", request, n)
		}
	}
}

// BenchmarkPasses checks GET for a user with 20 patterns; the last one matches.
func BenchmarkPasses(b *testing.B) {
	words := []string{"+get", "+set"}
	for c := 'a'; c < 'a'+20; c++ {
		words = append(words, "~"+string(c)+":*")
	}
	u, _, err := users().Set("u", words)
	if err != nil {
		b.Fatal(err)
	}
	id, keys := table().Lookup([]byte("get")).ID, []keyspace.Key{{Bytes: []byte("t:000000001234")}}
	for b.Loop() {
		if !u.Limits().Passes(id, keys) {
			b.Fatal("refused")
		}
	}
}

// First arguments are bytes: those that are no text in UTF-8 are kept and printed as they are.
func TestFirstArgumentsKeepTheirBytes(t *testing.T) {
	if line := rules(t, "+select|\xc4\xff").Line(); !strings.HasSuffix(line, " +select|\xc4\xff") {
		t.Errorf("the rule is printed as %q", line)
	}
}

// A user with more patterns than the index by first byte can tell apart still has all of them.
func TestAllOfManyPatternsCount(t *testing.T) {
	words := []string{"+get"}
	for i := range 600 {
		words = append(words, "~"+string(rune('a'+i%26))+strings.Repeat("x", i/26)+"-*")
	}
	u := rules(t, words...)
	get := table().Lookup([]byte("get"))
	for _, word := range words[1:] {
		key := keyspace.Key{Bytes: []byte(word[1:len(word)-1] + "1")}
		if !u.Rules().Passes(get.ID, []keyspace.Key{key}) {
			t.Errorf("%s does not allow %s", word, key.Bytes)
		}
	}
}

// The commands of a user who may do everything cost one test each. Any restriction ends that, and a deleted user may
// do nothing.
func TestOnlyUsersWithoutLimitsAreNotChecked(t *testing.T) {
	us := users()
	for _, c := range []struct {
		words string
		free  bool
	}{
		{"allkeys allchannels allcommands", true}, {"-get", false}, {"+get", true}, {"resetchannels", false}, {"&*", true},
		{"resetkeys", false}, {"%RW~*", true}, {"off resetpass", true}, {"nocommands", false},
	} {
		u, _, err := us.Set("u", strings.Fields(c.words))
		if err != nil {
			t.Fatal(err)
		}
		if free := u.Limits() == nil; free != c.free {
			t.Errorf("after %s: free is %v", c.words, free)
		}
	}
	u := us.Delete([]string{"u", "default", "nobody"})
	if len(u) != 1 || !u[0].Gone() || u[0].Limits() == nil || us.Find("default") == nil {
		t.Errorf("after the removal: %v", u)
	}
}

// A file with mistakes changes nothing and tells all of them, as Redis does; a file without the user
// default leaves the password of requirepass in force.
func TestDamagedFileChangesNothing(t *testing.T) {
	us := users()
	if _, _, err := us.Set("old", []string{"on"}); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"nonsense\nuser":                           "F:1 should start with user keyword followed by the username. F:2 should start with user keyword followed by the username. ",
		"user a on\n\n  user a off  \r\n":          "WARNING: Duplicate user 'a' found on line 3. ",
		"user a +nosuch -@bad what ~x on ~* ~y ~z": "F:1: Error in applying operation '+nosuch': Unknown command or category name in ACL. F:1: Error in applying operation '-@bad': Unknown command or category name in ACL. F:1: Syntax error. ",
		"USER a on":                  "F:1 should start with user keyword followed by the username. ",
		"#comment\nuser a on # none": "F:2: The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters. ",
		"user a on alldbs (alldbs)\nuser b on (+get DB=3,)\nuser c db=-1": "F:2: Syntax error. F:3: The provided database ID is out of range. ",
		"\uFEFF# shop\r\n# all\ruser default off\r":                       "F:2: The line has a carriage return (CR) without a line feed. Save the file with the line ends LF or CRLF. ",
		"user a on (+get ~x\nuser b":                                      "F:1: Unmatched parenthesis in selector definition. ",
	} {
		_, err := us.Load("F", []byte(text), "")
		want += "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
		if err == nil || err.Error() != want {
			t.Errorf("%q:\nhave %v\nwant %s", text, err, want)
		}
	}
	if us.Find("old") == nil || us.Find("a") != nil {
		t.Error("a file with mistakes has changed the users")
	}
	lost, err := us.Load("F", []byte("user new on  nopass   ~* +@all\n\n"), "secret")
	if err != nil || !lost || us.Find("old") != nil || us.Find("new") == nil || us.Open() {
		t.Errorf("lost %v, error %v, %q", lost, err, us.FileText())
	}
	if us.Login([]byte("default"), []byte("secret")) == nil || us.Login([]byte("default"), []byte("")) != nil {
		t.Error("requirepass does not hold beside a file without the user default")
	}
}

// Lines that begin with # are comments, and words may stand behind tabs.
func TestACLFileOfAPerson(t *testing.T) {
	us := users()
	if _, err := us.Load("F", []byte("# operators\nuser\tann on\tnopass ~a:*\t+get\n\t# user bob on\n"), ""); err != nil {
		t.Fatal(err)
	}
	if us.Find("bob") != nil || us.Find("ann") == nil || !strings.HasSuffix(us.Find("ann").Line(), "~a:* resetchannels -@all +get") {
		t.Errorf("users:\n%s", us.FileText())
	}
}

// Whatever ACL SETUSER accepts can be read again from ACL files and from configurations, and means
// the same then.
func FuzzRules(f *testing.F) {
	for _, seed := range []string{
		"on >a ~a* %R~b +@all -get", "(+get ~x) ( %W~y &c ) +config|get", "+select|0 nopass reset on ~\"", "%R~* %W~* ~a", "(~bar))", "% %R ~ & +",
		"~a (~b \"+get\") #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b", "+@read -@read (()) ()", "+select|a\"b", "(+select|') -@all",
	} {
		f.Add("name", seed)
	}
	f.Fuzz(func(t *testing.T, name, text string) {
		us := users()
		if !acl.ValidName(name) || name == acl.DefaultName {
			return
		}
		u, _, err := us.Set(name, strings.Split(text, " "))
		if err != nil {
			if us.Find(name) != nil {
				t.Fatalf("%q has added a user in spite of %v", text, err)
			}
			return
		}
		line := u.Line()
		fromFile := users()
		if _, err := fromFile.Load("F", us.FileText(), ""); err != nil {
			t.Fatalf("%q cannot be read again: %v", line, err)
		}
		if again := fromFile.Find(name); again == nil || again.Line() != line {
			t.Fatalf("%q is read from a file as %q", line, fromFile.FileText())
		}
		fromConfig := users()
		for _, l := range us.ConfigLines() {
			words, ok := quote.Words(l)
			if !ok {
				t.Fatalf("%q is no line of a configuration", l)
			}
			if _, err := acl.CheckWords(fromConfig.Commands, words[2:]); err != nil {
				t.Fatalf("%q: %v", l, err)
			}
			if err := fromConfig.Declare(words[1], words[2:]); err != nil {
				t.Fatalf("%q: %v", l, err)
			}
		}
		if have, want := fromConfig.FileText(), us.FileText(); !slices.Equal(have, want) {
			t.Fatalf("the lines of the configuration are read as %q, want %q", have, want)
		}
	})
}

// An ACL file of any bytes is refused without a change, or gives users that can be written and read again.
func FuzzFile(f *testing.F) {
	for _, seed := range []string{"user a on\nuser b off ~x", "user default on nopass ~* &* +@all\n", "user a (+get", "user  on", "user a (+get\t~x )\r\n", "\x00user"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		us := users()
		before := string(us.FileText())
		if _, err := us.Load("F", text, ""); err != nil {
			if after := string(us.FileText()); after != before {
				t.Fatalf("%v, and the users are %q", err, after)
			}
			return
		}
		again := users()
		if _, err := again.Load("F", us.FileText(), ""); err != nil || !slices.Equal(again.FileText(), us.FileText()) {
			t.Fatalf("%q is read as %q: %v", us.FileText(), again.FileText(), err)
		}
	})
}

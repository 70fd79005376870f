package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/base/logx"
	"kvorum/config"
)

// startUsers reads a configuration and its users as a start does, and returns ACL LIST or the error that
// stops the start.
func startUsers(t *testing.T, text string) string {
	t.Helper()
	table, err := commandTable()
	if err != nil {
		t.Fatal(err)
	}
	x := extraLines{table: table}
	cfg := config.New(config.Options{})
	if err := cfg.Load([]byte("port 0\n"+text), config.Loader{Extra: x.take}); err != nil {
		if bad, ok := err.(*config.LoadError); ok {
			return bad.Problem
		}
		return err.Error()
	}
	log := &strings.Builder{}
	s, err := newServer(cfg, "", logx.New(logx.Options{Stdout: log}), table, nil, environment{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.AdoptUsers(x.users); err != nil {
		return log.String() + err.Error()
	}
	return strings.Join(s.eng.Users.ConfigLines(), "\n")
}

const hashOfFoo = "#2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae"

// The lines that CONFIG REWRITE of Redis 6.0, 6.2, 7.0 and 7.2 writes give the same users as in Redis
// 7.2, and requirepass is the password of the user default unless a line says otherwise.
func TestUserLinesOfEveryRedisLoad(t *testing.T) {
	const free = "user default on nopass sanitize-payload ~* &* +@all"
	for text, want := range map[string]string{
		"":                                "user default on nopass sanitize-payload ~* &* +@all",
		"requirepass foo":                 "user default on sanitize-payload " + hashOfFoo + " ~* &* +@all",
		"user default on nopass ~* +@all": "user default on nopass sanitize-payload ~* resetchannels +@all",
		"user default on nopass ~* +@all\nacl-pubsub-default allchannels":          free,
		"user default on nopass ~* &* +@all":                                       free,
		"user default on nopass sanitize-payload ~* &* +@all":                      free,
		"requirepass foo\nuser default on nopass ~* &* +@all":                      free,
		"user default on nopass ~* &* +@all\nrequirepass foo":                      free,
		"USER b ON (+get ~x) ( +set )\nuser a off >foo %R~k &c +@read -get\nhz 10": "user a off sanitize-payload " + hashOfFoo + " %R~k resetchannels &c -@all +@read -get\nuser b on sanitize-payload resetchannels -@all (~x resetchannels -@all +get) (resetchannels -@all +set)\n" + free,
	} {
		if have := startUsers(t, text); have != want {
			t.Errorf("%s:\nhave %s\nwant %s", text, have, want)
		}
	}
}

// Damaged lines and files stop the start with the texts of Redis.
func TestDamagedUsersStopTheStart(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "users.acl")
	if err := os.WriteFile(file, []byte("user a on +nosuch\nfoo\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"user a on what ~x":      "Error in user declaration 'a': Syntax error",
		"user a on ~x ~y what":   "Error in user declaration '~x': Syntax error",
		"user a on\nuser a on":   "Error in user declaration 'a': Duplicate user found. A user can only be defined once in config files",
		"user a on +nosuch":      "Error loading ACL rule '+nosuch' for the user named 'a': Unknown command or category name in ACL",
		"user a on (+get ~x":     "Unmatched parenthesis in acl selector starting at '(+get'.",
		"user \"a b\" on":        "Spaces not allowed in ACL usernames",
		"aclfile x\nuser a on":   "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. ",
		"aclfile " + dir + "/no": "Aborting Redis startup because of ACL errors: Error loading ACLs, opening file '" + dir + "/no': No such file or directory",
		"aclfile " + file: "Aborting Redis startup because of ACL errors: " + file + ":1: Error in applying operation '+nosuch': Unknown command or category name in ACL. " +
			file + ":2 should start with user keyword followed by the username. WARNING: ACL errors detected, ",
	} {
		if have := startUsers(t, text); !strings.Contains(have, want) {
			t.Errorf("%s:\nhave %s\nwant %s", text, have, want)
		}
	}
}

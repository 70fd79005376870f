package link

import (
	"strings"
	"testing"

	"kvorum/resp"
)

func TestParseURI(t *testing.T) {
	for uri, want := range map[string]Target{
		"redis://":                      {Host: "h", Port: 1},
		"redis://db1":                   {Host: "db1", Port: 1},
		"valkey://db1:7000/3":           {Host: "db1", Port: 7000, DB: 3},
		"redis://joe:p%40ss@db1":        {Host: "db1", Port: 1, User: "joe", Password: "p@ss", Login: true},
		"redis://secret@db1:7/":         {Host: "db1", Port: 7, Password: "secret", Login: true},
		"redis://:se:cret@[::1]:7000/1": {Host: "::1", Port: 7000, Password: "se:cret", Login: true, DB: 1},
		"rediss://db1":                  {Host: "db1", Port: 1, Encrypted: true},
		"REDIS:///2":                    {Host: "h", Port: 1, DB: 2},
	} {
		have := Target{Host: "h", Port: 1}
		if err := have.ParseURI(uri); err != nil || have != want {
			t.Errorf("%s: %+v, %v, want %+v", uri, have, err, want)
		}
	}
	for _, uri := range []string{"", "db1", "http://db1", "redis://db1:x", "redis://db1:70000", "redis://db1/x"} {
		if err := new(Target).ParseURI(uri); err == nil {
			t.Errorf("%q is taken", uri)
		}
	}
}

// A node that does not know its own address sends an empty one: it is the node we are connected to.
func TestMastersAreFoundInSlots(t *testing.T) {
	const wire = "*3\r\n*3\r\n:0\r\n:5\r\n*2\r\n$0\r\n\r\n:7000\r\n" +
		"*4\r\n:6\r\n:16382\r\n*2\r\n$2\r\nh2\r\n:7001\r\n*2\r\n$2\r\nh3\r\n:7002\r\n" +
		"*3\r\n:16383\r\n:16383\r\n*2\r\n$0\r\n\r\n:7000\r\n"
	v, err := resp.NewReplyReader(strings.NewReader(wire)).Read()
	if err != nil {
		t.Fatal(err)
	}
	target := Target{Host: "h1", Port: 9, User: "u"}
	list, err := target.shards(&v)
	if err != nil || len(list) != 2 || list[0].Address() != "h1:7000" || len(list[0].Slots) != 2 || list[1].Address() != "h2:7001" || list[1].User != "u" {
		t.Errorf("%+v, %v", list, err)
	}
}

package proxy

import (
	"strings"
	"testing"
)

func proxyWithoutPools(t testing.TB) *Proxy {
	commands, err := commandTable()
	if err != nil {
		t.Fatal(err)
	}
	return &Proxy{commands: commands, rules: rulesOf(commands)}
}

// The commands of a script are found in each way that Lua has of writing a call, and not in comments or in other strings.
func TestReachOfScripts(t *testing.T) {
	p := proxyWithoutPools(t)
	for source, want := range map[string]string{
		`return 1`:                                                      "",
		`return {'keys', "scan", ARGV[1]}`:                              "",
		`return redis.call('PUBLISH', 'keys', 'get')`:                   "",
		"-- redis.call('KEYS', '*')\nreturn redis.call('TIME')":         "",
		"--[==[ ]] \n redis.call('KEYS', '*') ]==] return 1":            "",
		`return "it's \" redis.call('KEYS', '*')"`:                      "",
		`return [[redis.call('KEYS', '*')]]`:                            "",
		`return redis.call('keys', ARGV[1])`:                            "keyspace=keys",
		"return server . pcall ( --\n [[Scan]] , 0 )":                   "keyspace=scan",
		`return redis.call"DBSIZE"`:                                     "keyspace=dbsize",
		"#!lua flags=no-writes\nreturn redis.call('RANDOMKEY')":         "keyspace=randomkey",
		`redis.call('GET', ARGV[1]) redis.call("FLUSHDB")`:              "keyspace=flushdb keyed=get",
		`local r = redis.call return r('SCAN', 0)`:                      "keyspace=scan",
		`local r = redis.call return r('PUBLISH', 'keys', t.r('scan'))`: "",
		`local r = redis.call('TIME') return r('SCAN', 0)`:              "",
		`local r = redis.pcall return each(r, 'SCAN')`:                  "unsure",
		`return pcall(redis.call, 'FLUSHALL')`:                          "keyspace=flushall",
		`pcall(redis.call, 'TIME') return {['keys'] = 1}`:               "",
		`return queue.call('keys')`:                                     "unsure",
		`return redis['call']('del', ARGV[1])`:                          "unsure",
		`return redis.call('\100bsize')`:                                "unsure",
		`return loadstring(ARGV[1])()`:                                  "unsure",
		`return redis.call(unpack(ARGV))`:                               "unsure",
		`return redis.call('KE' .. ARGV[1])`:                            "unsure",
		`redis.call(ARGV[1] == 'all' and 'KEYS' or 'TYPE', 'x*')`:       "unsure",
	} {
		var have []string
		r := p.reachOf([]byte(source))
		if r.keyspace != nil {
			have = append(have, "keyspace="+r.keyspace.Name)
		}
		if r.keyed != nil {
			have = append(have, "keyed="+r.keyed.Name)
		}
		if r.unsure {
			have = append(have, "unsure")
		}
		if strings.Join(have, " ") != want {
			t.Errorf("%s: have %q, want %q", source, have, want)
		}
	}
}

// A source that ends anywhere, also within a string, an escape or a comment, is read to its end, and keeps the calls before the cut.
func TestReachOfTruncatedScripts(t *testing.T) {
	const call = `redis.call('KEYS', '*') `
	const rest = `x = "a\"\\" .. [=[b]]]=] --[[c]] redis.pcall('GET', t['call']) --[= d`
	p := proxyWithoutPools(t)
	for end := range len(rest) + 1 {
		if r := p.reachOf([]byte(call + rest[:end])); r.keyspace == nil {
			t.Errorf("KEYS is not found before %s", rest[:end])
		}
	}
}

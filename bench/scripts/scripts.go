//go:build linux

package scripts

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// Script is a script that is measured, with the data that it needs.
type Script struct {
	Title string

	source   string
	args     []string // arguments of EVALSHA after the hash: number of keys, keys, other arguments
	fill     string   // command that is sent before each burst, once for each key; FILL is the hash of fillQueue
	fillKeys int      // number of keys for fill
	once     bool     // the script uses up what fill adds: a burst runs it once for each key
}

const (
	Clients = 50 // connections of a burst
	Depth   = 16 // requests in a pipeline

	fillDepth  = 512     // requests in a pipeline while data are added
	keyCount   = 100_000 // keys of the scripts that name one key
	value      = "0123456789abcdef0123456789abcdef"
	checkCount = 50     // replies that are compared
	lockCount  = 60_000 // locks that one burst releases
	jobCount   = 1000   // jobs that go round in the queue
)

// moveJob does what queues do when a worker takes a job, and when it has done it.
const moveJob = `local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2])
if not id then return false end
local job = KEYS[3] .. id
redis.call('SET', job .. ':lock', ARGV[1], 'PX', 30000)
redis.call('HSET', job, 'processedOn', ARGV[2])
redis.call('XADD', KEYS[4], 'MAXLEN', '~', 1000, '*', 'event', 'active', 'jobId', id)
local data = redis.call('HMGET', job, 'name', 'data')
redis.call('HINCRBY', job, 'attempts', 1)
redis.call('DEL', job .. ':lock')
redis.call('ZADD', KEYS[5], ARGV[2], id)
redis.call('LREM', KEYS[2], 1, id)
redis.call('LPUSH', KEYS[1], id)
return {id, data[1], data[2]}`

// takeTokens is a rate limiter: a bucket of tokens that fills with time.
const takeTokens = `local capacity, rate, now = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local state = redis.call('HMGET', KEYS[1], 'tokens', 'time')
local tokens, last = tonumber(state[1]) or capacity, tonumber(state[2]) or now
tokens = math.min(capacity, tokens + math.max(0, now - last) * rate)
local allowed = tokens >= 1
if allowed then tokens = tokens - 1 end
redis.call('HSET', KEYS[1], 'tokens', tokens, 'time', now)
redis.call('EXPIRE', KEYS[1], math.ceil(capacity / rate))
return {allowed and 1 or 0, math.floor(tokens)}`

// All returns the scripts in the order of the report.
func All() []Script { return slices.Clone(all) }

var all = []Script{
	{Title: "one GET", source: `return redis.call('GET', KEYS[1])`,
		args: []string{"1", "key:__rand_int__"}, fill: "SET key:__rand_int__ " + value, fillKeys: keyCount},
	{Title: "releasing a lock: GET, compare, DEL",
		source: `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`,
		args:   []string{"1", "lock:__rand_int__", "owner"}, fill: "SET lock:__rand_int__ owner", fillKeys: lockCount, once: true},
	{Title: "a token bucket: HMGET, arithmetic, HSET, EXPIRE", source: takeTokens,
		args: []string{"1", "bucket:__rand_int__", "100", "0.5", "__unix_time__"}},
	{Title: "moving a job through a queue: ten calls", source: moveJob,
		args: []string{"5", "queue:wait", "queue:active", "queue:job:", "queue:events", "queue:done", "worker", "__unix_time__"},
		fill: "EVALSHA FILL 2 queue:wait queue:job:__rand_int__ __same_int__", fillKeys: jobCount},
	{Title: "a leaderboard: ZINCRBY, ZREVRANK",
		source: `local score = redis.call('ZINCRBY', KEYS[1], ARGV[1], ARGV[2]) return {score, redis.call('ZREVRANK', KEYS[1], ARGV[2])}`,
		args:   []string{"1", "board", "3", "player:__rand_int__"}},
	{Title: "1 000 steps of arithmetic", source: `local x = 0 for i = 1, 1000 do x = x + i * 2 end return x`,
		args: []string{"0"}},
	{Title: "building and sorting a table of 1 000 elements",
		source: `local t, x = {}, 42 for i = 1, 1000 do x = x * 16807 % 2147483647 t[i] = x end table.sort(t) return {t[1], t[500], t[1000]}`,
		args:   []string{"0"}},
	{Title: "cjson: 2 KB decoded and encoded", source: `return cjson.encode(cjson.decode(ARGV[1]))`,
		args: []string{"0", jsonDocument()}},
}

// jsonDocument returns a document of about 2 KB, such as an order in a shop.
func jsonDocument() string {
	var items []string
	for i := range 16 {
		items = append(items, fmt.Sprintf(`{"sku":"A-%05d","title":"Thing number %d","price":%d.25,"count":%d,"gift":%t,"tags":["new","sale"]}`,
			i*7919, i, i*3+1, i%4+1, i%3 == 0))
	}
	return `{"id":918273,"customer":{"name":"Ada Lovelace","mail":"ada@example.org","since":1815},"paid":true,"note":"leave it at the \"back\" door\n","items":[` +
		strings.Join(items, ",") + `]}`
}

// fillQueue adds a job to the queue, unless there is one with this id.
const fillQueue = `if redis.call('HSETNX', KEYS[2], 'name', 'resize') == 1 then
redis.call('HSET', KEYS[2], 'data', '{"width":640,"height":480}')
redis.call('LPUSH', KEYS[1], ARGV[1]) end return 1`

// prepare loads the script into a server, fills the server, and returns the script's hash.
func (s *Script) prepare(ctx context.Context, addr string) (hash string, err error) {
	ctl, err := load.Dial(addr)
	if err != nil {
		return "", err
	}
	defer ctl.Close()
	fillHash, err := ctl.Do("SCRIPT", "LOAD", fillQueue)
	if err != nil {
		return "", err
	}
	if hash, err = ctl.Do("SCRIPT", "LOAD", s.source); err != nil || s.fill == "" {
		return hash, err
	}
	l := &load.Load{Addr: addr, Conns: 1, Depth: fillDepth, Request: strings.Fields(strings.ReplaceAll(s.fill, "FILL", fillHash)),
		Keys: drive.Keys{InOrder: true, Count: uint64(s.fillKeys)}, Total: s.fillKeys}
	_, err = l.Run(ctx)
	return hash, err
}

// Check empties the servers, and returns an error unless all give the same replies to the script.
func (s *Script) Check(ctx context.Context, addrs []string) error {
	var replies [checkCount]string
	for k, addr := range addrs {
		ctl, err := load.Dial(addr)
		if err != nil {
			return err
		}
		defer ctl.Close()
		if _, err := ctl.Do("FLUSHALL"); err != nil {
			return err
		}
		hash, err := s.prepare(ctx, addr)
		if err != nil {
			return err
		}
		for i := range replies {
			holes := strings.NewReplacer(drive.Random, fmt.Sprintf("%012d", i%20), drive.Time, fmt.Sprintf("%013d", i*700))
			request := []string{"EVALSHA", hash}
			for _, arg := range s.args {
				request = append(request, holes.Replace(arg))
			}
			reply, err := ctl.Do(request...)
			if err != nil {
				return err
			}
			if k > 0 && !same(reply, replies[i]) {
				return fmt.Errorf("different replies: %q and %q", replies[i], reply)
			}
			replies[i] = reply
		}
	}
	return nil
}

// same reports whether two replies are equal, or are the same JSON document: Valkey's Lua tables have another order than Redis's.
func same(a, b string) bool {
	var x, y any
	return a == b || json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

// Burst prepares a server, and returns a load that runs the script for about the time d.
func (s *Script) Burst(ctx context.Context, addr string, d time.Duration) (*load.Load, error) {
	hash, err := s.prepare(ctx, addr)
	if err != nil {
		return nil, err
	}
	l := &load.Load{Addr: addr, Conns: Clients, Depth: Depth, Request: append([]string{"EVALSHA", hash}, s.args...),
		Keys: drive.Keys{Count: keyCount, TimeSpan: 1_000_000}, Duration: d}
	if s.once {
		l.Duration, l.Total, l.Keys = 0, s.fillKeys, drive.Keys{InOrder: true, Count: uint64(s.fillKeys)}
	}
	return l, nil
}

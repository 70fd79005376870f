package conformance

import (
	"bytes"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kvorum/resp"
	"kvorum/test/peer"
)

// What Redis 8 and Valkey 9 do differently than Redis 7.2, which kvorum follows. Nothing here applies to older servers.

var isRedis8, isValkey9, isNewer = (*peer.Server).IsRedis8, (*peer.Server).IsValkey9, (*peer.Server).IsNewer

// argsFor returns kvorum's arguments for a comparison with oracle. With announce-version kvorum follows the newer servers in
// some more cases, so these are compared too.
func argsFor(oracle *peer.Server, args []string) []string {
	if isNewer(oracle) {
		return append(slices.Clone(args), "--announce-version", "8.8.0")
	}
	return args
}

// change describes some requests to some servers.
type change struct {
	of      func(*peer.Server) bool
	request *regexp.Regexp // matches the words joined by blanks
	reason  string
}

func request(pattern string) *regexp.Regexp { return regexp.MustCompile("(?is)^(?:" + pattern + ")") }

func matches(list []change, oracle *peer.Server, args []string) bool {
	return slices.ContainsFunc(list, func(c change) bool { return c.of(oracle) && c.request.MatchString(strings.Join(args, " ")) })
}

// changedRequests are not sent: one server executes them and the other does not, or in another way.
var changedRequests = []change{
	{isNewer, request(`module list`), "some modules are built in"},
	{isRedis8, request(`client list .*(user|addr|skipme|maxage|name|idle|flags|lib-|db|capa|ip|not-| id .* type|type \S* )`), "the filters are Valkey's"},
	{isValkey9, request(`client list .*id `), "one parser for the filters of LIST and KILL"},
	{isValkey9, request(`bitfield.* u8\x00`), "a zero byte does not end the type"},
	{isValkey9, request(`scan .* type (nosuch|type|$| )`), "an unknown type is an error"},
	{isValkey9, request(`z\w*range\w* .* limit -`), "a negative offset selects members"},
	{isValkey9, request(`(z|geo|bz)\w* .*(0x| {2}1)`), "no hexadecimal numbers, and no blank before a number"},
	{isValkey9, request(`getex .* (ex|px|exat|pxat) ([^1-9]|$|\d*[^\d ]|\d{16})`), "a wrong time is an error before the key is looked at"},
	{isValkey9, request(`command getkeysandflags sinterstore`), "the destination has the flag OW"},
	{isValkey9, request(`lolwut `), "another picture, with other arguments"},
	{isValkey9, request(`client unblock .* .* `), "further words are ignored"},
	{isNewer, request(`(scan|[hsz]scan .*) [ +]\d`), "a cursor may begin with a blank"},
	{isRedis8, request(`set .* (if\w+ .*[nx]x|[nx]x .*if)`), "see COMPAT.md, newer-commands"},
	{isRedis8, request(`(command getkeys\w* )?pfmerge (sp ace|[^ ]*)$`), "the key counts for ACL rules also without a source"},
	{isNewer, request(`(scan|[hsz]scan .*) -\d{19}`), "a cursor below -2^63 is accepted"},
}

// changedErrors must fail on both servers or on neither, but the errors may differ.
var changedErrors = []change{
	{isNewer, request(`hp?expire(at)? `), "options may come in any order"},
	{isRedis8, request(`set\x00`), "a zero byte may end the name of a command"},
	{isRedis8, request(`msetex \d+[^\d ]`), "a wrong number of keys is found before the permissions are checked"},
	{isValkey9, request(`geosearch.* bypolygon -?\d{10}`), "another error for a huge number of vertices"},
}

// hasChanged reports whether a request is not for this oracle.
func hasChanged(oracle *peer.Server, args []string) bool {
	optionalEnd := isValkey9(oracle) && fullName(args) == "bitcount" && len(args) == 3
	return optionalEnd || matches(changedRequests, oracle, args)
}

// abortsTransaction reports whether the oracle ends a transaction at a request that kvorum only refuses.
func abortsTransaction(oracle *peer.Server, args []string) bool {
	return isValkey9(oracle) && fullName(args) == "watch"
}

// rewordings give one form to the errors of kvorum and of a newer server.
var rewordings = []struct {
	of  func(*peer.Server) bool
	was *regexp.Regexp
	is  string
}{
	{isRedis8, regexp.MustCompile(`, with args beginning with: \r`), "\r"},
	{isValkey9, regexp.MustCompile(` script: \w+, on `), " script: on "},
	{isValkey9, regexp.MustCompile(`(Unknown|calling) Redis command`), "$1 command"},
	{isValkey9, regexp.MustCompile(`This Redis command`), "This Valkey command"},
	{isValkey9, regexp.MustCompile(`(?s)^-ERR member .* does not exist`), "-ERR could not decode requested zset member"},
	{isValkey9, regexp.MustCompile(`one of BYRADIUS and BYBOX`), "one of BYRADIUS, BYBOX and BYPOLYGON"},
}

// sameAsNewer reports whether two different replies agree if one is from a newer server.
func sameAsNewer(oracle *peer.Server, args []string, ours, theirs []byte) bool {
	if ours[0] == '-' && theirs[0] == '-' {
		for _, r := range rewordings {
			if r.of(oracle) {
				ours, theirs = r.was.ReplaceAll(ours, []byte(r.is)), r.was.ReplaceAll(theirs, []byte(r.is))
			}
		}
		if isValkey9(oracle) && bytes.HasPrefix(ours, []byte("-ERR Unknown command called from script")) {
			return bytes.Equal(ours, theirs) || bytes.HasPrefix(theirs, []byte("-ERR unknown subcommand "))
		}
		return bytes.Equal(ours, theirs) || matches(changedErrors, oracle, args)
	}
	a, errA := peer.Parse(ours)
	b, errB := peer.Parse(theirs)
	switch name := fullName(args); {
	case errA != nil || errB != nil:
		return false
	case name == "object|encoding":
		whole := func(v resp.Value) bool { return string(v.Str) == "embstr" || string(v.Str) == "raw" }
		return whole(b) && (whole(a) || string(a.Str) == "int" && isValkey9(oracle)) // see joinStrings
	case name == "lcs" && isValkey9(oracle) && has(args, "idx"):
		return samePairs(a, b) // in a script the reply is a table, and Valkey's Lua has another order
	case name == "zscan" && has(args, "noscores") && len(a.Elems) == 2 && len(b.Elems) == 2:
		return sameSet(a.Elems[1], b.Elems[1])
	case strings.HasPrefix(name, "geo") && isValkey9(oracle):
		return sameCoordinates(a, b)
	}
	return false
}

// sameCoordinates accepts that Valkey cuts coordinates after 17 decimal places.
func sameCoordinates(a, b resp.Value) bool {
	if a.Type != b.Type || a.Null != b.Null || a.Int != b.Int || !slices.EqualFunc(a.Elems, b.Elems, sameCoordinates) {
		return false
	}
	x, errX := strconv.ParseFloat(string(a.Str), 64)
	y, errY := strconv.ParseFloat(string(b.Str), 64)
	return bytes.Equal(a.Str, b.Str) || errX == nil && errY == nil && math.Abs(x-y) < 1e-16
}

// expiredAsDeleted hides that Valkey has the event expired, not del, for a key that gets an expiry time in the past.
func expiredAsDeleted(events []string) []string {
	for i, e := range events {
		events[i] = strings.Replace(e, ":expired ", ":del ", 1)
	}
	return events
}

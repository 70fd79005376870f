package client

import (
	"slices"
	"strings"
)

// KeyType says how to read the keys of one type with commands. All tools take this from KeyTypes.
type KeyType struct {
	Name   string // what TYPE replies
	Length string // command that returns how many parts a value has; it may have a subcommand: see LengthFor
	Unit   string // what these parts are called
	Scan   string // command that iterates over the parts with a cursor; "" if there is none

	// Sample reads the start of a value: about SampleElements elements, or 1 KiB of a string. Its cost does not depend on
	// the size of the value.
	Sample KeyCommand
	// Whole are the commands that read all of a value.
	Whole []KeyCommand

	Module    bool // in Redis a module provides the type, so not every server has it
	Pairs     bool // in the replies to Sample and Whole, every second element belongs to the one before
	Scores    bool // the second element of each pair is a floating-point number
	Unordered bool // the order of the elements in these replies depends on the server
	Sketch    bool // the type is probabilistic: it has no elements to show, and Sample replies names and numbers
}

// SampleElements is the number of elements that KeyType.Sample asks for.
const SampleElements = 10

// KeyCommand is the words of a command, among which "KEY" stands for a key.
type KeyCommand []string

// For returns the words of the command for a key.
func (c KeyCommand) For(key string) []string {
	words := slices.Clone(c)
	words[slices.Index(words, "KEY")] = key
	return words
}

// LengthFor returns the words of the command Length for a key.
func (t KeyType) LengthFor(key string) []string { return append(strings.Fields(t.Length), key) }

// JSONType is what TYPE replies for a JSON document.
const JSONType = "ReJSON-RL"

// keyTypes has the order in which redis-cli reports the types.
var keyTypes = []KeyType{
	{
		Name: "string", Length: "STRLEN", Unit: "bytes",
		Sample: KeyCommand{"GETRANGE", "KEY", "0", "1023"},
		Whole:  []KeyCommand{{"GET", "KEY"}},
	},
	{
		Name: "list", Length: "LLEN", Unit: "items",
		Sample: KeyCommand{"LRANGE", "KEY", "0", "9"},
		Whole:  []KeyCommand{{"LRANGE", "KEY", "0", "-1"}},
	},
	{
		Name: "set", Length: "SCARD", Unit: "members", Scan: "SSCAN", Unordered: true,
		Sample: KeyCommand{"SSCAN", "KEY", "0", "COUNT", "10"},
		Whole:  []KeyCommand{{"SMEMBERS", "KEY"}},
	},
	{
		Name: "hash", Length: "HLEN", Unit: "fields", Scan: "HSCAN", Pairs: true, Unordered: true,
		Sample: KeyCommand{"HSCAN", "KEY", "0", "COUNT", "10"},
		Whole:  []KeyCommand{{"HGETALL", "KEY"}},
	},
	{
		Name: "zset", Length: "ZCARD", Unit: "members", Scan: "ZSCAN", Pairs: true, Scores: true,
		Sample: KeyCommand{"ZRANGE", "KEY", "0", "9", "WITHSCORES"},
		Whole:  []KeyCommand{{"ZRANGE", "KEY", "0", "-1", "WITHSCORES"}},
	},
	{
		Name: "stream", Length: "XLEN", Unit: "entries",
		Sample: KeyCommand{"XREVRANGE", "KEY", "+", "-", "COUNT", "10"},
		Whole:  []KeyCommand{{"XRANGE", "KEY", "-", "+"}, {"XINFO", "GROUPS", "KEY"}},
	},
	// No command reads all of a probabilistic value in a form that two servers agree on. Whole reads what does not depend on chance,
	// or on when a t-digest was merged.
	{
		Name: "MBbloom--", Length: "BF.CARD", Unit: "items", Module: true, Sketch: true,
		Sample: KeyCommand{"BF.INFO", "KEY"},
		Whole:  []KeyCommand{{"BF.DEBUG", "KEY"}, {"BF.SCANDUMP", "KEY", "1"}},
	},
	{
		Name: "MBbloomCF", Length: "MEMORY USAGE", Unit: "bytes", Module: true, Sketch: true,
		Sample: KeyCommand{"CF.INFO", "KEY"},
		Whole:  []KeyCommand{{"CF.DEBUG", "KEY"}, {"CF.SCANDUMP", "KEY", "1"}},
	},
	{
		Name: "CMSk-TYPE", Length: "MEMORY USAGE", Unit: "bytes", Module: true, Sketch: true,
		Sample: KeyCommand{"CMS.INFO", "KEY"},
		Whole:  []KeyCommand{{"CMS.INFO", "KEY"}},
	},
	{
		Name: "TopK-TYPE", Length: "MEMORY USAGE", Unit: "bytes", Module: true, Sketch: true,
		Sample: KeyCommand{"TOPK.INFO", "KEY"},
		Whole:  []KeyCommand{{"TOPK.INFO", "KEY"}},
	},
	{
		Name: "TDIS-TYPE", Length: "MEMORY USAGE", Unit: "bytes", Module: true, Sketch: true,
		Sample: KeyCommand{"TDIGEST.INFO", "KEY"},
		Whole:  []KeyCommand{{"TDIGEST.MIN", "KEY"}, {"TDIGEST.MAX", "KEY"}},
	},
	{
		Name: JSONType, Length: "JSON.DEBUG MEMORY", Unit: "bytes", Module: true,
		Sample: KeyCommand{"JSON.TYPE", "KEY"}, // no command reads only the start of a document
		Whole:  []KeyCommand{{"JSON.GET", "KEY"}},
	},
}

// KeyTypes returns the types that kvorum has. The caller must not change them.
func KeyTypes() []KeyType { return keyTypes }

// KeyTypeOf returns the type that TYPE calls name. ok is false for "none", and for a type that only other servers have.
func KeyTypeOf(name string) (t KeyType, ok bool) {
	for _, t := range keyTypes {
		if t.Name == name {
			return t, true
		}
	}
	return KeyType{}, false
}

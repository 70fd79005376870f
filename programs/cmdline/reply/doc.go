// Package reply writes replies of a server as text, in the formats of redis-cli.
//
//	Standard   1) "a"          for people: types are visible, strings are quoted
//	Raw        a               the bytes themselves, for pipes
//	CSV        "a",1,NULL
//	JSON       ["a",1,null]    QuotedJSON is the same in printable ASCII
//
// All functions are pure. A reply is borrowed for the call. The package must not know commands.
package reply

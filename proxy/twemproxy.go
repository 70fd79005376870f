package proxy

import (
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

// With ClientOptions.AsTwemproxy a pool gives twemproxy's replies instead of its own, more detailed ones, for programs that depend on them.

const (
	errOfPart       = "-ERR Invalid argument\r\n"            // twemproxy's reply if a server has refused a part of a split request
	errPoolPassword = "-NOAUTH Authentication required.\r\n" // what servers tell twemproxy's clients if the pool has a wrong password
)

// hidingErrors returns a Merge that replaces the error of a server by twemproxy's. An error that says why no server has
// answered stays, since programs tell by this error whether they may try again.
func hidingErrors(merge order.Merge) order.Merge {
	return func(dst []byte, answers [][]byte, parts []uint16) []byte {
		for _, answer := range answers {
			if wire.LacksAnswer(answer) {
				return append(dst, answer...)
			}
		}
		if dst = merge(dst, answers, parts); dst[0] == '-' {
			return append(dst[:0], errOfPart...)
		}
		return dst
	}
}

package proxy

import (
	"bytes"

	"kvorum/proxy/order"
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
			if lacksAnswer(answer) {
				return append(dst, answer...)
			}
		}
		if dst = merge(dst, answers, parts); dst[0] == '-' {
			return append(dst[:0], errOfPart...)
		}
		return dst
	}
}

// isWrongPassword reports whether a reply to AUTH refuses the password, in the words of Redis 6 and later, or of earlier versions.
func isWrongPassword(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-WRONGPASS")) || bytes.HasPrefix(reply, []byte("-ERR invalid password"))
}

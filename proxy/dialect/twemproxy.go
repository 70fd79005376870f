package dialect

import (
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

// Twemproxy gives twemproxy's replies instead of the proxy's more detailed ones, for programs that depend on them. Its pool must also
// disconnect the clients that send bad requests.
var Twemproxy = Dialect{
	InlineError:       "-ERR twemproxy knows neither inline requests nor empty lines",
	SilentQuit:        true,
	WrapMerge:         hidingErrors,
	PoolPasswordError: "-NOAUTH Authentication required.\r\n", // what the servers tell twemproxy's clients
}

// errOfPart is twemproxy's reply if a server has refused a part of a split request.
const errOfPart = "-ERR Invalid argument\r\n"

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

package order

import (
	"bytes"

	"kvorum/base/num"
	"kvorum/resp"
)

// Merge appends the reply to a request to dst, which is empty. answers are the replies to the parts of the request; Merge may
// shorten the slices. order has the number of the part for each key.
type Merge func(dst []byte, answers [][]byte, order []uint16) []byte

// errUnexpected is the reply if a server has answered a part with something that the command cannot return.
const errUnexpected = "-ERR a server has sent an unexpected reply to a part of the request\r\n"

// firstError returns the first answer that is an error, nil if there is none.
func firstError(answers [][]byte) []byte {
	for _, answer := range answers {
		if answer[0] == '-' {
			return answer
		}
	}
	return nil
}

// First is the Merge for answers that are all the same, such as OK.
func First(dst []byte, answers [][]byte, _ []uint16) []byte {
	if problem := firstError(answers); problem != nil {
		return append(dst, problem...)
	}
	return append(dst, answers[0]...)
}

// Sum is the Merge for numbers (DEL).
func Sum(dst []byte, answers [][]byte, _ []uint16) []byte {
	if problem := firstError(answers); problem != nil {
		return append(dst, problem...)
	}
	total := int64(0)
	for _, answer := range answers {
		n, ok := num.ParseInt64(answer[1:max(len(answer)-2, 1)])
		if answer[0] != ':' || !ok {
			return append(dst, errUnexpected...)
		}
		total += n
	}
	return append(num.AppendInt(append(dst, ':'), total), "\r\n"...)
}

// Elements is the Merge for arrays with an element for each key (MGET).
func Elements(dst []byte, answers [][]byte, order []uint16) []byte {
	if problem := firstError(answers); problem != nil {
		return append(dst, problem...)
	}
	for i, answer := range answers {
		if answer[0] != '*' {
			return append(dst, errUnexpected...)
		}
		answers[i] = answer[bytes.IndexByte(answer, '\n')+1:]
	}
	dst = resp.AppendArrayHead(dst, len(order))
	for _, part := range order {
		rest := answers[part]
		n := resp.ShortReply(rest)
		if n == 0 {
			var c resp.ReplyCutter
			var ended bool
			if n, ended, _ = c.Next(rest); !ended { // an error cannot come: the ConnQueue has found the end of the array
				return append(dst[:0], errUnexpected...) // the array has fewer elements than the part has keys
			}
		}
		dst = append(dst, rest[:n]...)
		answers[part] = rest[n:]
	}
	return dst
}

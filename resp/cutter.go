package resp

import (
	"bytes"
	"fmt"
	"math"
)

// ReplyCutter finds where replies end, RESP2 and RESP3 alike, for programs that pass replies on
// without reading them. A reply may come in any number of pieces, and no byte is looked at twice except
// the beginning of a line whose end has not arrived. The zero value is ready.
type ReplyCutter struct {
	values int64 // values that the current reply still needs; 0 between two replies
	text   int64 // bytes still to come of the current string, its line end included
}

// Within reports whether a reply has begun and not ended.
func (c *ReplyCutter) Within() bool { return c.values > 0 }

// Next returns how many bytes at the front of the input belong to the current reply, and whether the
// reply ends with them. If it does not end, the next call begins behind these bytes: with n = 0 it needs
// more of them. Errors wrap ErrReply; the stream cannot be used any further then.
func (c *ReplyCutter) Next(in []byte) (n int, ended bool, err error) {
	if len(in) == 0 {
		return 0, false, nil
	}
	begins := c.values == 0
	if begins {
		c.values = 1
	}
	for n < len(in) {
		if c.text > 0 {
			if rest := int64(len(in) - n); rest < c.text {
				c.text -= rest
				return len(in), false, nil
			}
			n += int(c.text)
			c.text = 0
			c.values--
			if c.values == 0 {
				return n, true, nil
			}
			continue
		}
		if size := ShortReply(in[n:]); size > 0 {
			n += size
			c.values--
			if c.values == 0 {
				return n, true, nil
			}
			continue
		}
		head, err := c.line(in[n:])
		if head == 0 || err != nil {
			if begins && n == 0 {
				c.values = 0 // the next call begins the reply once more
			}
			return n, false, err
		}
		n += head
		if c.values == 0 {
			return n, true, nil
		}
	}
	return n, false, nil
}

// ShortReply returns the size of the value at the front of b if the value is whole and of the most frequent kinds: a string of up to
// 99 bytes, a missing string, or a status or number of up to 5 bytes with its line end. For all others it returns 0.
func ShortReply(b []byte) int {
	if len(b) < 5 {
		return 0
	}
	size := 0
	switch tens, ones := int(b[1]-'0'), int(b[2]-'0'); {
	case b[0] == '$' && tens <= 9 && ones <= 9 && b[3] == '\r':
		size = 10*tens + ones + 7
	case b[0] == '$' && tens <= 9 && b[2] == '\r':
		size = tens + 6
	case b[0] == '$' && string(b[1:4]) == "-1\r":
		return 5
	case b[0] != '+' && b[0] != ':' || b[1] == '\n' || b[2] == '\n':
	case b[3] == '\n':
		return 4
	case b[4] == '\n':
		return 5
	}
	if size > len(b) {
		return 0
	}
	return size
}

// line reads the line at the front of b, which begins a value, and returns its length, 0 if it has not
// arrived whole.
func (c *ReplyCutter) line(b []byte) (size int, err error) {
	switch b[0] {
	case '+', '-', ':', '_', ',', '#', '(':
		if size = bytes.IndexByte(b, '\n') + 1; size == 0 && len(b) > replyLineMax {
			return 0, errLongLine
		}
		if size > 0 {
			c.values--
		}
		return size, nil
	case '$', '=', '!', '*', '~', '>', '%', '|':
	default:
		return 0, fmt.Errorf("%w: type %q", ErrReply, b[0])
	}
	count, size, err := lengthLine(b)
	if size == 0 || err != nil {
		return 0, err
	}
	switch {
	case b[0] == '$' || b[0] == '=' || b[0] == '!':
		if count >= 0 {
			c.text = count + 2
			return size, nil
		}
		c.values--
	case b[0] == '|': // attributes stand before the value that they belong to
		c.values += 2 * max(count, 0)
	case b[0] == '%':
		c.values += 2*max(count, 0) - 1
	default:
		c.values += max(count, 0) - 1
	}
	if c.values > math.MaxInt64/4 {
		return 0, fmt.Errorf("%w: too many elements", ErrReply)
	}
	return size, nil
}

// lengthLine reads a line of a type and a number, such as "$5\r\n", and returns its size, 0 if it has
// not arrived whole.
func lengthLine(b []byte) (count int64, size int, err error) {
	const tooLarge = 1e17 // for one more digit
	i := 1
	negative := len(b) > 1 && b[1] == '-'
	if negative || len(b) > 1 && b[1] == '+' {
		i = 2
	}
	for from := i; i < len(b); i++ {
		d := b[i] - '0'
		if d > 9 {
			if b[i] != '\r' || i == from {
				break
			}
			if i+1 == len(b) {
				return 0, 0, nil
			}
			if negative {
				count = -count
			}
			return count, i + 2, nil
		}
		if count >= tooLarge || i > replyLineMax+replyBufSize { // only leading zeros make a line so long
			break
		}
		count = 10*count + int64(d)
	}
	if i == len(b) {
		return 0, 0, nil
	}
	return 0, 0, fmt.Errorf("%w: length %q", ErrReply, b[:i+1])
}

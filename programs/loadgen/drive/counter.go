package drive

import (
	"bytes"
	"fmt"

	"kvorum/resp"
)

// ReplyCounter counts complete replies in a stream of bytes that may be cut anywhere.
//
// It remembers how many elements the present reply still needs (an aggregate of n adds n), how many
// bytes of a bulk string are still to come, and the first part of a header line that is not complete.
type ReplyCounter struct {
	pending int
	skip    int // bytes of the bulk string and its line end that are still to come
	line    []byte
	push    bool // the elements belong to a message that is no reply

	Errors     int    // number of error replies
	FirstError string // text of the first one
}

// Feed takes the next bytes and returns how many replies they have completed. After an error the
// stream cannot be used any further.
func (c *ReplyCounter) Feed(b []byte) (done int, err error) {
	for len(b) > 0 {
		if c.skip > 0 {
			k := min(c.skip, len(b))
			c.skip -= k
			b = b[k:]
			if c.skip == 0 {
				done += c.leaf()
			}
			continue
		}
		if n := resp.ShortReply(b); n > 0 && len(c.line) == 0 {
			b, done = b[n:], done+c.leaf()
			continue
		}
		i := bytes.IndexByte(b, '\n')
		if i < 0 {
			c.line = append(c.line, b...)
			return done, nil
		}
		head := b[:i]
		b = b[i+1:]
		if len(c.line) > 0 {
			head = append(c.line, head...)
			c.line = head[:0]
		}
		k, err := c.header(head)
		if err != nil {
			return done, err
		}
		done += k
	}
	return done, nil
}

// leaf ends one element; it returns 1 if this completes a reply, else 0.
func (c *ReplyCounter) leaf() int {
	if c.pending > 0 {
		c.pending--
	}
	if c.pending > 0 {
		return 0
	}
	if c.push {
		c.push = false
		return 0
	}
	return 1
}

// header reads one line, without its \n.
func (c *ReplyCounter) header(line []byte) (done int, err error) {
	if len(line) < 2 || line[len(line)-1] != '\r' {
		return 0, fmt.Errorf("Error: the server sends no replies but %q", line)
	}
	body := line[1 : len(line)-1]
	switch line[0] {
	case '+', ':', '_', '#', ',', '(':
		return c.leaf(), nil
	case '-':
		c.Errors++
		if c.Errors == 1 {
			c.FirstError = string(body)
		}
		return c.leaf(), nil
	case '$', '=', '!':
		n, err := decimal(body)
		if err != nil || n < 0 {
			return c.leaf(), err
		}
		c.skip = n + 2
		return 0, nil
	case '*', '%', '~', '>':
		n, err := decimal(body)
		if line[0] == '%' {
			n *= 2
		}
		c.push = c.push || line[0] == '>' && c.pending == 0
		if err != nil || n <= 0 {
			return c.leaf(), err
		}
		c.pending = max(c.pending, 1) - 1 + n
		return 0, nil
	}
	return 0, fmt.Errorf("Error: the server sends no replies but %q", line)
}

func decimal(b []byte) (int, error) {
	if len(b) == 0 || len(b) > 18 {
		return 0, fmt.Errorf("Error: bad length %q", b)
	}
	n, negative := 0, b[0] == '-'
	if negative {
		b = b[1:]
	}
	for _, d := range b {
		if d < '0' || d > '9' {
			return 0, fmt.Errorf("Error: bad length %q", b)
		}
		n = n*10 + int(d-'0')
	}
	if negative {
		n = -n
	}
	return n, nil
}

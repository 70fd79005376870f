package frontend

import (
	"strconv"
	"strings"

	"kvorum/base/logx"
	"kvorum/command"
	"kvorum/netloop"
	"kvorum/resp"
)

// protocolErrors are the log texts of protocol errors; the replies to clients have other texts.
var protocolErrors = map[*resp.ProtocolError]string{
	resp.ErrTooBigInline:       "too big inline request",
	resp.ErrTooBigMultibulk:    "too big mbulk count string",
	resp.ErrTooBigBulk:         "too big bulk count string",
	resp.ErrMultibulkLength:    "invalid mbulk count",
	resp.ErrBulkLength:         "invalid bulk length",
	resp.ErrUnauthMultibulkLen: "unauth mbulk count",
	resp.ErrUnauthBulkLen:      "unauth bulk length",
	resp.ErrUnbalancedQuotes:   "unbalanced quotes in inline request",
}

// protocolShown is how many bytes of the input the log line shows, half of them from the end.
const protocolShown = 128

// logProtocolError is a hook of the engine: a client sent input that is not a request. input
// begins where the error was found.
//
// COMPAT: log-user-data: the input is hidden by default.
func (f *Frontend) logProtocolError(sess *command.Session, err *resp.ProtocolError, input []byte) {
	if !f.Log.Enabled(logx.LevelVerbose) {
		return
	}
	c, ok := sess.Peer.(*netloop.Conn)
	if !ok {
		return
	}
	text, known := protocolErrors[err]
	if !known {
		text = "expected $ but got something else"
	}
	shown := "*redacted*"
	if !f.eng.Settings().Config.Bool("hide-user-data-from-log") {
		shown = inputShown(input)
	}
	f.Log.Verbosef("Protocol error (%s) from client: %s. %s", text, c.Data.(*Client).Describe(), shown)
}

// inputShown returns the text that shows input in the log; bytes that cannot be printed are dots.
func inputShown(input []byte) string {
	var b strings.Builder
	b.WriteString("Query buffer during protocol error: '")
	show := func(part []byte) {
		for _, c := range part {
			if c < ' ' || c > '~' {
				c = '.'
			}
			b.WriteByte(c)
		}
	}
	if len(input) < protocolShown {
		show(input)
		b.WriteByte('\'')
		return b.String()
	}
	show(input[:protocolShown/2])
	b.WriteString("' (... more ")
	b.WriteString(strconv.Itoa(len(input) - protocolShown))
	b.WriteString(" bytes ...) '")
	show(input[len(input)-protocolShown/2:])
	b.WriteByte('\'')
	return b.String()
}

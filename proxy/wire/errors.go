package wire

import (
	"bytes"
	"slices"

	"kvorum/resp"
)

// Words of the errors that the proxy gives in place of a server's answer. Only after NotAnswered and ClosedByProxy may the server have
// got the request.
const (
	NoConnection  = "no connection to server "
	ServerEjected = "the server of this request is ejected until it answers again: "
	AllEjected    = "all servers of the pool are ejected"
	NoMaster      = "the proxy knows no master for this request: "
	ClosedByProxy = "the proxy has closed the connection to server "
	NotAnswered   = " did not answer, the command may have been executed: "
)

// LacksAnswer reports whether a reply is one of the errors that the proxy gives in place of a server's answer.
func LacksAnswer(reply []byte) bool {
	text, isError := bytes.CutPrefix(reply, []byte("-ERR "))
	return isError && slices.ContainsFunc([]string{NoConnection, ServerEjected, AllEjected, NoMaster, ClosedByProxy, NotAnswered},
		func(words string) bool { return bytes.Contains(text, []byte(words)) })
}

// Error returns an error as it is sent. A text without a code, such as "-NOAUTH", gets the code ERR.
//
// COMPAT: proxy-errors: twemproxy has the texts of the C library.
func Error(text string) []byte {
	if text[0] != '-' {
		text = "-ERR " + text
	}
	return append(resp.AppendLine(nil, text), "\r\n"...)
}

// ExecRefused begins the reply to an EXEC that is refused itself; the reason follows.
const ExecRefused = "-EXECABORT Transaction discarded because of: "

// ErrorText returns an error reply without its dash and its line end; of a refused EXEC the reason.
func ErrorText(reply []byte) []byte {
	if reason, ok := bytes.CutPrefix(reply, []byte(ExecRefused)); ok {
		return bytes.TrimSpace(reason)
	}
	return bytes.TrimSpace(reply[1:])
}

// IsWrongPassword reports whether a reply to AUTH refuses the password, in the words of Redis 6 and later, or of earlier versions.
func IsWrongPassword(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-WRONGPASS")) || bytes.HasPrefix(reply, []byte("-ERR invalid password"))
}

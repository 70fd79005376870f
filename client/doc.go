// Package client speaks to other servers of the Redis protocol: it finds their addresses, connects,
// sends requests and reads replies.
//
//	Dialer.Dial ─► Conn ─► Call, Do, or Send and Read ─► Close
//	  = Connect (socket, TLS) + New + Greet (AUTH, name)
//
// An error reply is a value for Do and Read, and a *ReplyError for Call. Links between servers, which have a source address and
// follow the server's TLS settings, are made by Dial and Encrypt. AskStatus, AskSetting and the like work on any Sender.
//
// A Conn belongs to one goroutine, or to two of which one sends and the other one reads. Any goroutine
// may call Close. Each exchange has a time limit. After an error other than a
// *ReplyError a Conn cannot be used any more: the package never reconnects or repeats a request by itself.
package client

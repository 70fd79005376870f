// Package proxy is the proxy without its program: clients send it requests as if it were one server, and it brings
// each request to the server that has the keys.
//
//	client ─► session ─► rule of the command ─► place of the key ─► master ─► link ─► server
//	client ◄──────────────── order: replies in the order of the requests ◄────┘
//
// It runs on package netloop, as the data server does. Every event loop has its own connections to the servers (links),
// which its clients share: what they ask in one turn of the loop goes to a server in one write. Replies are passed on
// as they come. A request that takes several steps is a job, a coroutine of its loop.
//
//	shared by all loops   Pool    its layout: which server has which keys    server   address, ejection
//	of one loop           branch  its clients, subscriptions, waiting keys   peer     links, counters
//
// The keys of a pool can move to a cluster while clients go on (migration.go). Package dialect says how a pool imitates twemproxy,
// Codis or memcached. A proxy for Codis also has its slots (codisslots.go) and commands (codiscommands.go).
//
// A pool can have a cache of replies for hot keys (cachedreads.go).
//
// A Node is the same proxy on the event loops of a node of a cluster, behind its plain port.
//
// Who may call what: New, Listen and Start one after the other; Reload, Report and Close at any time afterwards. Everything else runs
// on the event loops. Bequest, Inherit, Dismiss and Receive let another process take over (handover.go).
//
//  1. A request that may change data is sent again only if its server has certainly not executed it. Blocking commands
//     have their own rule (blockingfailover.go).
//  2. Between two connections to a server no reply is carried over.
//  3. Requests are sent only after the server has accepted the password and the database, and has not said that it is a replica
//     where Sentinels name it as the master (role.go).
//  4. The requests of a client that name the same key are executed in their order, also when some of them are sent again.
//  5. A request that waits at a server, or changes its connection, has a link for itself.
//
// The package must not execute commands or know package server.
package proxy

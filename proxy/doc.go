// Package proxy is the proxy without its program: clients send it requests as if it were one server, and it brings
// each request to the server that has the keys.
//
//	client ─► session ─► rule of the command ─► place of the key ─► backend.Conn of its master ─► server
//	client ◄──────────────── order: replies in the order of the requests ◄──────┘
//
// It runs on package netloop, as the data server does. Every event loop has its own connections to the servers, which its clients
// share. Replies are passed on as they come. A request that takes several steps is a job, a coroutine of its loop.
//
//	shared by all loops   Pool       its layout: which server has which keys       server          address, ejection
//	of one loop           loopPool   its sessions, subscriptions, blocked clients  backend.Group   connections, counters
//
// This package has the sessions, the dispatch of their requests, and the pools. The packages below it know none of these:
//
//	backend   connections to servers            order   whose reply is the next one    place   which server has a key
//	cache     replies to reads of hot keys      wire    replies as bytes               move    the record of a migration
//	dialect   twemproxy, Codis and memcached    timer   timers of an event loop        codis   the slots and calls of Codis
//
// The files:
//
//	a request         session, admission, dispatch, commandrules, multikey; memcached for that protocol
//	several steps     job, subrequest, retry, abandoned, broadcast
//	pools             proxy, options, pool, looppool, layout, reload, eject*, migration, codis*
//	clients           auth*, policy, quota, outputbuffer, proxyprotocol, drain, handover
//	commands          blocking*, transaction, publish, subscribe*, tracking, cachedreads, script*, waitreplicas, scan, info ...
//	monitoring        metrics, errorstats, twemproxystats, latency, slowlog, hotkeys, bigkeys, proxycommand
//	inside of a node  node, nodefastpath: the same proxy on the event loops of a cluster node, behind cluster-plain-port
//
// Who may call what: New, Listen and Start one after the other; Reload, Report and Close at any time afterwards. Everything else runs
// on the event loops. ListenersForSuccessor, Inherit, Dismiss and Receive let another process take over (handover.go).
//
//  1. A request that may change data is sent again only if its server has certainly not executed it. Blocking commands
//     have their own rule (blockingfailover.go).
//  2. The requests of a client that name the same key are executed in their order, also when some of them are sent again.
//  3. A request that blocks at a server, or changes the state of its connection, has a private backend connection.
//  4. A request that has waited through an outage is not sent if its client has disconnected, nor is any later one (abandoned.go).
//
// The package must not execute commands or know package server.
package proxy

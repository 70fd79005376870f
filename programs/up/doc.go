// Package up starts a complete deployment on this machine and keeps it running: one server, a master
// with replicas, the same watched by Sentinels, a cluster, or a cluster behind a proxy.
//
//	kvorum up ─┬─ plan         which nodes there are, and the files that each begins with
//	           ├─ directory    the data, and locks so that nobody starts a deployment twice
//	           ├─ node         a process: kvorum server, kvorum sentinel or kvorum proxy
//	           ├─ settings     whether a node's file or the directives win
//	           ├─ remember     the directives of earlier starts
//	           ├─ files        what a server will start with
//	           ├─ emptied      masters that have lost their data, and must not start
//	           ├─ poll         whether the nodes answer, and their roles
//	           ├─ start        the wait until the deployment serves
//	           ├─ roles        saves the roles where the servers do not
//	           ├─ stop         the order in which nodes end, and those that had to be killed
//	           ├─ writes       whether masters that need replicas take writes
//	           ├─ dashboard    the dashboard, which runs in this process
//	           ├─ master       which node is the master, where no Sentinels decide
//	           ├─ proxy        the address that follows the master, served by this process
//	           ├─ status       kvorum up status
//	           └─ watch        problems and events, which come from package survey
//
// The files of a new deployment already describe the finished one: nodes.conf names all nodes and their
// slots, sentinel.conf all replicas and Sentinels. So nodes need not get to know each other first, and the
// first start is the same as any later one.
//
// U1: nodes end when the program ends, whatever ends it: on Linux the kernel sends them SIGTERM. U2: a
// port that is in use is reported before anything has started or changed, except for the
// plain ports of a cluster and the port that follows the master, without which it starts, and the port of the dashboard, which
// takes another one. U3: data of a deployment are never removed. U4: no server is killed without a message.
package up

// Package keycmd is the family of commands on keys of any type: one file per command, or per few
// commands that share their body, each with its row and its handler.
//
// Handlers run under the locks of their keys' shards, except KEYS, SCAN and RANDOMKEY, which look
// at a whole database: these lock one shard at a time, and a long walk goes on off the loop as a
// Task. SORT asks for the shards of the keys that it derives from elements; if it is long and
// stores nothing, it goes on off the loop, too. So does MIGRATE, which waits for another server.
// See package command for what handlers may do.
//
// I1: an Entry is used only until the next write to its database, and a look-up that removes an
// expired key is such a write: commands of several keys look each key up again. I2: what a handler
// feeds gives the same data at any later time: expiry times are absolute. I3: a handler that locks
// shards itself locks one at a time, and feeds an effect under the lock of its key's shard.
package keycmd

import "kvorum/command"

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		copySpec, moveSpec, renameSpec, renamenxSpec,
		delSpec, unlinkSpec,
		existsSpec, touchSpec, typeSpec,
		expireSpec, expireatSpec, pexpireSpec, pexpireatSpec,
		expiretimeSpec, pexpiretimeSpec, pttlSpec, ttlSpec,
		persistSpec,
		keysSpec, randomkeySpec, scanSpec, clusterscanSpec,
		objectSpec,
		sortSpec, sortROSpec,
		dumpSpec, restoreSpec, restoreAskingSpec, migrateSpec,
	}
}

// longWalk is the number of keys from which on a walk leaves the loop, which may not neglect its
// other clients for longer than about 200 us.
const longWalk = 4000

// Parts of rows that many commands share.
var (
	oneRead    = []command.KeySpec{{Flags: command.RO, Index: 1, Step: 1}}
	oneAccess  = []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}}
	oneUpdate  = []command.KeySpec{{Flags: command.RW | command.Update, Index: 1, Step: 1}}
	allRead    = []command.KeySpec{{Flags: command.RO, Index: 1, LastKey: -1, Step: 1}}
	allRemoved = []command.KeySpec{{Flags: command.RM | command.Delete, Index: 1, LastKey: -1, Step: 1}}

	argKey  = command.Arg{Name: "key", Type: "key", Key: 1}
	argKeys = command.Arg{Name: "key", Type: "key", Key: 1, Multiple: true}

	// sumTips tell proxies to ask every node that holds some of the keys and to add up the replies.
	sumTips = []string{"request_policy:multi_shard", "response_policy:agg_sum"}
)

// Names of commands that handlers feed.
var (
	delName       = []byte("DEL")
	pexpireatName = []byte("PEXPIREAT")
	rpushName     = []byte("RPUSH")
)

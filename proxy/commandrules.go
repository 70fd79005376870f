package proxy

import (
	"strings"

	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
)

// way is how the proxy treats a command.
type way uint8

const (
	toKeys    way = iota // the server of the keys executes the request; any server does if it names none
	inParts              // each server executes the request for its own keys
	published            // one server gets the message: see publish.go
	here                 // the proxy answers at once
	inSteps              // a job serves the request
	refused              // the command administers one server
)

// inTxn says what becomes of a command between MULTI and EXEC.
type inTxn uint8

const (
	beside    inTxn = iota // the command needs no keys: the proxy serves it behind the others
	atServer               // the server of the transaction executes it
	ownConn                // as atServer, on a private connection: outside of a transaction the command would wait, or change the connection
	oneServer              // as atServer, if the pool has only one server
)

// rule says how the proxy treats a command.
type rule struct {
	spec *command.Spec
	id   uint16 // index in loop.names
	way  way
	use  backend.Use
	txn  inTxn

	reads      bool // the command changes nothing, so that it can be sent twice
	keyed      bool // the command names keys
	oneKey     bool // the command names one key at most
	script     bool // the command runs a script or a function
	byText     bool // argument 1 is a script
	byName     bool // argument 1 is the name of a script
	alone      bool // with here: earlier requests must have their replies, because later ones take another connection or output
	guarded    bool // no server executes the command, so the proxy has to ask whether the client's user may use it
	confirms   bool // the reply is a message, which a client gets also if it wants no replies
	subscribes bool // SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE: see subscribegate.go
	cursor     bool // the command takes a cursor, which holds only at one server
	otherDB    bool // the command may name a database for its result
	first      int  // argument that is the first key; 0 if that depends on the request

	merge  order.Merge                                   // with inParts, and for commands that all servers get
	step   int                                           // with inParts: arguments per key
	tail   int                                           // with inParts: arguments after those of the last key, which each part gets
	answer func(s *session, args [][]byte) []byte        // with here: returns the reply
	steps  func(j *job, r *rule, args [][]byte) []byte   // with inSteps: returns the reply
	direct func(s *session, r *rule, args [][]byte) bool // if not nil, reports whether a request takes the way toKeys instead
	why    string                                        // with refused: the error
}

// special has the rules that do not follow from the command table, by the full names of the commands.
func special() map[string]rule {
	split := func(merge order.Merge, step int) rule {
		return rule{way: inParts, txn: atServer, merge: merge, step: step}
	}
	answered := func(answer func(*session, [][]byte) []byte) rule { return rule{way: here, answer: answer} }
	steps := func(steps func(*job, *rule, [][]byte) []byte) rule { return rule{way: inSteps, steps: steps} }
	all := func(merge order.Merge) rule { return rule{way: inSteps, steps: (*job).everywhere, merge: merge} }
	libraries := rule{way: inSteps, steps: (*job).changeFunctions, merge: order.First}
	allKeys := func(r rule) rule { r.txn = oneServer; return r }
	guarded := func(r rule) rule { r.guarded = true; return r }
	alone := func(r rule) rule { r.alone = true; return r }
	reading := func(r rule) rule { r.reads = true; return r }
	anyServer := rule{way: toKeys, txn: atServer, reads: true}
	subscribe, unsubscribe := rule{way: inSteps, steps: (*job).subscribeQueued, guarded: true, subscribes: true}, steps((*job).unsubscribe)
	subscribe.confirms, unsubscribe.confirms = true, true
	subscriptions := func(merge order.Merge) rule {
		return rule{way: inSteps, steps: (*job).listSubscriptions, merge: merge, reads: true}
	}
	publish := rule{way: published, txn: atServer, first: 1}
	read := rule{way: inSteps, txn: ownConn, steps: (*job).waitForKeys, direct: readsAtOnce}
	wait := steps((*job).waitForReplicas)
	return map[string]rule{
		"mget": split(order.Elements, 1), "mset": split(order.First, 2),
		"json.mget": {way: inParts, txn: atServer, merge: order.Elements, step: 1, tail: 1}, "json.mset": split(order.First, 3),
		"del": split(order.Sum, 1), "unlink": split(order.Sum, 1), "exists": split(order.Sum, 1), "touch": split(order.Sum, 1),

		"ping": answered(ping), "echo": answered(echo), "quit": answered(quit), "role": answered(role),
		"auth": steps((*job).auth), "hello": steps((*job).hello), "reset": alone(answered(reset)),
		"select": {way: inSteps, txn: ownConn, steps: (*job).selectDB},
		"asking": answered(noCluster), "readonly": answered(noCluster), "readwrite": answered(noCluster),

		"client|setname": answered(setName), "client|getname": answered(getName), "client|setinfo": answered(setInfo),
		"client|id": answered(clientID), "client|info": answered(clientInfo), "client|no-evict": guarded(answered(noEvict)),
		"client|capa": answered(capabilities), "client|no-touch": steps((*job).noTouch), "client|reply": alone(answered(clientReply)),
		"client|list": guarded(steps((*job).listClients)), "client|kill": guarded(steps((*job).killClients)),
		"client|unblock": guarded(steps((*job).unblock)), "client|tracking": guarded(steps((*job).track)),
		"client|caching": answered(caching), "client|getredir": answered(getRedirect), "client|trackinginfo": answered(trackingInfo),

		"multi": answered(multi), "discard": answered(discard), "exec": steps((*job).exec),
		"watch": steps((*job).watchKeys), "unwatch": answered(unwatch),
		"xread": read, "xreadgroup": read, "wait": wait, "waitaof": wait,

		"publish": publish, "spublish": publish,
		"subscribe": subscribe, "psubscribe": subscribe, "ssubscribe": subscribe,
		"unsubscribe": unsubscribe, "punsubscribe": unsubscribe, "sunsubscribe": unsubscribe,
		"pubsub|channels": subscriptions(union), "pubsub|shardchannels": reading(all(union)), "pubsub|numpat": subscriptions(largest),
		"pubsub|numsub": steps((*job).countSubscribers), "pubsub|shardnumsub": steps((*job).countSubscribers),

		"keys": allKeys(steps((*job).keys)), "dbsize": allKeys(all(order.Sum)), "randomkey": allKeys(all(anyOne)),
		"scan": allKeys(steps((*job).scan)), "flushdb": allKeys(steps((*job).flush)),
		"flushall": allKeys(steps((*job).flushAll)), "swapdb": allKeys(all(order.First)),

		"script|load": steps((*job).loadScript), "script|flush": steps((*job).flushScripts), "script|exists": steps((*job).scriptsExist),
		"script|show": steps((*job).showScript), "script|kill": steps((*job).killScript), "function|kill": steps((*job).killScript),
		"function|load": libraries, "function|delete": libraries, "function|flush": libraries, "function|restore": libraries,
		"function|list": anyServer, "function|dump": anyServer, "function|stats": anyServer,

		"info": steps((*job).info), "time": anyServer, "lolwut": anyServer, "lastsave": reading(all(smallest)),
		"config|get": anyServer, "module|list": anyServer, "pfselftest": anyServer,
		"slowlog|get": guarded(answered(slowlogGet)), "slowlog|len": guarded(answered(slowlogLen)), "slowlog|reset": guarded(answered(slowlogReset)),
		"latency|histogram": guarded(steps((*job).latencyHistogram)),
		"acl|whoami":        answered(whoAmI), "acl|users": steps((*job).listUsers), "acl|list": steps((*job).listUsers),
		"acl|cat": anyServer, "acl|genpass": anyServer,
	}
}

// withoutTail returns the name of a request that is split, and its keys with their arguments.
func (r *rule) withoutTail(args [][]byte) [][]byte { return args[:len(args)-r.tail] }

// rulesOf returns the rule of every command by its ID.
func rulesOf(commands *command.Table) []rule {
	rules, known := make([]rule, len(commands.Specs())), special()
	for _, s := range commands.Specs() {
		r, ok := known[s.FullName()]
		if !ok {
			r = plainRule(s)
		}
		r.describe(s, s.ID)
		rules[s.ID] = r
	}
	return rules
}

// plainRule returns the rule that follows from what the command table says of a command.
func plainRule(s *command.Spec) rule {
	switch container, _, _ := strings.Cut(s.FullName(), "|"); {
	case container == "cluster" || container == "clusterscan":
		return rule{way: here, answer: noCluster}
	case container == "command" || s.Name == "help":
		return rule{way: toKeys, txn: atServer, reads: true}
	case s.MayBlock:
		return rule{way: inSteps, txn: ownConn, steps: (*job).waitForKeys}
	case len(s.Keys) == 0 && s.GetKeys == nil:
		return refusedRule(nameOf(s))
	}
	return rule{way: toKeys, txn: atServer}
}

// refusedRule returns the rule of a command that administers one server.
func refusedRule(name string) rule {
	return rule{way: refused, why: "-ERR " + name + " is not supported by the proxy: it administers one server, so connect to that server directly"}
}

// heavyCategories are those of the commands that may work on many elements, unless they are fast.
const heavyCategories = command.CatSet | command.CatSortedSet | command.CatList | command.CatHash | command.CatGeo | command.CatStream |
	command.CatScripting

// describe adds to a rule what the command table says of its command.
func (r *rule) describe(s *command.Spec, id int) {
	r.spec, r.id = s, uint16(id)
	r.reads = r.reads || s.Flags&command.ReadOnly != 0
	r.keyed = (len(s.Keys) > 0 || s.GetKeys != nil) && !s.NamesChannels()
	r.script, r.otherDB = s.RunsScripts, s.FullName() == "move" || s.FullName() == "copy"
	r.byText, r.byName = s.Script == command.ScriptByText, s.Script == command.ScriptByName
	r.cursor = s.Name == "hscan" || s.Name == "sscan" || s.Name == "zscan"
	const many = 1 << 20 // number of arguments for which a range of keys shows whether it ends by itself
	if first, last, _, simple := s.KeyRange(many); simple && r.way != published {
		r.first, r.oneKey = first, first == last
	}
	if s.Flags&command.Fast == 0 && s.Categories&heavyCategories != 0 || s.Name == "keys" || s.Name == "scan" {
		r.use = backend.Heavy
	}
}

// ruleOf returns the rule of a request, nil if the proxy does not know its command.
func (b *loopPool) ruleOf(args [][]byte) *rule {
	lp := b.loop
	if lp.lastRule != nil && string(args[0]) == string(lp.lastName) {
		return lp.lastRule
	}
	if spec := lp.proxy.commands.Find(args); spec != nil {
		r := &lp.proxy.rules[spec.ID]
		if spec.Parent == nil && len(spec.Subs) == 0 {
			lp.lastRule, lp.lastName = r, append(lp.lastName[:0], args[0]...)
		}
		return r
	}
	return b.foreignRule(args)
}

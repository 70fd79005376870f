package dialect

import "strings"

// Codis has the rules of codis-proxy, so that clients cannot tell the proxy from a codis-proxy of the same deployment.
//
// COMPAT: proxy-codis: where Codis has no rule, the proxy's own ones hold.
var Codis = Dialect{
	Commands: Commands{
		Known: withRefused(codisRefuses, map[string]Command{
			"eval": {FirstKey: 3}, "evalsha": {FirstKey: 3}, "zinterstore": {FirstKey: 3}, "zunionstore": {FirstKey: 3},
			"hscan": {MasterOnly: true}, "sscan": {MasterOnly: true}, "zscan": {MasterOnly: true}, // a cursor holds only at one server

			"auth":   {Handler: CodisAuth, AnyArity: true},
			"select": {Handler: CodisSelect, AnyArity: true},
			"ping":   {Handler: CodisInfo},
			"info":   {Handler: CodisInfo},
		}),
		Extra: withRefused(codisServerOnly, map[string]Command{
			"slotsinfo":    {Handler: CodisInfo},
			"slotsscan":    {Handler: CodisSlotsScan},
			"slotsmapping": {Handler: CodisSlotsMapping},
		}),
		RefuseBlocking:    notAllowed, // a blocked request would hold up the migration of its slot
		MissingKeyIsEmpty: true,
		FirstArgIsKey:     true,
	},
	RetryByKey:        true,
	QuietCrossShard:   true,
	BuiltInHashTag:    true,
	ServerErrorPrefix: "handle response, backend conn failure, ",
}

// withRefused adds Codis's refusal of each command in a list to a table, and returns the table.
func withRefused(names string, table map[string]Command) map[string]Command {
	for name := range strings.FieldsSeq(names) {
		table[name] = Command{Refusal: notAllowed(name), AnyArity: true}
	}
	return table
}

// codisRefuses are the commands that Codis does not allow.
const codisRefuses = `asking bgrewriteaof bgsave bitop blpop brpop brpoplpush client cluster config dbsize debug discard exec flushall flushdb keys
	lastsave latency migrate monitor move msetnx multi object psubscribe psync publish punsubscribe randomkey readonly readwrite rename renamenx
	replconf restore restore-asking save scan script shutdown slaveof slowlog subscribe sync time unsubscribe unwatch wait watch
	swapdb waitaof spublish ssubscribe sunsubscribe`

// codisServerOnly are the commands of codis-server that only the dashboard and the proxies may send.
const codisServerOnly = `slotscheck slotsdel slotsmgrtone slotsmgrtslot slotsmgrttagone slotsmgrttagslot slotsmgrtone-async slotsmgrtslot-async
	slotsmgrttagone-async slotsmgrttagslot-async slotsmgrt-async-fence slotsmgrt-async-cancel slotsmgrt-async-status slotsmgrt-exec-wrapper
	slotsrestore-async slotsrestore-async-auth slotsrestore-async-select slotsrestore-async-ack`

func notAllowed(name string) string {
	return "-ERR handle request, command '" + strings.ToUpper(name) + "' is not allowed"
}

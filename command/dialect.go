package command

// Dialect is the product whose JSON commands a replication stream or an AOF has: the same command can leave different documents.
// The snapshot in front of the commands tells it.
type Dialect uint32

// The dialects. Snapshots of kvorum store these numbers.
const (
	DialectOwn    Dialect = iota // kvorum, or unknown
	DialectRedis7                // Redis Stack
	DialectRedis8
	DialectValkey
)

package proxy

import (
	"crypto/tls"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vnet"
	"kvorum/netloop"
	"kvorum/proxy/backend"
	"kvorum/proxy/cache"
	"kvorum/proxy/dialect"
	"kvorum/proxy/move"
	"kvorum/proxy/place"
)

// Options are what New needs.
type Options struct {
	Pools []PoolOptions
	Log   *logx.Logger
	Loops int // number of event loops
	// OutputMax is how many bytes of replies may wait for clients that do not read them, in memory and in files. Beyond it the
	// client with the most is disconnected.
	OutputMax int64
	InputMax  int64 // bytes of one request, of one transaction, and of a reply that is kept whole; 0: 1 GiB
	IOUring   netloop.IOUring
	// Usage returns the CPU time and the resident bytes of the process, for INFO proxy. It is nil if the process does other work, too.
	Usage func() (user, system time.Duration, resident int64)

	Host vnet.Host // where the pools listen; nil for the operating system
}

// Kind says how a pool learns which server has a key.
type Kind uint8

// The kinds of pools.
const (
	Fixed     Kind = iota // the servers of PoolOptions.Place
	Sentinels             // the masters that Sentinels know by the names of these servers
	Cluster               // the cluster that these servers are nodes of
	Codis                 // the slots that Codis's dashboard tells
)

// String returns the word that INFO shows.
func (k Kind) String() string { return [...]string{"fixed", "sentinels", "cluster", "codis"}[k] }

// EjectPolicy says what becomes of the requests for the keys of an ejected server.
type EjectPolicy uint8

// The values of EjectPolicy.
const (
	Rehash      EjectPolicy = iota // the other servers get the keys, as with twemproxy
	Refuse                         // the requests get an error, and every key keeps its place
	ReadReplica                    // as Refuse, but a replica of the server answers reads
)

// Access is what a connection to a server or a Sentinel needs.
type Access = backend.Access

// PoolOptions describe one address for clients and the servers behind it.
type PoolOptions struct {
	Name   string
	Listen netloop.ListenOptions
	Kind   Kind
	Place  place.Options // the servers, and which of them has a key
	Access Access        // for the servers
	DB     int           // database of the servers that the clients see as their only one; 0: clients see all databases
	// Timeout is how long a request may wait for its reply. 0 means for ever with fixed servers, and 2 s in other pools.
	Timeout time.Duration

	// SharedConnections is how many connections of each kind all event loops and databases share to a server; 0: each has its own.
	SharedConnections int

	Dialect dialect.Dialect // how the pool imitates another program; the zero value: not at all

	Sentinels      []string // addresses; without any, Proxy.Show names the masters
	SentinelAccess Access

	Preconnect   bool          // connect to all servers at the start
	Eject        bool          // a server that fails gets no requests until it answers again
	EjectPolicy  EjectPolicy   // what becomes of the keys of an ejected server
	FailureLimit int           // failures in a row after which a server is ejected
	RetryAfter   time.Duration // how often an ejected server is asked whether it answers
	// ShareEjections lets the proxies of a pool eject the same servers: see ejectgossip.go.
	ShareEjections bool

	// CloseOnLoss disconnects a client whose request may have been executed although its reply is lost, as the failure of one server
	// would. Otherwise the client gets an error, and so does one with other requests in flight: libraries send all unanswered requests
	// again, also those that healthy servers have executed.
	CloseOnLoss bool

	// RefuseCrossPlace refuses commands that need keys of several servers at one moment. Otherwise the server of the first key gets them.
	RefuseCrossPlace bool

	ReadReplicas bool          // replicas answer commands that only read
	LagMax       time.Duration // a replica whose data may be older gets no requests
	Zone         string        // servers in this zone are preferred for reading

	Clients ClientOptions

	Cache *cache.Options // nil unless the proxy answers some reads by itself
	Move  *MoveOptions   // nil unless the keys are going to move to a cluster, or have moved
	Codis *CodisOptions  // nil unless Dialect is dialect.Codis

	Unused []string // directives of the file that have no effect, for the log

	SlowerThan time.Duration // requests that take at least so long enter the slow log; negative: none
	SlowlogMax int           // entries of the slow log

	movedDB bool // DB has moved to database 0 of a cluster, which stays the only one for the clients
}

// hasOneDatabase reports whether the other databases of the servers belong to somebody else.
func (o *PoolOptions) hasOneDatabase() bool { return o.DB != 0 || o.movedDB }

// CodisOptions are the limits for the clients of a proxy for Codis.
type CodisOptions struct {
	Databases  int
	ClientsMax int
	IdleMax    time.Duration // a client that sends nothing for so long is disconnected; 0: never
}

// MoveOptions name the cluster that the keys of a pool move to.
type MoveOptions struct {
	Nodes  []place.Server
	Access Access

	sameTags bool // keys with the same hash tag of a cluster are on the same old server, too
}

// ClientOptions say who may be a client of a pool, and what a client may do.
type ClientOptions struct {
	TLS      *tls.Config // nil: connections are not encrypted
	Password string      // password of the user default; "" for none
	// Users is the text of an ACL file, whose name is UsersFile; nil if there is none.
	Users     []byte
	UsersFile string
	// ServerUsers lets each client log in at the servers, by way of the proxy, so that the servers decide what it may do.
	ServerUsers bool
	// CheckEachLogin asks a server for each new client, so that a changed password counts at once and not within a second.
	CheckEachLogin bool
	Limits         map[string]Limits // by the names of users
	// Denied are the commands that no client may use, in lower case: keys, client|list, or a category like @dangerous.
	Denied []string
	// CommandRates and PrefixRates are the requests per second of all clients together: by commands, which are written as in Denied, and by
	// the beginnings of keys.
	CommandRates, PrefixRates map[string]int
	// CloseOnBad disconnects a client without a reply if its request is unknown or wrong, as twemproxy does.
	CloseOnBad bool
	// ForwardNames gives the connections to the servers the names that their clients have set.
	ForwardNames bool
	// ProxyProtocol says that each connection begins with a header of the PROXY protocol, which has the client's address.
	ProxyProtocol bool
}

// Limits hold for all clients of a user together. 0 means no limit.
type Limits struct {
	Clients        int
	RequestsPerSec int
	RequestBytes   int // size of one request
}

// timeoutDefault is the Timeout of pools that follow their masters, and limits connecting in all pools without one.
const timeoutDefault = 2 * time.Second

// follows reports whether requests wait for the successor of a master that fails, and are sent again. Codis's proxies do not do this.
func (o *PoolOptions) follows() bool {
	return o.Kind == Sentinels || o.Kind == Cluster || o.Move != nil
}

// checksRequests reports whether the requests of all clients have to pass admit.
func (o *PoolOptions) checksRequests() bool {
	return o.Cache != nil || o.Clients.CloseOnBad || o.Clients.ForwardNames || o.Clients.hasPolicy()
}

// replyTimeout returns how many nanoseconds a request may wait for its reply; 0: for ever.
func (o *PoolOptions) replyTimeout() int64 {
	if (o.Kind == Sentinels || o.Kind == Cluster) && o.Timeout == 0 {
		return int64(timeoutDefault)
	}
	return int64(o.Timeout)
}

// waitTimeout returns how long the proxy waits for a connection, or for a master.
func (o *PoolOptions) waitTimeout() time.Duration {
	if o.Timeout > 0 && o.Move == nil {
		return o.Timeout
	}
	return max(o.Timeout, timeoutDefault)
}

// backendSettings returns what the backend connections need of the options.
func (o *PoolOptions) backendSettings() *backend.Settings {
	s := &backend.Settings{
		Pool: o.Name, Dialect: o.Dialect, WaitTimeout: o.waitTimeout(), ReplyTimeout: o.replyTimeout(), SlowerThan: int64(o.SlowerThan),
		Follows: o.follows(), ReadReplicas: o.ReadReplicas, Cluster: o.Kind == Cluster, CheckRole: o.Kind == Sentinels, Eject: o.Eject,
		CloseOnLoss: o.CloseOnLoss, Multiplexed: o.SharedConnections,
	}
	if o.SlowlogMax <= 0 {
		s.SlowerThan = -1
	}
	if o.Move != nil {
		s.Migration = move.ConnName(o.Name)
	}
	return s
}

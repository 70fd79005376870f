package member

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"kvorum/base/usage"
	"kvorum/certs"
	"kvorum/config"
	"kvorum/netloop"
	"kvorum/programs/proxy/coordinator"
	"kvorum/proxy"
	"kvorum/proxy/codis"
	"kvorum/proxy/dialect"
	"kvorum/proxy/pools"
)

// File has the keys of Codis's proxy.toml that have an effect. The admin port shows a File as JSON, which leaves the passwords out.
type File struct {
	Product     string `toml:"product_name" json:"product_name"`
	ProductAuth string `toml:"product_auth" json:"-"`
	SessionAuth string `toml:"session_auth" json:"-"`
	Admin       string `toml:"admin_addr" json:"admin_addr"`
	Network     string `toml:"proto_type" json:"proto_type"`
	Address     string `toml:"proxy_addr" json:"proxy_addr"`
	Datacenter  string `toml:"proxy_datacenter" json:"proxy_datacenter"`
	ClientsMax  int    `toml:"proxy_max_clients" json:"proxy_max_clients"`

	JodisName       string `toml:"jodis_name" json:"jodis_name"`
	JodisAddress    string `toml:"jodis_addr" json:"jodis_addr"`
	JodisAuth       string `toml:"jodis_auth" json:"-"`
	JodisTimeout    span   `toml:"jodis_timeout" json:"jodis_timeout"`
	JodisCompatible bool   `toml:"jodis_compatible" json:"jodis_compatible"`

	ReplyTimeout span `toml:"backend_recv_timeout" json:"backend_recv_timeout"`
	PrimaryOnly  bool `toml:"backend_primary_only" json:"backend_primary_only"`
	Databases    int  `toml:"backend_number_databases" json:"backend_number_databases"`
	IdleMax      span `toml:"session_recv_timeout" json:"session_recv_timeout"`
	KeepAlive    span `toml:"session_keepalive_period" json:"session_keepalive_period"`

	ReportURL      string `toml:"metrics_report_server" json:"metrics_report_server"`
	ReportPeriod   span   `toml:"metrics_report_period" json:"metrics_report_period"`
	InfluxURL      string `toml:"metrics_report_influxdb_server" json:"metrics_report_influxdb_server"`
	InfluxPeriod   span   `toml:"metrics_report_influxdb_period" json:"metrics_report_influxdb_period"`
	InfluxUser     string `toml:"metrics_report_influxdb_username" json:"metrics_report_influxdb_username"`
	InfluxPassword string `toml:"metrics_report_influxdb_password" json:"-"`
	InfluxDatabase string `toml:"metrics_report_influxdb_database" json:"metrics_report_influxdb_database"`
	StatsdAddress  string `toml:"metrics_report_statsd_server" json:"metrics_report_statsd_server"`
	StatsdPeriod   span   `toml:"metrics_report_statsd_period" json:"metrics_report_statsd_period"`
	StatsdPrefix   string `toml:"metrics_report_statsd_prefix" json:"metrics_report_statsd_prefix"`

	// Codis does not have the keys below, and ignores them.
	MovesTo     string `toml:"moves_to" json:"moves_to,omitempty"`
	MovesToUser string `toml:"moves_to_user" json:"-"`
	MovesToAuth string `toml:"moves_to_auth" json:"-"`
	MovesToTLS  bool   `toml:"moves_to_tls" json:"-"`
	CAFile      string `toml:"server_tls_ca_cert_file" json:"-"`
	CertFile    string `toml:"server_tls_cert_file" json:"-"`
	KeyFile     string `toml:"server_tls_key_file" json:"-"`
	TLSName     string `toml:"server_tls_name" json:"-"`

	nodesTLS *tls.Config // nil without MovesToTLS
	unused   []string    // keys of the file that have no effect
}

// span is a time as Codis writes it: 30s, 1.5h, 2d, 1m30s, or a number of seconds.
type span time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *span) UnmarshalText(b []byte) error {
	d, err := usage.Seconds(strings.ToLower(strings.ReplaceAll(string(b), " ", "")))
	if err != nil {
		return fmt.Errorf("%q is no time: write one like \"30s\" or \"5m\"", b)
	}
	*s = span(d)
	return nil
}

// MarshalText implements encoding.TextMarshaler. codis-admin reads only one number with one unit.
func (s span) MarshalText() ([]byte, error) {
	return append(strconv.AppendFloat(nil, time.Duration(s).Seconds(), 'f', -1, 64), 's'), nil
}

var productName = regexp.MustCompile(`^\w[\w.\-]*$`)

// defaults returns what holds in Codis for the keys that a file does not have.
func defaults() *File {
	const second = span(time.Second)
	return &File{
		Product: "codis-demo", Admin: "0.0.0.0:11080", Network: "tcp4", Address: "0.0.0.0:19000", ClientsMax: 1000, JodisTimeout: 20 * second,
		ReplyTimeout: 30 * second, Databases: 16, IdleMax: 1800 * second, KeepAlive: 75 * second, ReportPeriod: second, InfluxPeriod: second, StatsdPeriod: second,
	}
}

// DefaultText returns a proxy.toml with the defaults.
func DefaultText() string {
	text, _ := toml.Marshal(defaults()) // each field of a File has a form in TOML
	return "# The keys of proxy.toml that have an effect, with their defaults.\n" + string(text)
}

// Overrides are values of the command line that take the place of keys of the file; "" leaves a key as it is.
type Overrides struct{ Product, ProductAuth, SessionAuth string }

// nestingMax limits the characters of a file that can begin a level. A proxy.toml is flat, and the parser has no limit of
// depth: it would overflow its stack.
const nestingMax = 4096

// Read returns what the overrides and a proxy.toml say, with Codis's defaults for the rest.
func (o *Overrides) Read(text []byte) (*File, error) {
	f := defaults()
	source := string(config.Decode(text))
	if strings.Count(source, "[")+strings.Count(source, "{")+strings.Count(source, ".") > nestingMax {
		return nil, fmt.Errorf("the file has more than %d brackets and dots: it is no proxy.toml", nestingMax)
	}
	for i, line := range strings.Split(source, "\n") {
		if problem := config.CheckLine(line); problem != "" {
			return nil, fmt.Errorf("line %d: %s", i+1, problem)
		}
	}
	found, err := toml.Decode(source, f)
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "toml: "))
	}
	f.Product, f.ProductAuth, f.SessionAuth = cmp.Or(o.Product, f.Product), cmp.Or(o.ProductAuth, f.ProductAuth), cmp.Or(o.SessionAuth, f.SessionAuth)
	for _, key := range found.Undecoded() {
		f.unused = append(f.unused, key.String())
	}
	if f.MovesTo != "" && !f.PrimaryOnly { // the old replicas would go on serving old values
		f.PrimaryOnly = true
		if found.IsDefined("backend_primary_only") {
			f.unused = append(f.unused, "backend_primary_only")
		}
	}
	if err = f.check(); err == nil && f.MovesToTLS {
		nodes, _ := pools.Nodes(f.MovesTo) // check has found no problem
		files := certs.Tool{CAFile: f.CAFile, CertFile: f.CertFile, KeyFile: f.KeyFile, Name: f.TLSName}
		f.nodesTLS, err = files.Config(pools.HostsOf(nodes)...)
	}
	return f, err
}

func (f *File) check() error {
	isAddress := func(text string) bool {
		_, port, err := net.SplitHostPort(text)
		_, errPort := strconv.ParseUint(port, 10, 16)
		return err == nil && errPort == nil
	}
	isURL := func(text string) bool {
		u, err := url.Parse(text)
		return text == "" || err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
	}
	tcp := f.Network == "tcp" || f.Network == "tcp4" || f.Network == "tcp6"
	for _, rule := range []struct {
		wrong   bool
		problem string
	}{
		{!productName.MatchString(f.Product), "product_name must consist of letters, digits and _ . -"},
		{!isAddress(f.Admin), "admin_addr must be HOST:PORT, like 0.0.0.0:11080"},
		{!tcp && f.Network != "unix", "proto_type must be tcp, tcp4, tcp6 or unix"},
		{f.Address == "" || tcp && !isAddress(f.Address), "proxy_addr must be HOST:PORT, like 0.0.0.0:19000, or with proto_type unix a path"},
		{f.ClientsMax < 0, "proxy_max_clients must not be negative"},
		{f.Databases < 1, "backend_number_databases must be at least 1"},
		{!isURL(f.ReportURL), "metrics_report_server must begin with http:// or https://"},
		{!isURL(f.InfluxURL), "metrics_report_influxdb_server must begin with http:// or https://"},
		{f.StatsdAddress != "" && !isAddress(f.StatsdAddress), "metrics_report_statsd_server must be HOST:PORT"},
		{f.JodisAddress != "" && f.JodisName != "zk" && f.JodisName != coordinator.ZooKeeper && f.JodisName != coordinator.Etcd,
			fmt.Sprintf("jodis_name is %q: with jodis_addr it must be zookeeper or etcd", f.JodisName)},
		{f.JodisAddress != "" && f.JodisAuth != "" && !coordinator.IsAuth(f.JodisAuth), "jodis_auth must be USER:PASSWORD"},
		{f.MovesToAuth != "" && f.MovesTo == "", "moves_to_auth needs moves_to"},
		{f.MovesToUser != "" && f.MovesToAuth == "", "moves_to_user needs moves_to_auth"},
		{f.MovesToTLS && f.MovesTo == "", "moves_to_tls needs moves_to"},
		{f.CAFile+f.CertFile+f.KeyFile+f.TLSName != "" && !f.MovesToTLS, "the keys server_tls_... need moves_to_tls = true"},
		{(f.CertFile == "") != (f.KeyFile == ""), "server_tls_cert_file and server_tls_key_file need each other"},
	} {
		if rule.wrong {
			return errors.New(rule.problem)
		}
	}
	if _, problem := pools.Nodes(f.MovesTo); f.MovesTo != "" && problem != "" {
		return errors.New("moves_to: " + problem)
	}
	return nil
}

// ReadSlots returns the slots of a text in JSON, as the admin port shows them. The result is not nil.
func ReadSlots(text []byte) (list []*codis.Slot, err error) {
	if err := json.Unmarshal(text, &list); err != nil || list == nil {
		return nil, errors.Join(errors.New("it must be a list of slots in JSON"), err)
	}
	for _, s := range list {
		if err := s.Check(); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (f *File) jodis() coordinator.Options {
	return coordinator.Options{Kind: f.JodisName, Addresses: f.JodisAddress, Auth: f.JodisAuth, Timeout: time.Duration(f.JodisTimeout)}
}

// Pool returns the one pool that the file describes.
func (f *File) Pool() proxy.PoolOptions {
	const backlog, slowlogMax = 4096, 128
	o := proxy.PoolOptions{
		Name: f.Product, Kind: proxy.Codis, Access: proxy.Access{Password: f.ProductAuth}, Timeout: time.Duration(f.ReplyTimeout), ReadReplicas: !f.PrimaryOnly,
		Listen:  netloop.ListenOptions{Network: "tcp", Addr: f.Address, Backlog: backlog, KeepAlive: int(time.Duration(f.KeepAlive).Seconds())},
		Clients: proxy.ClientOptions{Password: f.SessionAuth},
		Dialect: dialect.Codis,
		Codis:   &proxy.CodisOptions{Databases: f.Databases, ClientsMax: f.ClientsMax, IdleMax: time.Duration(f.IdleMax)},
		Unused:  f.unused, SlowerThan: 10 * time.Millisecond, SlowlogMax: slowlogMax,
	}
	if f.Network == "unix" {
		o.Listen.Network, o.Listen.KeepAlive = "unix", 0
	} else if f.Network == "tcp6" && strings.HasPrefix(f.Address, ":") {
		o.Listen.Addr = "[::]" + f.Address
	}
	if f.MovesTo != "" {
		nodes, _ := pools.Nodes(f.MovesTo) // File.check has found the addresses valid
		o.Move = &proxy.MoveOptions{Nodes: nodes, Access: proxy.Access{User: f.MovesToUser, Password: f.MovesToAuth, TLS: f.nodesTLS}}
	}
	return o
}

// CanBecome returns an error if a running proxy cannot follow another file. Only the keys for the move and for sessions can change.
func (f *File) CanBecome(next *File) error {
	a, b := *f, *next
	for _, file := range []*File{&a, &b} {
		file.MovesTo, file.MovesToUser, file.MovesToAuth, file.PrimaryOnly, file.unused = "", "", "", false, nil
		file.MovesToTLS, file.CAFile, file.CertFile, file.KeyFile, file.TLSName, file.nodesTLS = false, "", "", "", "", nil
		file.SessionAuth, file.ClientsMax, file.IdleMax, file.ReplyTimeout = "", 0, 0, 0
	}
	if !reflect.DeepEqual(a, b) {
		return errors.New("a change needs a restart, except for moves_to, backend_primary_only, backend_recv_timeout, proxy_max_clients, session_auth and session_recv_timeout")
	}
	return nil
}

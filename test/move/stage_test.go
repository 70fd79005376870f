package move

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/internal/relay"
	"kvorum/resp"
	"kvorum/test/peer"
)

// This file plays Codis. It shares no code with the product.

const (
	product     = "shop"
	productAuth = "secret"
	slotCount   = 1024
)

var hashTag = regexp.MustCompile(`^[^{]*\{([^}]*)\}`)

func slotOf(key string) int {
	if tag := hashTag.FindStringSubmatch(key); tag != nil {
		key = tag[1]
	}
	return int(crc32.ChecksumIEEE([]byte(key)) % slotCount)
}

func xauth(text string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte("Codis-XAuth-"+text)))[:32]
}

// rest calls a program of Codis, and reads the JSON of the reply into result unless that is nil.
func rest(method, url string, body, result any) error {
	text, _ := json.Marshal(body)
	request, err := http.NewRequest(method, "http://"+url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	reply, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if text, err = io.ReadAll(reply.Body); err != nil || reply.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: status %d, %v: %s", url, reply.StatusCode, err, text)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(text, result)
}

// playServer returns the address of a relay that gives a Redis server the commands that proxies send to a codis-server.
func (w *world) playServer(s *peer.Server) string {
	copiers := func() (requests, replies relay.Copier) { return translate, nil }
	return relay.Start(w.t, s.Sock(), relay.Options{Copiers: copiers}).Address()
}

// translate passes requests on. Those that only a codis-server knows become scripts.
func translate(to, from net.Conn) {
	var parser resp.Parser
	var request resp.Request
	var in []byte
	limits, piece, wrapped := resp.DefaultLimits(), make([]byte, 64<<10), 0
	for {
		n, err := from.Read(piece)
		if err != nil {
			return
		}
		var out []byte
		for in = append(in, piece[:n]...); len(in) > 0; {
			n, whole, _, _ := parser.Next(in, &request, &limits)
			in = in[n:]
			if !whole {
				break
			}
			var words []string
			for _, a := range request.Args {
				words = append(words, string(a))
			}
			switch append(words, "")[0] {
			case "SLOTSMGRTTAGONE":
				const script = `return redis.call('MIGRATE', ARGV[1], ARGV[2], KEYS[1], 0, 60000, 'REPLACE', 'AUTH', ARGV[3]).ok == 'OK' and 1 or 0`
				words = []string{"EVAL", script, "1", words[4], words[1], words[2], productAuth}
			case "SLOTSMGRT-EXEC-WRAPPER":
				wrapped++
				words = wrapper(words[1], words[2:], wrapped%3 == 0)
			}
			out = resp.AppendCommandStrings(out, words...)
		}
		if _, err := to.Write(out); err != nil {
			return
		}
	}
}

// wrapper returns the script that does what SLOTSMGRT-EXEC-WRAPPER does. With busy the key counts as being on its way.
func wrapper(key string, request []string, busy bool) []string {
	script, rest := "return redis.pcall(unpack(ARGV))", append([]string{"1", key}, request...)
	if request[0] == "EVAL" {
		script, rest = request[1], request[2:]
	}
	return append([]string{"EVAL", fmt.Sprintf(`if redis.call('EXISTS', KEYS[1]) == 0 then return {0, {err = 'ERR no key'}} end
if %t then return {1, {err = 'ERR the key is being migrated'}} end
return {2, (function() %s end)()}`, busy, script)}, rest...)
}

type object = map[string]any

// playedDashboard has the routes of codis-dashboard that the tests and the import use.
type playedDashboard struct {
	method int // 0: sync; 1: semi-async

	mu       sync.Mutex
	groups   map[int][]string // the master first
	owners   [slotCount]int
	proxies  map[string]object // by token
	disabled bool
}

func (w *world) playDashboard(method string) string {
	d := &playedDashboard{groups: map[int][]string{}, proxies: map[string]object{}}
	if method == "semi-async" {
		d.method = 1
	}
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		d.mu.Lock()
		defer d.mu.Unlock()
		result, err := d.serve(r)
		io.Copy(io.Discard, r.Body) // an unread body may close the connection while the caller still sends
		if err != nil {
			out.WriteHeader(800)
			result = object{"Cause": err.Error()}
		}
		json.NewEncoder(out).Encode(result)
	}))
	w.t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func (d *playedDashboard) serve(r *http.Request) (any, error) {
	route, rest, _ := strings.Cut(r.URL.Path, "/"+xauth("["+product+"]"))
	args := append(strings.Split(strings.TrimPrefix(rest, "/"), "/"), "", "")
	number := func(i int) int { n, _ := strconv.Atoi(args[i]); return n }
	switch strings.TrimPrefix(route, "/api/topom/") {
	case "/topom":
		return object{"model": object{"product_name": product}, "stats": object{
			"proxy": object{"models": slices.Collect(maps.Values(d.proxies))}, "slot_action": object{"disabled": d.disabled}}}, nil
	case "/topom/slots":
		return d.table(func(int) bool { return true }), nil
	case "group/create":
	case "group/add":
		d.groups[number(0)] = append(d.groups[number(0)], args[1])
	case "group/promote":
		return "OK", d.promote(number(0), args[1])
	case "slots/assign":
		var list []struct {
			ID    int
			Group int `json:"group_id"`
		}
		err := json.NewDecoder(r.Body).Decode(&list)
		for _, s := range list {
			d.owners[s.ID] = s.Group
		}
		if err == nil {
			err = d.fill(d.table(func(int) bool { return true })...)
		}
		return "OK", err
	case "slots/action/create":
		return "OK", d.migrate(number(0), number(1))
	case "slots/action/disabled":
		d.disabled = number(0) != 0
	case "proxy/create", "proxy/online":
		return "OK", d.add(args[0])
	case "proxy/remove":
		err := d.call(d.proxies[args[0]], "shutdown", nil)
		delete(d.proxies, args[0])
		if number(1) != 0 {
			err = nil
		}
		return "OK", err
	default:
		return nil, fmt.Errorf("no route %s", r.URL.Path)
	}
	return "OK", nil
}

func (d *playedDashboard) master(group int) string { return append(d.groups[group], "")[0] }

// table returns some slots as the proxies get them.
func (d *playedDashboard) table(chosen func(slot int) bool) (all []object) {
	for slot, group := range d.owners {
		if chosen(slot) {
			all = append(all, object{"id": slot, "backend_addr": d.master(group), "backend_addr_group_id": group, "forward_method": d.method})
		}
	}
	return all
}

func (d *playedDashboard) call(proxy object, route string, body any) error {
	return rest("PUT", fmt.Sprintf("%s/api/proxy/%s/%s", proxy["admin_addr"], route, xauth(fmt.Sprintf("[%s]-[%s]-[%s]", product, productAuth, proxy["token"]))), body, nil)
}

func (d *playedDashboard) fill(slots ...object) error {
	for _, proxy := range d.proxies {
		if err := d.call(proxy, "fillslots", slots); err != nil {
			return err
		}
	}
	return nil
}

func (d *playedDashboard) add(admin string) error {
	var proxy object
	err := rest("GET", admin+"/api/proxy/model", nil, &proxy)
	if err != nil {
		return err
	}
	d.proxies[proxy["token"].(string)] = proxy
	if err = d.call(proxy, "fillslots", d.table(func(int) bool { return true })); err == nil {
		err = d.call(proxy, "start", nil)
	}
	if err == nil {
		err = d.call(proxy, "sentinels", object{"out_of_sync": false})
	}
	return err
}

// ask sends one request to a server of Codis.
func ask(address string, words ...string) (v resp.Value, err error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return v, err
	}
	defer conn.Close()
	if _, err = conn.Write(resp.AppendCommandStrings(resp.AppendCommandStrings(nil, "AUTH", productAuth), words...)); err != nil {
		return v, err
	}
	replies := resp.NewReplyReader(conn)
	if _, err = replies.Read(); err == nil {
		v, err = replies.Read()
	}
	if err == nil && v.IsError() {
		err = fmt.Errorf("%v: %s", words, v.Str)
	}
	return v, err
}

// migrate moves a slot: all proxies lock it, then all know both masters, then the keys move, then all know only the new master.
func (d *playedDashboard) migrate(slot, to int) error {
	from := d.master(d.owners[slot])
	d.owners[slot] = to
	s := d.table(func(n int) bool { return n == slot })[0]
	s["migrate_from"] = from
	for _, locked := range []bool{true, false} {
		s["locked"] = locked
		if err := d.fill(s); err != nil {
			return err
		}
	}
	keys, err := ask(from, "KEYS", "*")
	host, port, _ := net.SplitHostPort(d.master(to))
	for _, key := range keys.Elems {
		if err == nil && slotOf(string(key.Str)) == slot {
			_, err = ask(from, "SLOTSMGRTTAGONE", host, port, "3000", string(key.Str))
		}
	}
	delete(s, "migrate_from")
	if err == nil {
		err = d.fill(s)
	}
	return err
}

// promote makes a replica the master of its group while all proxies have locked the group's slots.
func (d *playedDashboard) promote(group int, replica string) error {
	ofGroup := func(slot int) bool { return d.owners[slot] == group }
	locked := d.table(ofGroup)
	for _, s := range locked {
		s["locked"] = true
	}
	err := d.fill(locked...)
	if err == nil {
		d.groups[group] = []string{replica, d.master(group)}
		_, err = ask(replica, "SLAVEOF", "NO", "ONE")
	}
	if err == nil {
		err = d.fill(d.table(ofGroup)...)
	}
	return err
}

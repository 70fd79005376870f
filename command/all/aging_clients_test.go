package all_test

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// agingVisits are what a client does before it disconnects without cleaning up. Commands are separated by semicolons, <new> is the number
// of the visit, and _ a blank inside of an argument. The client does not wait for the reply to a command that begins with "wait".
var agingVisits = map[string]string{
	"tracking":    "HELLO 3; CLIENT TRACKING ON; GET settings; GET absent",
	"prefixes":    "HELLO 3; CLIENT TRACKING ON BCAST PREFIX p<new> PREFIX shared; SET p<new> v; DEL p<new>",
	"subscriber":  "HELLO 3; SUBSCRIBE shared; SUBSCRIBE c<new>; PSUBSCRIBE p<new>*; SSUBSCRIBE s<new>",
	"transaction": "CLIENT SETNAME c<new>; WATCH settings w<new>; MULTI; SET settings v",
	"blocked":     "wait BLPOP shared q<new> 90000",
	"reader":      "wait XREAD BLOCK 0 STREAMS shared s<new> $ $",
	"WAIT":        "SET settings v; wait WAIT 1 90000000",
	"MONITOR":     "MONITOR",
	"long reply":  "SMEMBERS large; SUNIONSTORE copy large",
	"functions": "FUNCTION LOAD #!lua_name=l<new>\\nredis.register\\_function('f<new>',function()_return_1_end); FCALL f<new> 0; " +
		"FUNCTION RESTORE <functions> REPLACE; FUNCTION DELETE l<new>; FUNCTION FLUSH ASYNC",
	"MIGRATE": "SET moved v EX 90000; MIGRATE <host> <port> moved 0 90000 REPLACE",
}

// agingCounters are the fields of INFO that count what a server remembers for its clients.
var agingCounters = []string{
	"tracking_total_keys", "tracking_total_items", "tracking_total_prefixes", "pubsub_channels", "pubsub_patterns", "pubsubshard_channels",
	"total_watched_keys", "total_blocking_keys",
}

// TestAgingOfClients has clients connect to a server, one after the other, and go.
func TestAgingOfClients(t *testing.T) {
	for name, commands := range agingVisits {
		t.Run(name, func(t *testing.T) {
			in := servertest.Start(t, "io-threads 2", "slowlog-log-slower-than -1", "latency-tracking no")
			admin := in.Dial()
			visit := prepareVisits(t, admin, commands)

			process := newProcessGauges(32 << 10) // for the server's periodic work, and threads that the runtime starts
			gauges := process.list()
			counters := make([]gauge, len(agingCounters))
			for i, name := range agingCounters {
				counters[i] = gauge{name: name, leak: leakedObjects}
				gauges = append(gauges, &counters[i])
			}
			number := firstNumber
			checkAging(t, fewerIfChecked(30, 10), gauges, func(times int) {
				for range times {
					number++
					visit(in.Socket, number)
				}
				wait.For(t, "the clients have gone", func() bool { return admin.Info("connected_clients") == "1" })
				for i := range counters {
					var err error
					if counters[i].value, err = strconv.ParseInt(admin.Info(counters[i].name), 10, 64); err != nil {
						t.Fatalf("%s: %v", counters[i].name, err)
					}
				}
				process.read(0)
			})
		})
	}
}

// prepareVisits gives a server what the commands of a row of agingVisits need, and returns a function that makes one visit.
func prepareVisits(t *testing.T, admin *servertest.Conn, commands string) func(socket string, number int) {
	admin.Want("+OK", "SET", "settings", "v")
	admin.Want("+OK", "CLIENT", "TRACKING", "ON") // the table of tracked keys is dropped when nobody tracks
	admin.Want(":3", "SADD", "large", "a", "b", "c")
	admin.Want("+OK", "DEBUG", "LONG-FROM", "3")
	admin.Do("FUNCTION", "LOAD", "#!lua name=restored\nredis.register_function('restored', function() end)")
	constants := []string{"<functions>", admin.Str("FUNCTION", "DUMP"), `\n`, "\n", `\_`, "_", "_", " "}
	if strings.Contains(commands, "<port>") {
		host, port, _ := net.SplitHostPort(startTarget(t))
		constants = append(constants, "<host>", host, "<port>", port)
	}

	return func(socket string, number int) {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fill := strings.NewReplacer(append(constants, "<new>", strconv.Itoa(number))...)
		replies := resp.NewReplyReader(conn)
		for line := range strings.SplitSeq(commands, "; ") {
			line, waits := strings.CutPrefix(line, "wait ")
			words := strings.Fields(line)
			for i := range words {
				words[i] = fill.Replace(words[i])
			}
			request := resp.AppendCommandStrings(nil, words...)
			if waits {
				// The reply to PING leaves when the command behind it blocks.
				request = append(resp.AppendCommandStrings(nil, "PING"), request...)
			}
			if _, err := conn.Write(request); err != nil {
				t.Fatal(err)
			}
			if reply, err := replies.Read(); err != nil || reply.IsError() {
				t.Fatalf("%q: %s %v", words, reply.Text(), err)
			}
		}
	}
}

// startTarget returns the address of a target for MIGRATE, which replies OK to everything.
func startTarget(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		for requests := resp.NewReplyReader(conn); ; {
			if _, err := requests.Read(); err != nil {
				return
			}
			if _, err := conn.Write([]byte("+OK\r\n")); err != nil {
				return
			}
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().String()
}

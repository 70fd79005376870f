package backup

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// redisWithBloom returns the address of a master that has RedisBloom, and gives one reply to CONFIG GET.
func redisWithBloom(t *testing.T, config string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	info := "role:master\r\nmodule:name=bf,ver=80800\r\nmodule:name=ReJSON,ver=80800\r\nmaster_replid:" + strings.Repeat("a", 40)
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		for in := bufio.NewScanner(c); in.Scan(); {
			switch in.Text() {
			case "INFO":
				fmt.Fprintf(c, "$%d\r\n%s\r\n", len(info), info)
			case "CONFIG":
				fmt.Fprint(c, config)
			}
		}
	}()
	return l.Addr().String()
}

func TestDefaultsOfFiltersAreRecorded(t *testing.T) {
	for config, want := range map[string]string{
		"*4\r\n+bf-error-rate\r\n+0.001\r\n+dir\r\n+1\r\n": "--bf-error-rate 0.001",
		"-NOPERM no\r\n": "",
	} {
		var log strings.Builder
		rs := &rounds{finder: &finder{mode: nodeinfo.Standalone}, dial: dialWith(client.Dialer{}), log: logx.New(logx.Options{Stdout: &log}), conns: map[string]*masterConn{}}
		failed := map[string]error{}
		readings := rs.readAll(context.Background(), []string{redisWithBloom(t, config)}, 0, failed)
		rs.closeOthers(nil)
		if len(readings) != 1 {
			t.Fatal(failed)
		}
		if got := strings.Join(filterArguments(readings[0].filters), " "); got != want || strings.Contains(log.String(), "will assume") != (want == "") {
			t.Errorf("arguments %q, want %q; log: %s", got, want, &log)
		}
	}
}

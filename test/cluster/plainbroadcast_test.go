package cluster

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
)

func TestMessagesOnThePlainPortShareAWrite(t *testing.T) {
	t.Parallel()
	const subscribers, count = 150, 60
	master := startPlain(t, "k", "", "--io-threads", "1").Masters[0]
	writes := func() int {
		_, rest, _ := strings.Cut(master.Ask("INFO", "stats"), "total_writes_processed:")
		n, err := strconv.Atoi(strings.Fields(rest)[0])
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	var readers []plainClient
	for range subscribers {
		c := dialPlain(t, master)
		c.want("SUBSCRIBE news => *3 $9 subscribe $4 news :1")
		readers = append(readers, c)
	}
	before := writes()
	if err := dialPlain(t, master).Send(bytes.Repeat(encoded("PUBLISH news text"), count)); err != nil {
		t.Fatal(err)
	}
	for _, c := range readers {
		for range count {
			if have := c.next(); have != "*3 $7 message $4 news $4 text " {
				t.Fatalf("a subscriber gets %q", have)
			}
		}
	}
	if each := (writes() - before) / subscribers; each > count/4 {
		t.Errorf("%d writes for each subscriber", each)
	}
}

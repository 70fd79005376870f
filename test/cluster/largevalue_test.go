package cluster

import (
	"strings"
	"testing"
)

func TestMoveTakesValuesAboveTheQueryBufferLimitOfItsTarget(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	from, to := c.Masters[0], c.Masters[1]
	to.Must("CONFIG", "SET", "client-query-buffer-limit", "1mb")
	const filter, text = "{06S}filter", "{06S}text" // slot 0
	from.Must("BF.RESERVE", filter, "0.001", "3000000")
	from.Must("BF.ADD", filter, "item")
	from.Must("SET", text, strings.Repeat("x", 3<<20))
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", to.ID)
	awaitMove(t, c, from, "success")
	if has, length := to.Ask("BF.EXISTS", filter, "item"), to.Ask("STRLEN", text); has != "1" || length != "3145728" {
		t.Errorf("BF.EXISTS %s, STRLEN %s", has, length)
	}
}

package site

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"kvorum/client"
)

// register is the model of one key. The input is the value of a SET with GET, or "" for a GET. The output is the value before, or nil
// if the request may or may not have been executed.
var register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		legal := output == nil || output == state
		if input == "" {
			return legal, state
		}
		return legal, input
	},
}

// recordHistory has several clients read and write a key of each shard. check stops them, and demands linearizable histories.
func (w *world) recordHistory() (check func()) {
	var mu sync.Mutex
	var histories [len(tags)][]porcupine.Operation
	began := time.Now()
	stop := w.repeat(w.nodes(), 3*len(tags), 20*time.Millisecond, func(c *caller, lane, turn int) {
		shard, value := lane%len(tags), ""
		request := []string{"GET", tags[shard] + "register"}
		if lane >= len(tags) && turn%2 == 0 { // one client only reads, so that no pause of writes holds it back
			value = fmt.Sprint(lane, ":", turn)
			request = []string{"SET", request[1], value, "GET"}
		}
		op := porcupine.Operation{ClientId: lane, Input: value, Call: int64(time.Since(began)), Return: math.MaxInt64}
		switch v, err := c.call(request...); {
		case err == nil:
			op.Output, op.Return = string(v.Str), int64(time.Since(began))
		case value == "" || client.IsReply(err, "MOVED", "CLUSTERDOWN", "NOREPLICAS", "READONLY"):
			return
		}
		mu.Lock()
		defer mu.Unlock()
		histories[shard] = append(histories[shard], op)
	})
	return func() {
		stop()
		for shard, history := range histories {
			if verdict := porcupine.CheckOperationsTimeout(register, history, time.Minute); verdict != porcupine.Ok || len(history) == 0 {
				w.Errorf("the history of shard %d is %s: %v", shard, verdict, history)
			}
		}
	}
}

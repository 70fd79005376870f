package cluster

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin"
	"kvorum/base/slot"
)

// onText is the output of an operation. It calls do when some text is written, and the operation waits meanwhile.
type onText struct {
	text string
	do   func()
}

func (w onText) Write(b []byte) (int, error) {
	if strings.Contains(string(b), w.text) {
		w.do()
	}
	return len(b), nil
}

func keyInSlot(number int) string {
	for i := 0; ; i++ {
		if key := strconv.Itoa(i); slot.Of([]byte(key)) == number {
			return key
		}
	}
}

// MIGRATE works on a batch of open slots. Clients create new keys at the target, also in the slots whose turn has not come.
func TestReshardingThatEndsEarlyHidesNoKey(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"Interrupted", "different values"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			c := Start(t, "kkk", "")
			r, from, to := client(t, c), c.Masters[0], c.Masters[1]
			conflicting, created := keyInSlot(7), keyInSlot(9)
			from.Must("SET", conflicting, "source")
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()

			out := onText{"Moving slot 0 from " + from.address() + " to", func() {
				must(t, r.Set(t.Context(), created, "new", 0).Err())
				if cause == "Interrupted" {
					interrupt()
					return
				}
				plant(t, to, from, conflicting)
			}}
			op := admin.Reshard{Node: from.address(), From: []string{from.ID}, To: to.ID, Slots: 100}
			_, err := admin.Run(ctx, op, admin.Options{Console: admin.Console{Out: out, Err: out}, Yes: true, KeyByKey: true})
			if err == nil || !strings.Contains(err.Error(), cause) {
				t.Fatalf("the resharding ends with %v", err)
			}
			if value, err := r.Get(t.Context(), created).Result(); value != "new" {
				t.Fatalf("the key that was created meanwhile: %q, %v", value, err)
			}

			if cause != "Interrupted" {
				if !strings.Contains(err.Error(), "Some slots stay open") {
					t.Errorf("the error has no advice: %v", err)
				}
				mustManage(t, true, "fix", from.address(), "--replace", "--yes")
			}
			settled(c, 3)
			mustManage(t, true, "check", from.address())
			if value, err := r.Get(t.Context(), created).Result(); value != "new" {
				t.Errorf("the key in the end: %q, %v", value, err)
			}
		})
	}
}

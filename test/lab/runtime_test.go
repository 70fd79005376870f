//go:build portable

package lab

import (
	"sync"
	"testing"
	"time"
)

func TestTimePassesWhileAMutexIsAwaited(t *testing.T) {
	var mutex sync.Mutex
	var shared sync.RWMutex
	for name, c := range map[string]struct{ held, awaited sync.Locker }{
		"Mutex":         {&mutex, &mutex},
		"RWMutex.RLock": {&shared, shared.RLocker()},
		"RWMutex.Lock":  {shared.RLocker(), &shared},
	} {
		inVirtualTime(t, func() {}, func(t *testing.T) {
			began := time.Now()
			c.held.Lock()
			time.AfterFunc(time.Minute, c.held.Unlock)
			c.awaited.Lock()
			defer c.awaited.Unlock()
			if waited := time.Since(began); waited != time.Minute {
				t.Errorf("%s: waited %v for a lock that was held for a minute", name, waited)
			}
		})
	}
}

package acked

import (
	"fmt"
	"sync"
)

// Counter bounds the value of a key that one writer increments. Increments have no identity, so a loss and a doubling between two
// replies cancel out. The zero value is a key that does not exist yet. It is safe for concurrent use.
type Counter struct {
	mu    sync.Mutex
	lower int64 // the newest value that was acknowledged or settled
	upper int64 // the value if all increments that were sent have been executed
}

// Send records an increment before it is sent. Until Acknowledge or Settle, its outcome is unknown.
func (c *Counter) Send() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.upper++
}

// Acknowledge records the reply to an increment. The error wraps Lost or Doubled; the counter then continues from the reply, so that one
// violation is reported once. Earlier increments of unknown outcome may still be executed later.
func (c *Counter) Acknowledge(reply int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := checkBounds(reply, c.lower+1, c.upper)
	c.lower = reply
	c.upper = max(c.upper, reply)
	return err
}

// Check validates a value that the writer has read, and records nothing. The error wraps Lost or Doubled.
func (c *Counter) Check(value int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return checkBounds(value, c.lower, c.upper)
}

// Settle records that the key has a value, and that no increment is under way any more.
func (c *Counter) Settle(value int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lower, c.upper = value, value
}

// Value returns the newest value that was acknowledged or settled.
func (c *Counter) Value() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lower
}

// InDoubt reports whether the outcome of an increment is unknown.
func (c *Counter) InDoubt() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.upper > c.lower
}

func checkBounds(value, lower, upper int64) error {
	switch {
	case value < lower:
		return fmt.Errorf("an increment is %w: the counter is %d, want at least %d", Lost, value, lower)
	case value > upper:
		return fmt.Errorf("an increment is %w: the counter is %d, want at most %d", Doubled, value, upper)
	}
	return nil
}

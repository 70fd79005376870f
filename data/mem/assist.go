package mem

// AssistBytes is how many bytes an arena allocates between two calls of its assist function, unless one block is larger.
const AssistBytes = 16 << 10

// SetAssist makes those who allocate in the arena pay for work that its owner has deferred. After every AssistBytes, Alloc calls fn with
// the bytes allocated since the last call. The arena is unlocked then, so fn may free and allocate blocks. But the caller of Alloc may
// hold any other lock, so fn must not wait for one. Call SetAssist before the first Alloc.
func (a *Arena) SetAssist(fn func(allocated int)) { a.assist = fn }

// Exempt keeps so many bytes, which the caller is about to allocate, from counting towards the next call of the assist function.
func (a *Arena) Exempt(bytes int) {
	a.mu.Lock()
	a.unpaid -= bytes
	a.mu.Unlock()
}

// unlockAndAssist unlocks the arena, and calls the assist function if it is due.
//
//go:noinline
func (a *Arena) unlockAndAssist() {
	allocated := a.unpaid
	if allocated < AssistBytes {
		a.mu.Unlock()
		return
	}
	a.unpaid = 0
	a.mu.Unlock()
	if a.assist != nil {
		a.assist(allocated)
	}
}

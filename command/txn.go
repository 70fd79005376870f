package command

// Txn is a transaction that a client has begun: the commands that EXEC will run.
type Txn struct {
	Queue   []Queued
	Flags   Flags // flags that at least one queued command has
	Lacks   Flags // flags that at least one queued command does not have
	Failed  bool  // a command was refused: EXEC will not run any
	Scripts bool  // a queued command runs a script
	Selects bool  // a queued command is SELECT
	DB      int   // database that the next queued command will run in
	Bytes   int   // memory of the queued arguments
	Args    int   // their number
	Checked int   // Bytes when there was last found to be memory for the transaction
	Dropped bool  // there was none: the transaction has failed, and its commands are not kept
}

// Queued is one command of a transaction. The arguments are its own.
type Queued struct {
	Spec *Spec
	Args [][]byte
}

// CopyArgs returns a copy of arguments, and how many bytes they have.
func CopyArgs(args [][]byte) (own [][]byte, size int) {
	for _, a := range args {
		size += len(a)
	}
	all := make([]byte, 0, size)
	own = make([][]byte, len(args))
	for i, a := range args {
		from := len(all)
		all = append(all, a...)
		own[i] = all[from:len(all):len(all)]
	}
	return own, size
}

// Add queues a command. flags are those of the request: a script may declare others than its row has.
// args are borrowed.
func (t *Txn) Add(spec *Spec, flags Flags, args [][]byte) {
	own, size := CopyArgs(args)
	t.Queue = append(t.Queue, Queued{spec, own})
	t.Flags |= flags
	t.Selects = t.Selects || spec.Selects()
	t.Lacks |= ^flags
	t.Scripts = t.Scripts || spec.RunsScripts
	t.Bytes += size + len(args)*argBytes
	t.Args += len(args)
}

// argBytes is what an argument takes besides its bytes.
const argBytes = 24

// Discard ends the transaction of the session, if there is one, and stops watching its keys. The
// caller holds no shard's lock.
func (c *Ctx) Discard() {
	c.Sess.Txn = nil
	c.Unwatch()
}

// Unwatch stops watching all keys of the session. The caller holds no shard's lock.
func (c *Ctx) Unwatch() {
	if c.Sess.Watcher != nil {
		c.KS.Unwatch(c.Sess.Watcher)
	}
}

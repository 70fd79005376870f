package acl

import "kvorum/base/ascii"

// Command is what rules need to know of a row of the command table.
type Command struct {
	Name       string // lower case; a subcommand has only its own name
	ID         int    // number of the row
	Categories uint32 // bits, in the order of the names that NewCommands gets
	Subs       []Command
}

// Commands are all commands and categories that rules can name. They never change.
type Commands struct {
	categories []string
	all        []Command
	byName     map[string]*namedCommand
	words      int // length of a bit set with a bit for each row
	absent     func(name string) bool
}

// namedCommand is a command under its full name.
type namedCommand struct {
	*Command
	full string // "container|sub", or the name
	sub  bool
}

const wordBits = 64

// NewCommands returns the commands that rules can name. categories are the names by bit, without
// "@". Both slices belong to the result. absent, if not nil, reports whether a command or "@category" is one that only other
// servers have: a rule about it is kept, and changes no permission.
func NewCommands(categories []string, all []Command, absent func(name string) bool) *Commands {
	cs := &Commands{categories: categories, all: all, absent: absent, byName: make(map[string]*namedCommand)}
	for i := range all {
		c := &all[i]
		cs.add(c, c.Name, false)
		for j := range c.Subs {
			cs.add(&c.Subs[j], c.Name+"|"+c.Subs[j].Name, true)
		}
	}
	return cs
}

func (cs *Commands) add(c *Command, full string, sub bool) {
	cs.byName[full] = &namedCommand{Command: c, full: full, sub: sub}
	cs.words = max(cs.words, c.ID/wordBits+1)
}

// find returns a command by its name, or "container|sub", in any case; nil if there is none.
func (cs *Commands) find(name string) *namedCommand { return cs.byName[ascii.Lower(name)] }

// category returns the bit of a category by its name without "@", in any case; 0 if there is none.
func (cs *Commands) category(name string) uint32 {
	name = ascii.Lower(name)
	for i, have := range cs.categories {
		if have == name {
			return 1 << i
		}
	}
	return 0
}

// Categories returns the names of all categories, without "@". The slice must not be changed.
func (cs *Commands) Categories() []string { return cs.categories }

// In returns the full names of the commands of a category; ok is false if there is no such category.
func (cs *Commands) In(category string) (names []string, ok bool) {
	bit := cs.category(category)
	for i := range cs.all {
		c := &cs.all[i]
		if c.Categories&bit != 0 {
			names = append(names, c.Name)
		}
		for j := range c.Subs {
			if c.Subs[j].Categories&bit != 0 {
				names = append(names, c.Name+"|"+c.Subs[j].Name)
			}
		}
	}
	return names, bit != 0
}

// bitset has a bit for each row of the command table.
type bitset []uint64

func (b bitset) has(id int) bool {
	return uint(id)/wordBits < uint(len(b)) && b[uint(id)/wordBits]>>(uint(id)%wordBits)&1 != 0
}

func (b bitset) set(id int, on bool) {
	if bit := uint64(1) << (id % wordBits); on {
		b[id/wordBits] |= bit
	} else {
		b[id/wordBits] &^= bit
	}
}

func (b bitset) fill(on bool) {
	for i := range b {
		b[i] = 0
		if on {
			b[i] = ^uint64(0)
		}
	}
}

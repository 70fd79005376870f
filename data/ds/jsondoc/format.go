package jsondoc

// Style is the white space of JSON.GET's options.
type Style struct {
	Indent  []byte // once for each level, at the start of a line
	Newline []byte // before each item, and before the closing bracket of a container that has items
	Space   []byte // after the colon of a member
}

// Plain reports whether the style adds nothing to canonical text.
func (s *Style) Plain() bool { return len(s.Indent)+len(s.Newline)+len(s.Space) == 0 }

// Formatter adds white space to canonical text that it gets in parts. A part must not end inside a string.
type Formatter struct {
	Style
	Out   []byte
	Limit int // the largest size of Out

	depth  int
	opened bool // the last byte was an opening bracket
}

// Write appends a part to Out. It returns false, and stops, when Out would exceed Limit.
func (f *Formatter) Write(part []byte) bool {
	for p := 0; p < len(part); {
		c, end := part[p], p+1
		if c == '"' {
			end = skipString(part, p)
		}
		closes := c == ']' || c == '}'
		if closes {
			f.depth--
		}
		// An empty container stays on its line.
		if closes != f.opened && !f.newLine() {
			return false
		}
		f.Out = append(f.Out, part[p:end]...)
		f.opened = c == '[' || c == '{'
		switch {
		case f.opened:
			f.depth++
		case c == ':':
			f.Out = append(f.Out, f.Space...)
		case c == ',' && !f.newLine():
			return false
		}
		if len(f.Out) > f.Limit {
			return false
		}
		p = end
	}
	return true
}

func (f *Formatter) newLine() bool {
	if len(f.Out)+len(f.Newline)+f.depth*len(f.Indent) > f.Limit {
		return false
	}
	f.Out = append(f.Out, f.Newline...)
	for range f.depth {
		f.Out = append(f.Out, f.Indent...)
	}
	return true
}

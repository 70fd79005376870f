package command

// What a client is told that names no command.

// unknownNameMax and unknownArgsMax are the most bytes of a request that the error shows.
const (
	unknownNameMax = 128
	unknownArgsMax = 128
)

// ErrUnknown returns the error reply for a request whose command Find does not know.
func (t *Table) ErrUnknown(args [][]byte) string {
	if len(args) > 1 && t.Lookup(args[0]) != nil {
		return unknownSub(args[0], args[1])
	}
	if feature := absentFeatureOf(asciiLower(string(clip(args[0], nameMax)))); feature != "" {
		return "-ERR unknown command '" + string(clip(args[0], nameMax)) + "': kvorum does not support " + feature
	}
	return unknownCommand(args)
}

func unknownCommand(args [][]byte) string {
	text := []byte("-ERR unknown command '")
	text = append(text, clip(args[0], unknownNameMax)...)
	text = append(text, "', with args beginning with: "...)
	for size, i := 0, 1; i < len(args) && size < unknownArgsMax; i++ {
		arg := clip(args[i], unknownArgsMax-size)
		text = append(text, '\'')
		text = append(text, arg...)
		text = append(text, "' "...)
		size += len(arg) + len("'' ")
	}
	return string(text)
}

func unknownSub(parent, sub []byte) string {
	text := []byte("-ERR unknown subcommand '")
	text = append(text, clip(sub, unknownNameMax)...)
	text = append(text, "'. Try "...)
	text = append(text, AsciiUpper(parent)...)
	return string(append(text, " HELP."...))
}

func clip(b []byte, size int) []byte {
	for i, c := range b {
		if c == 0 {
			b = b[:i] // Redis prints with %s
			break
		}
	}
	if len(b) > size {
		return b[:max(size, 0)]
	}
	return b
}

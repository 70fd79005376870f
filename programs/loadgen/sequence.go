package loadgen

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"

	"kvorum/resp"
)

// dataMark stands for a value of -d bytes in the commands of the command line.
const dataMark = "__data__"

// sequence encodes the words of the command line, and returns how many commands they are: [TIMES] COMMAND... [; [TIMES] COMMAND...]...
// A semicolon that does not stand between two commands is an argument.
func (o *options) sequence(words []string) (wire []byte, commands int, err error) {
	value := strings.Repeat("x", int(o.size))
	for len(words) > 0 {
		command := slices.Clone(words)
		words = nil
		if end := 1 + slices.Index(command[1:], ";"); end > 0 && end < len(command)-1 {
			command, words = command[:end], command[end+1:]
		}
		times, err := strconv.Atoi(command[0])
		if err == nil && times > 0 && len(command) > 1 {
			command = command[1:]
		} else {
			times = 1
		}
		for i, word := range command {
			command[i] = strings.ReplaceAll(word, dataMark, value)
		}
		one := resp.AppendCommandStrings(nil, command...)
		if times > countMax || times > 1 && len(wire)+times*len(one) > sizeMax {
			return nil, 0, errors.New("too many repetitions of " + command[0])
		}
		wire, commands = append(wire, bytes.Repeat(one, times)...), commands+times
	}
	return wire, commands, nil
}

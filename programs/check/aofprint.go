package check

import (
	"errors"
	"io"

	"kvorum/base/logx"
	"kvorum/base/quote"
	"kvorum/data/aof"
)

// print prints the commands of a file, one per line, quoted as by MONITOR.
func (c *aofCheck) print(file string) error {
	f, err := c.fs.Open(file)
	if err != nil {
		return c.stop("Cannot open file %s: %s", file, logx.Reason(err))
	}
	defer func() { _ = f.Close() }() // nothing was written

	var line []byte
	for commands := aof.NewReader(f, 0); ; {
		args, _, err := commands.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, aof.ErrFormat) && commands.Offset() == 0:
			return c.stop("%s does not begin with a command. --print takes neither a manifest nor an RDB file.", file)
		case err != nil:
			return c.stop("Cannot read %s: %s", file, logx.Reason(err))
		}
		line = line[:0]
		for i, arg := range args {
			if i > 0 {
				line = append(line, ' ')
			}
			line = quote.Append(line, arg)
		}
		c.say("%s", line)
	}
}

package process

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ToolCommand returns the command by which an operator calls a tool such as "check-aof", for
// messages. It is "redis-check-aof" if the server was started as redis-server and this link
// exists too, else "kvorum check-aof".
func ToolCommand(tool string) string {
	return ToolBeside(os.Args[0], tool)
}

// ToolBeside does what ToolCommand does, for a server that was started as program.
func ToolBeside(program, tool string) string {
	dir, name := filepath.Split(program)
	if prefix, ok := strings.CutSuffix(name, "-server"); ok {
		link := prefix + "-" + tool
		if _, err := exec.LookPath(dir + link); err == nil {
			return link
		}
	}
	return "kvorum " + tool
}

package backend

import (
	"bytes"
	"testing"
)

func TestScriptIsLoadedAgainOnlyAfterARefusal(t *testing.T) {
	name := bytes.Repeat([]byte("a"), 40)
	for reply, again := range map[string]bool{
		"-LOADING Redis is loading the dataset in memory\r\n":                    true,
		"-BUSY Redis is busy running a script.\r\n":                              true,
		"-WRONGTYPE Operation against a key holding the wrong kind of value\r\n": false,
		"-ERR Number of keys can't be greater than number of args\r\n":           true,
	} {
		var k Conn
		k.NoteCall(name, true, 0)
		k.scripts.noteError([]byte(reply))
		if got, _ := k.NoteCall(name, true, 0); got != again {
			t.Errorf("after %q: loaded again is %v", reply, got)
		}
	}
}

package quorum

import "testing"

// A refusal makes a member wait for seconds, and may make it leave its group. An error that passes by itself is none.
func TestTransientErrorsAreNoRefusals(t *testing.T) {
	for reply, want := range map[string]bool{
		"ERR max number of clients reached":                       false,
		"ERR max number of clients + cluster connections reached": false,
		"LOADING Redis is loading the dataset in memory":          false,
		"BUSY Redis is busy running a script.":                    false,
		"TRYAGAIN The server is loading its data":                 false,
		"ERR Unrecognized REPLCONF option: GROUP":                 true,
		"NOAUTH Authentication required.":                         true,
	} {
		if _, refused := explainError(reply); refused != want {
			t.Errorf("%s: refused is %v", reply, refused)
		}
	}
}

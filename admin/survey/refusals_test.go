package survey

import "testing"

func TestOnlyRecentRefusalsAreNoted(t *testing.T) {
	p := overviewOf(map[string][]string{
		"a:1": {"role:master;last_noperm:seconds_ago=90,command=keys,user=old,addr=c:1;last_noauth:seconds_ago=600,command=get,user=,addr=c:2"},
		"b:1": {"role:master;last_noperm:seconds_ago=3,command=config|set,user=app,addr=d:1"},
	})
	const want = "a:1, b:1 refused requests with NOPERM in the last 10 minutes, most recently CONFIG SET of user app from d:1."
	if notes := notesOf(p); len(notes) != 1 || notes[0].Says.Error() != want {
		t.Error(notes)
	}
}

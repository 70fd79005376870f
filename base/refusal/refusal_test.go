package refusal

import "testing"

func TestChecksAreNoRefusals(t *testing.T) {
	for _, c := range []struct{ reply, command, want string }{
		{"-NOAUTH Authentication required.", "get", "NOAUTH"},
		{"-NOAUTH Authentication required.", "client|setinfo", "NOAUTH"},
		{"-NOAUTH Authentication required.", "ping", ""},
		{"-NOAUTH Authentication required.", "shared|digest", ""},
		{"-NOAUTH Authentication required.", "client|id", ""},
		{"-NOPERM User app has no", "client|setinfo", ""},
		{"-NOPERM User app has no", "config|set", "NOPERM"},
		{"-EXECABORT Transaction discarded because of: CROSSSLOT Keys", "exec", "CROSSSLOT"},
		{"-EXECABORT Transaction discarded because of previous errors.", "exec", ""},
		{"-ERR invalid password", "auth", "WRONGPASS"},
		{"-WRONGTYPE Operation", "get", ""},
	} {
		have := ""
		if code, ok := Of(c.reply, c.command); ok {
			have = code.String()
		}
		if have != c.want {
			t.Errorf("%s for %s: have %q, want %q", c.reply, c.command, have, c.want)
		}
	}
}

func TestForgivenClientHidesNoOther(t *testing.T) {
	var r Recent
	r.Add(Refusal{Code: NoAuth, Client: 1, Command: "get", User: "default", Address: "a:1"})
	for range 2 * kept {
		r.Add(Refusal{Code: NoAuth, Client: 2, AtMs: 5000, Command: "hello"})
	}
	r.Forgive(2)
	if have := r.Newest(NoAuth, 7000); have != "seconds_ago=7,command=get,user=,addr=a:1" {
		t.Error(have)
	}
}

func TestMemoryIsBoundedAndNamesStayText(t *testing.T) {
	var r Recent
	for client := range uint64(3 * kept) {
		r.Add(Refusal{Code: NoPerm, Client: client, User: "a,addr=b\r\n\x1b", Address: "c:1"})
	}
	have, ok := Parse(r.Newest(NoPerm, 0))
	if want := (Report{User: `a\x2caddr\x3db\x0d\x0a\x1b`, Address: "c:1"}); !ok || have != want || len(r.byCode[NoPerm]) != kept {
		t.Errorf("%+v of %d", have, len(r.byCode[NoPerm]))
	}
}

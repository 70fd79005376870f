package serving

import "testing"

func TestWhenAMasterYields(t *testing.T) {
	const stays = -1
	policies := [...]Policy{{TimeoutMs: 5000}, {TimeoutMs: 5000, Fast: true}, {TimeoutMs: 100, Fast: true}}
	for reason, want := range map[Reason][len(policies)]int64{
		Unknown: {stays, stays, stays}, OK: {stays, stays, stays}, Restoring: {stays, stays, stays},
		DiskStalled: {5000, 3000, 2000}, Recovering: {5000, 3000, 2000}, FinalSave: {5000, 3000, 2000},
		DiskFailing: {stays, 3000, 2000}, Loading: {stays, 5000, 2000},
	} {
		if got := Parse(reason.String()); got != reason {
			t.Errorf("%s is parsed as %s", reason, got)
		}
		for i, p := range policies {
			ms, yields := p.YieldsAfter(reason)
			if !yields {
				ms = stays
			}
			if ms != want[i] {
				t.Errorf("%s with %+v: %d ms, want %d", reason, p, ms, want[i])
			}
		}
	}
}

package host

import (
	"context"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/client/resolve"
)

func TestCertificatesHaveAddressesAndRequestedNames(t *testing.T) {
	answer := func(ip string) resolve.LookupFunc {
		return func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr(ip)}, nil }
	}
	silence := func(ctx context.Context, _ string) ([]netip.Addr, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "shop")
		for _, step := range []struct {
			args                 string
			lookup               resolve.LookupFunc
			valid, invalid, says string
		}{
			{"--hosts a,b,c", silence, "a", "192.0.2.1", "--cert-names a=ADDRESS"},
			{"", answer("192.0.2.1"), "a", "192.0.2.1", "No host's files"},
			{"--renew", answer("192.0.2.1"), "a 192.0.2.1", "", "valid for 192.0.2.1"},
			{"--cert-names lb.test,a=192.0.2.9,b=b.test", silence, "192.0.2.1 192.0.2.9 lb.test", "b.test", ""},
			{"--cert-names lb.test,a=192.0.2.9,b=b.test", silence, "lb.test", "", "No host's files"},
			{"--renew", answer("192.0.2.2"), "192.0.2.2 192.0.2.9 lb.test", "192.0.2.1", ""},
			{"--cert-names none", answer("127.0.1.1"), "192.0.2.2", "192.0.2.9 lb.test", ""},
		} {
			var out strings.Builder
			began := time.Now()
			status := initWith(step.lookup, append(strings.Fields(step.args), "cluster", dir), "", &out, &out)
			if status != 0 || time.Since(began) > lookupTimeout || !strings.Contains(out.String(), step.says) {
				t.Fatalf("%s, after %v:\n%s", step.args, time.Since(began), &out)
			}
			id, err := readIdentity(directory{path: dir + "/a"})
			must(t, err)
			for names, want := range map[string]bool{step.valid: true, step.invalid: false} {
				for name := range strings.FieldsSeq(names) {
					if _, err := id.verify(name, id.ca); (err == nil) != want {
						t.Errorf("%s: %s: %v", step.args, name, err)
					}
				}
			}
		}
	})
}

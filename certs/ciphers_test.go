package certs

import (
	"crypto/tls"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/need"
	"kvorum/internal/seed"
)

// A cipher list chooses the same ciphers as in OpenSSL, of those that package crypto/tls has.
func TestCipherListsOfOpenSSL(t *testing.T) {
	openssl := need.Program(t, "openssl")
	words := strings.Fields("ALL DEFAULT HIGH MEDIUM ECDHE EECDH kECDHE kEECDH aRSA aECDSA ECDSA RSA kRSA AES AES128 AES256 AESGCM CHACHA20 " +
		"FIPS SHA SHA1 SHA256 SHA384 TLSv1.2 TLSv1 TLSv1.0 SSLv3 aNULL PSK nosuch ECDHE+AESGCM kRSA+AES256 ECDHE-RSA-AES128-SHA AES128-SHA256 DHE-RSA-AES128-SHA")
	seed := seed.Of(t)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 60 {
		list := []string{words[random.IntN(len(words))]}
		for range random.IntN(4) {
			list = append(list, []string{"", "!", "-", "+", "!", "-"}[random.IntN(6)]+words[random.IntN(len(words))])
		}
		text := strings.Join(list, ":")
		out, err := exec.Command(openssl, "ciphers", text).Output()
		theirs := strings.Split(strings.TrimSpace(string(out)), ":")
		if err != nil {
			theirs = nil // no cipher is left
		}
		ours, _, _ := cipherList(text) // an error means that no cipher is left
		for i := range ciphers {
			if want := slices.Contains(theirs, ciphers[i].name); slices.Contains(ours, ciphers[i].id) != want {
				t.Errorf("seed %d: %s: OpenSSL has %s: %v", seed, text, ciphers[i].name, want)
			}
		}
	}
}

// A word that OpenSSL does not know is named, unless it is CBC: !CBC removes what its writer means.
func TestUnknownWordsOfCipherLists(t *testing.T) {
	openssl := need.Program(t, "openssl")
	out, err := exec.Command(openssl, "ciphers", "ALL:COMPLEMENTOFALL").Output()
	if err != nil {
		t.Fatal(err)
	}
	words := strings.Fields("aNULL eNULL DHE CAMELLIA 3DES PSK SRP kDHE+AES256 ARIA GOST MEDIUM AESCCM8 SEED")
	for _, name := range strings.Split(strings.TrimSpace(string(out)), ":") {
		if !strings.HasPrefix(name, "TLS_") {
			words = append(words, name)
		}
	}
	if _, unknown, err := cipherList("HIGH:!" + strings.Join(words, ":!") + ":AES128-SHA"); len(unknown) > 0 {
		t.Errorf("%s are words of OpenSSL (%v)", unknown, err)
	}
	list, unknown, err := cipherList("HIGH:!CBC:!RC5X:-CHACHA")
	if err != nil || !slices.Equal(unknown, []string{"RC5X", "CHACHA"}) {
		t.Errorf("unknown words %q, %v", unknown, err)
	}
	if slices.Contains(list, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA) || !slices.Contains(list, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256) {
		t.Errorf("without CBC: %x", list)
	}
}

// Suites that tls-ciphersuites leaves out, and that are in use all the same, are named.
func TestSuitesOfTLS13(t *testing.T) {
	for _, test := range []struct {
		text   string
		newest uint16
		extra  int
	}{
		{"TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256", tls.VersionTLS13, 0},
		{"TLS_CHACHA20_POLY1305_SHA256", tls.VersionTLS13, 2},
		{"TLS_AES_128_CCM_SHA256:nosuch", tls.VersionTLS13, 3},
		{"TLS_AES_128_GCM_SHA256", tls.VersionTLS12, 0},
	} {
		if extra, err := leftOutSuites(test.text, test.newest); err != nil || len(extra) != test.extra {
			t.Errorf("%s: %s, %v", test.text, extra, err)
		}
	}
}

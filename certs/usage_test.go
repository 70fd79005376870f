package certs

import (
	"errors"
	"os"
	"strings"
	"testing"

	"kvorum/certs/certstest"
)

func TestLinksKeepTheLastValidCertificateWithClientAuth(t *testing.T) {
	a := certstest.New(t)
	var former *Outgoing
	for i, renewal := range []struct {
		pair                   certstest.Pair
		warns, keeps, connects bool
	}{
		{pair: a.Server("0"), warns: true},
		{pair: a.Both("1"), connects: true},
		{pair: a.Server("2"), warns: true, keeps: true, connects: true},
		{pair: a.Server("3"), warns: true, keeps: true, connects: true},
		{pair: a.Expired("4")},
		{pair: a.Server("5"), warns: true},
	} {
		rules, err := Load(&Settings{CertFile: renewal.pair.Cert, KeyFile: renewal.pair.Key, CAFile: a.File, Former: former})
		if err != nil {
			t.Fatal(err)
		}
		_, err = shake(t, rules.Peer, rules.Client)
		o := rules.Outgoing
		if (err == nil) != renewal.connects || (o.Warning() != "") != renewal.warns || (o.FormerLeft() > 0) != renewal.keeps {
			t.Errorf("renewal %d: handshake: %v; warning: %q", i, err, o.Warning())
		}
		former = o
	}
}

func TestToolsKeepTheLastValidCertificateWithClientAuth(t *testing.T) {
	a := certstest.New(t)
	files, renewed := a.Both("first"), a.Server("renewed")
	server, err := Load(&Settings{CertFile: files.Cert, KeyFile: files.Key, CAFile: a.File})
	if err != nil {
		t.Fatal(err)
	}
	connect := func(wantWarning bool) {
		t.Helper()
		client, err := (&Tool{CAFile: a.File, CertFile: files.Cert, KeyFile: files.Key}).Config()
		if err == nil {
			_, err = shake(t, server.Peer, client)
		}
		warnings := strings.Join(UsageWarnings(), "\n")
		if err != nil || strings.Contains(warnings, files.Cert) != wantWarning {
			t.Fatalf("handshake: %v; warnings: %q", err, warnings)
		}
	}

	connect(false)
	if err := errors.Join(os.Rename(renewed.Cert, files.Cert), os.Rename(renewed.Key, files.Key)); err != nil {
		t.Fatal(err)
	}
	connect(true)
}

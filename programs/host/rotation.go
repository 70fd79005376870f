package host

// --rotate-ca replaces the CA in three steps. Hosts and clients that are one step apart accept each other.
//
//	step     ca.crt      the hosts' certificates
//	trust    old, new    old
//	issue    new, old    new
//	finish   new         new

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/base/vfs"
	"kvorum/certs"
)

// rotationStep is a value of --rotate-ca.
type rotationStep string

const (
	trustNewCA     rotationStep = "trust"
	issueFromNewCA rotationStep = "issue"
	dropOldCA      rotationStep = "finish"
)

// nextAuthorityFile has the new CA, from the first step to the last.
const nextAuthorityFile = "next-ca.json"

// reloadWait is how long servers may take to notice new certificates.
const reloadWait = 5 * time.Second

type authority struct{ Cert, Key string }

// rotate takes a step, which may have been taken before.
func (s *issuer) rotate(dir directory, step rotationStep) error {
	if step == "" {
		return nil
	}
	err := dir.readJSON(nextAuthorityFile, &s.next)
	switch {
	case errors.Is(err, fs.ErrNotExist) && step == trustNewCA:
		cert, key, err := certs.NewAuthority("kvorum CA " + rand.Text())
		if err != nil {
			return err
		}
		s.next = authority{string(cert), string(key)}
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("no rotation is under way. One begins with --rotate-ca %s", trustNewCA)
	case err != nil:
		return err
	}

	old := strings.TrimSpace(strings.Replace(s.ca, s.next.Cert, "", 1)) + "\n"
	hasIssued := strings.HasPrefix(s.ca, s.next.Cert)
	switch {
	case step == issueFromNewCA:
		s.ca, s.key = s.next.Cert+old, s.next.Key
	case step == dropOldCA && !hasIssued:
		return fmt.Errorf("the hosts have certificates of the old CA. Run --rotate-ca %s first", issueFromNewCA)
	case step == dropOldCA:
		s.ca = s.next.Cert
	case !hasIssued:
		s.ca = old + s.next.Cert
	}
	return nil
}

// conclude ends a step whose files are written, and returns what the operator does next.
func (step rotationStep) conclude(dir string) (advice string, err error) {
	const format = "\nInstall all hosts%s. Only then continue with --rotate-ca %s.\n"
	bundle := filepath.Join(dir, authorityCert)
	switch step {
	case trustNewCA:
		return fmt.Sprintf(format, ", and give all clients "+bundle+", which has both CAs", issueFromNewCA), nil
	case issueFromNewCA:
		return fmt.Sprintf(format, "", dropOldCA), nil
	case dropOldCA:
		return "\nHosts and clients stop trusting the old CA when they get the new " + bundle + ".\n", vfs.Gone(os.Remove(filepath.Join(dir, nextAuthorityFile)))
	}
	return "", nil
}

// checkRotation returns an error if the files drop a CA whose certificates other hosts still have.
func (s *session) checkRotation(source directory) error {
	installed, missing := readIdentity(directory{path: s.etc("")})
	next, err := readIdentity(source)
	if missing != nil || err != nil || s.force || installed.ca == next.ca {
		return nil
	}
	others := slices.DeleteFunc(s.firstServices(), func(other service) bool { return other.host == s.Host })
	return s.await(reloadWait, func() error {
		for _, a := range s.survey(others) {
			if _, unknown := errors.AsType[x509.UnknownAuthorityError](a.err); unknown {
				return fmt.Errorf("these files do not trust the CA of %s, which has missed a step of its rotation. Nothing was installed. "+
					"With --force on all hosts, they cannot talk to each other until the last one is installed", a.host)
			}
		}
		return nil
	})
}

func isExpired(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}

// leavesRenewalToOthers reports whether other hosts still have expired certificates, and says so.
func (s *session) leavesRenewalToOthers() bool {
	var hosts []string
	_ = s.await(reloadWait, func() (err error) { // one may have been installed a moment ago
		hosts = nil
		for _, a := range s.survey(s.firstServices()) {
			if a.host != s.Host && isExpired(a.err) {
				hosts, err = append(hosts, a.host), a.err
			}
		}
		return err
	})
	if hosts != nil {
		s.advise("%s is installed. The certificates of %s have expired: run kvorum host install there too, with the files of kvorum init --renew.",
			s.Host, strings.Join(hosts, ", "))
	}
	return hosts != nil
}

package link

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"kvorum/base/usage"
)

// IsURI reports whether a word has the form of a URI, with whatever scheme.
func IsURI(word string) bool { return uriStart.MatchString(word) }

// IsAddress reports whether a word is meant as an address: a URI, HOST:PORT, or an absolute path.
func IsAddress(word string) bool {
	_, ok := plainAddress(word)
	return ok || IsURI(word)
}

var (
	uriStart = regexp.MustCompile(`^\s*[A-Za-z][A-Za-z0-9+-]*://`)
	nextURI  = regexp.MustCompile(`,\s*[A-Za-z]+://`)
	userinfo = regexp.MustCompile(`://.*@`)
)

// Redact returns an error about a command line without the credentials of a URI that it quotes.
func Redact(err error) error {
	if err == nil || !userinfo.MatchString(err.Error()) {
		return err
	}
	return errors.New(userinfo.ReplaceAllString(err.Error(), "://(hidden)@"))
}

// plainAddress reads HOST:PORT, where an IPv6 address may lack its brackets, or the absolute path of a Unix socket.
func plainAddress(word string) (t Target, ok bool) {
	if strings.HasPrefix(word, "/") {
		return Target{Socket: word}, true
	}
	host, digits, found := cutLast(word, ":")
	port, err := ParsePort(digits)
	return Target{Host: strings.Trim(host, "[]"), Port: port}, found && err == nil && !strings.ContainsAny(host, "@/ ")
}

// Address returns HOST:PORT of a URI, and any other word as it is. The credentials and the scheme of a URI count for all nodes of
// the deployment, from Resolve on. Errors do not quote the URI.
func (o *Options) Address(word string) (string, error) {
	if !IsURI(word) {
		return word, nil
	}
	t := Default()
	if err := t.ParseURI(word); err != nil {
		return "", fmt.Errorf("%s: expected [USER:PASSWORD@]HOST[:PORT] after redis:// or rediss://", strings.TrimSuffix(err.Error(), "."))
	}
	if t.DB != 0 {
		return "", errors.New("the URI selects a database, but this address stands for a whole server: remove the number")
	}
	if t.Login {
		differs := t.User != o.uris.User || t.Password != o.uris.Password
		if differs && o.uris.Password != "" {
			return "", errors.New("the URIs have different credentials, but all nodes get the same")
		}
		o.uris.User, o.uris.Password = t.User, t.Password
	}
	o.TLS = o.TLS || t.Encrypted
	return t.Address(), nil
}

// Add appends to Addresses those of a list with commas: URIs, HOST:PORT, or absolute paths of Unix sockets. The error is a
// *usage.BadValue without any password.
func (o *Options) Add(list string) error {
	for _, word := range splitList(list) {
		address, err := o.Address(strings.TrimSpace(word))
		if err != nil {
			return &usage.BadValue{Option: "address", Problem: err.Error()}
		}
		t, ok := plainAddress(address)
		if !ok {
			shown := fmt.Sprintf("%q", word)
			if strings.Contains(list, "@") {
				shown = "the address"
			}
			return &usage.BadValue{Option: "address", Problem: shown + " is not HOST:PORT, a redis:// or rediss:// URI, or the absolute path of a Unix socket"}
		}
		o.Addresses = append(o.Addresses, t.Address())
	}
	return nil
}

// splitList splits at commas, except at those in the password of a URI.
func splitList(list string) (words []string) {
	for {
		from := 0
		if IsURI(list) {
			from = strings.LastIndexByte(nextURI.Split(list, 2)[0], '@') + 1
		}
		end, rest, more := strings.Cut(list[from:], ",")
		words = append(words, list[:from]+end)
		if !more {
			return words
		}
		list = rest
	}
}

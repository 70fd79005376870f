package nodeinfo

import "strings"

// Product is the name of the server's software; "" if the reply has no version.
type Product string

// The products.
const (
	Redis  Product = "Redis"
	Valkey Product = "Valkey"
	Kvorum Product = "kvorum"
)

// Version is a version as the server writes it, such as 7.2.4.
type Version string

// AtLeast reports whether the version is major.minor or later. What is no version counts as 0.0.
func (v Version) AtLeast(major, minor int) bool {
	first, rest, _ := strings.Cut(string(v), ".")
	second, _, _ := strings.Cut(rest, ".")
	if have := int(number(first)); have != major {
		return have > major
	}
	return int(number(second)) >= minor
}

// Is reports whether the server is a product in the version major.minor or a later one.
func (s Status) Is(p Product, major, minor int) bool {
	return s.Product == p && s.Version.AtLeast(major, minor)
}

// setVersion takes a version field. Valkey and kvorum also have that of Redis.
func (s *Status) setVersion(p Product, text string) {
	if p == Redis {
		s.RedisVersion = Version(text)
	}
	if p != Redis || s.Product == "" {
		s.Product, s.Version = p, Version(text)
	}
}

package link

import "kvorum/base/usage"

// Unsupported returns options of the tools of Redis or Valkey that end the program with a reason, instead of being unknown.
func Unsupported[T any](reason string, names ...string) usage.Setting[T] {
	return usage.Setting[T]{Option: usage.Option{Names: names},
		Set: func(*T, string) error { return &usage.BadValue{Problem: "not supported: " + reason} }}
}

// NoMultipath returns the refusal of Valkey's --mptcp.
func NoMultipath[T any]() usage.Setting[T] {
	return Unsupported[T]("kvorum does not use Multipath TCP", "--mptcp")
}

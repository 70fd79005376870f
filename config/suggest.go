package config

import "kvorum/base/typo"

// similar returns the directive that somebody who wrote name probably meant, or "".
//
// COMPAT: config-suggestions: Redis names no directive that was meant.
func similar(name string) string { return typo.Closest(name, sortedNames) }

package config

import "kvorum/base/num"

// sketchRows: the probabilistic types. All but the first are RedisBloom's.
var sketchRows = []Directive{
	{Name: "sketch-max-bytes", Kind: KindMemory, Flags: Unsigned, Min: 1, Max: longMax, Default: "2147483648", Unit: "bytes"},
	{Name: "bf-error-rate", Kind: KindString, Default: "0.01", check: checkErrorRate},
	{Name: "bf-initial-size", Kind: KindInt, Min: 1, Max: 1 << 30, Default: "100", Unit: "items"},
	{Name: "bf-expansion-factor", Kind: KindInt, Max: 1 << 15, Default: "2"},
	{Name: "cf-bucket-size", Kind: KindInt, Min: 1, Max: 255, Default: "2", Unit: "items"},
	{Name: "cf-initial-size", Kind: KindInt, Min: 2, Max: 1 << 30, Default: "1024", Unit: "items"},
	{Name: "cf-max-iterations", Kind: KindInt, Min: 1, Max: 1<<16 - 1, Default: "20"},
	{Name: "cf-expansion-factor", Kind: KindInt, Max: 1 << 15, Default: "1"},
	{Name: "cf-max-expansions", Kind: KindInt, Min: 1, Max: 1 << 16, Default: "32"},
}

func checkErrorRate(text string) (problem string) {
	if rate, ok := num.ParseFloat([]byte(text)); !ok || rate <= 0 || rate >= 1 {
		return "argument must be a number above 0 and below 1"
	}
	return ""
}

package config

import (
	"path"
	"slices"

	"kvorum/base/ascii"
	"kvorum/base/num"
)

// sketchRows: the probabilistic types. All but the first are RedisBloom's.
var sketchRows = []Directive{
	{Name: "sketch-max-bytes", Kind: KindMemory, Flags: Unsigned, Min: 1, Max: longMax, Default: "2147483648", Unit: "bytes"},
	{Name: "bf-error-rate", Kind: KindString, Default: "0.01", check: checkErrorRate, clampText: clampErrorRate},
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

func clampErrorRate(text string) string {
	if rate, _ := num.ParseFloat([]byte(text)); rate > 0.25 {
		return "0.25"
	}
	return text
}

// checkCuckoo checks that the directives describe a cuckoo filter that can be made.
func (c *Config) checkCuckoo() (problem string) {
	if c.Int("cf-initial-size") < 2*c.Int("cf-bucket-size") {
		return "cf-initial-size must be at least twice cf-bucket-size"
	}
	return ""
}

// bloomArguments has the directive for each argument of RedisBloom.
var bloomArguments = map[string]string{
	"initial_size": "bf-initial-size", "bf-initial-size": "bf-initial-size",
	"error_rate": "bf-error-rate", "bf-error-rate": "bf-error-rate",
	"cf_max_expansions": "cf-max-expansions", "cf-max-expansions": "cf-max-expansions",
}

// loadBloomArguments takes the arguments of a line that loads RedisBloom, and ignores other lines. As in Redis they replace the
// defaults, so a directive wins wherever it stands.
func (c *Config) loadBloomArguments(line []string) (problem string) {
	if len(line) < 3 || line[0] != "loadmodule" || path.Base(line[1]) != "redisbloom.so" || len(line) == 3 && line[2] == "" {
		return ""
	}
	for pair := range slices.Chunk(line[2:], 2) {
		e, known := lookup(bloomArguments[ascii.Lower(pair[0])])
		if !known {
			return "unknown module argument " + pair[0] + ": RedisBloom has INITIAL_SIZE, ERROR_RATE and CF_MAX_EXPANSIONS"
		}
		v, problem := parse(&table[e.row], pair[1:])
		if problem != "" {
			return "module argument " + pair[0] + ": " + problem
		}
		if c.presets == nil {
			c.presets = map[int]value{}
		}
		c.presets[e.row] = v
		if !c.isSet[e.row] {
			c.values[e.row] = v
		}
	}
	return ""
}

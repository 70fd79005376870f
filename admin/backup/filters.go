package backup

// Redis propagates a request that creates a Bloom or cuckoo filter without the parameters that its configuration adds. So a point records
// those directives, and the replay uses them. kvorum propagates the parameters.

import (
	"slices"
	"strconv"

	"kvorum/base/nodeinfo"
	"kvorum/client"
)

var filterDirectives = []string{
	"bf-error-rate", "bf-initial-size", "bf-expansion-factor",
	"cf-bucket-size", "cf-initial-size", "cf-max-iterations", "cf-expansion-factor", "cf-max-expansions",
}

// hasRedisBloom reports whether a server has loaded that module.
func hasRedisBloom(c *client.Conn) (bool, error) {
	info, err := client.AskStatus(c.Do)
	return slices.Contains(info.Modules, "bf") && info.Product != nodeinfo.Kvorum, err
}

// askFilterDefaults returns a server's values of filterDirectives. RedisBloom has them from version 8 on.
func askFilterDefaults(c *client.Conn) (map[string]string, error) {
	v, err := c.Call(append([]string{"CONFIG", "GET"}, filterDirectives...)...)
	values := map[string]string{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		values[string(v.Elems[i].Str)] = string(v.Elems[i+1].Str)
	}
	return values, err
}

// filterArguments returns the arguments that give a server the recorded values. Nothing else from a repository gets into its configuration.
func filterArguments(values map[string]string) (args []string) {
	for _, name := range filterDirectives {
		if _, err := strconv.ParseFloat(values[name], 64); err == nil {
			args = append(args, "--"+name, values[name])
		}
	}
	return args
}

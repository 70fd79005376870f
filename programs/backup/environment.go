package backup

import (
	"os"
	"slices"
	"strings"

	"kvorum/base/vfs"
	"kvorum/config"
)

// serviceFile is the EnvironmentFile of kvorum-backup.service.
const serviceFile = "/etc/kvorum/backup.env"

// Environment is the variables of the backup's service.
type Environment map[string]string

// ParseEnvironment reads the lines NAME=VALUE of a systemd EnvironmentFile. A value may be in quotes, and ends with its line.
func ParseEnvironment(text string) Environment {
	e := Environment{}
	for line := range strings.Lines(text) {
		name, value, assigns := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=") // as cloud consoles print it
		if !assigns || strings.ContainsAny(name, "#;") {
			continue
		}
		value = strings.TrimSpace(value)
		if last := len(value) - 1; last > 0 && value[0] == value[last] && strings.ContainsAny(value[:1], `"'`) {
			value = value[1:last]
		}
		e[strings.TrimSpace(name)] = value
	}
	return e
}

// serviceEnvironment returns the variables of this host's service; none for a user who may not read them.
func serviceEnvironment() Environment {
	text, _ := vfs.ReadLimited(serviceFile, config.FileBytesMax)
	return ParseEnvironment(string(text))
}

// Names reports whether a location is the service's repository.
func (e Environment) Names(location string) bool {
	own := e["REPOSITORY"]
	return own != "" && strings.TrimRight(own, "/") == strings.TrimRight(location, "/")
}

// storeVariables are those that a command takes from the service. None names a file, because root reads what the service's user can write.
var storeVariables = []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "KVORUM_S3_CREDENTIALS",
	"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_EC2_METADATA_SERVICE_ENDPOINT"}

// Getenv is for store.Open. The service's settings apply unless the process has credentials of its own.
func (e Environment) Getenv(name string) string {
	hasOwn := os.Getenv("AWS_ACCESS_KEY_ID") != "" || os.Getenv("KVORUM_S3_CREDENTIALS") != ""
	if hasOwn || e[name] == "" || !slices.Contains(storeVariables, name) {
		return os.Getenv(name)
	}
	return e[name]
}

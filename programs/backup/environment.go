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

// ParseEnvironment returns the variables of an environment file. As for systemd, a bad line sets none; ParseAssignments reports it.
func ParseEnvironment(text string) Environment {
	e := Environment{}
	assignments, _ := ParseAssignments(text)
	for _, a := range assignments {
		e[a.Name] = a.Value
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

// storeVariables are those that a command takes from the service for another repository.
// None names a file, because root reads what the service's user can write.
var storeVariables = []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "KVORUM_S3_CREDENTIALS",
	"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_EC2_METADATA_SERVICE_ENDPOINT"}

// Getenv is for store.Open. The service's settings apply unless the process has credentials of its own.
func (e Environment) Getenv(name string) string {
	if hasOwnCredentials() || e[name] == "" || !slices.Contains(storeVariables, name) {
		return os.Getenv(name)
	}
	return e[name]
}

func hasOwnCredentials() bool {
	return os.Getenv("AWS_ACCESS_KEY_ID") != "" || os.Getenv("KVORUM_S3_CREDENTIALS") != ""
}

package store

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// providerVariable names the one source of the credentials. There is no chain of providers: it would end with requests to a metadata
// address that nobody has asked for, or with the permissions of another role.
const providerVariable = "KVORUM_S3_CREDENTIALS"

// rereadEvery is how long credentials without an expiry are used. Another program may rotate those in a file.
const rereadEvery = time.Minute

var errNoKeys = errors.New("the provider has no keys")

// chooseProvider returns the source of the credentials. It sends no request. The SDK's providers read further variables from the
// process's environment.
func chooseProvider(getenv func(string) string) (credentials.Provider, error) {
	name := getenv(providerVariable)
	role := &credentials.IAM{Region: regionOf(getenv), Client: &http.Client{Timeout: silenceMax, Transport: &http.Transport{}}} // no proxy
	var needs string
	switch name {
	case "":
		keys := credentials.Value{AccessKeyID: getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: getenv("AWS_SECRET_ACCESS_KEY"),
			SessionToken: getenv("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4}
		if keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
			return nil, errors.New("S3 needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or " + providerVariable)
		}
		return &credentials.Static{Value: keys}, nil
	case "profile":
		return &renewing{Provider: &credentials.FileAWSCredentials{}, name: name}, nil
	case "web-identity":
		needs = "AWS_WEB_IDENTITY_TOKEN_FILE"
		role.Endpoint = cmp.Or(getenv("AWS_ENDPOINT_URL_STS"), getenv("AWS_ENDPOINT_URL"))
		role.Client.Transport = http.DefaultTransport // STS may be behind a proxy
	case "container":
		needs = "AWS_CONTAINER_CREDENTIALS_FULL_URI or AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	case "instance":
		role.Endpoint = strings.TrimSuffix(getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	default:
		return nil, errors.New(providerVariable + " must be profile, web-identity, container or instance")
	}

	switch implied, variable := impliedRole(getenv); {
	case implied == name:
		return &renewing{Provider: role, name: name}, nil
	case variable == "":
		return nil, fmt.Errorf("%s=%s needs the variable %s", providerVariable, name, needs)
	default:
		return nil, fmt.Errorf("%s=%s conflicts with the variable %s: unset that, or choose %s", providerVariable, name, variable, implied)
	}
}

// impliedRole returns the source that credentials.IAM would ask, and the variable that makes it do so.
func impliedRole(getenv func(string) string) (name, variable string) {
	for _, source := range []struct{ name, variable string }{
		{"web-identity", "AWS_WEB_IDENTITY_TOKEN_FILE"},
		{"container", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"},
		{"container", "AWS_CONTAINER_CREDENTIALS_FULL_URI"},
	} {
		if getenv(source.variable) != "" {
			return source.name, source.variable
		}
	}
	return "instance", ""
}

// renewing is a provider whose credentials can change. The SDK calls it under a lock.
type renewing struct {
	credentials.Provider
	name     string
	rereadAt time.Time
}

func (p *renewing) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := p.Provider.RetrieveWithCredContext(cc)
	if err == nil && keys.AccessKeyID == "" { // the SDK would send anonymous requests
		err = errNoKeys
	}
	if err != nil {
		return keys, fmt.Errorf("%s=%s: %w", providerVariable, p.name, err)
	}
	if keys.Expiration.IsZero() {
		p.rereadAt = time.Now().Add(rereadEvery)
	}
	return keys, nil
}

func (p *renewing) IsExpired() bool { return time.Now().After(p.rereadAt) && p.Provider.IsExpired() }

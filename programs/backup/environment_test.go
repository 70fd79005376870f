package backup

import "testing"

func TestServiceSuppliesOnlyMissingCredentials(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "KVORUM_S3_CREDENTIALS", "AWS_WEB_IDENTITY_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
	e := ParseEnvironment("export AWS_SESSION_TOKEN = \"a=b\"\r\n#AWS_SESSION_TOKEN=old\nAWS_WEB_IDENTITY_TOKEN_FILE=/file\n")
	if token, file := e.Getenv("AWS_SESSION_TOKEN"), e.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"); token != "a=b" || file != "" {
		t.Errorf("have %q and %q", token, file)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "own")
	if token := e.Getenv("AWS_SESSION_TOKEN"); token != "" {
		t.Errorf("the process's key is combined with the service's token %q", token)
	}
}

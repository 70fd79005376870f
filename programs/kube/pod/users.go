package pod

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"kvorum/base/quote"
	"kvorum/programs/kube/container"
)

// usersDir has a file with the password of each user, under the user's name.
const usersDir = "/opt/bitnami/redis/users/"

// addUsers adds the users whose passwords are in a secret. Each line of KVORUM_USERS has the name and the rules of one user.
func addUsers(s *container.Setup) {
	for line := range strings.Lines(os.Getenv("KVORUM_USERS")) {
		words, ok := quote.Words(strings.TrimSpace(line))
		if !ok || len(words) == 0 {
			s.Fail(fmt.Errorf("the line %q of auth.acl.users has no name, or a quotation mark that is not closed", line))
			return
		}
		if password, err := os.ReadFile(usersDir + words[0]); err != nil || len(password) == 0 {
			s.Log.Warningf("The user %s cannot authenticate: the secret auth.acl.userSecret has no password under this name.", words[0])
		} else {
			words = slices.Insert(words, 1, fmt.Sprintf("#%x", sha256.Sum256(password)))
		}
		s.Add("user", words...)
	}
}

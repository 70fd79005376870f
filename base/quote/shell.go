package quote

import "strings"

// Shell quotes a word for a shell, if necessary.
func Shell(w string) string {
	if w == "" || strings.ContainsAny(w, " \t\n'\"\\$&;()<>|*?[]`#~!{}") {
		return "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
	}
	return w
}

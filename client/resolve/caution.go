package resolve

import (
	"context"
	"time"
)

// A caller that does not check whom it has reached would write to the old server of a repointed name until DNS answers. For it, a few
// seconds of errors are better than a guess, and a guess is better than errors for as long as DNS is down.

// cautionFor is longer than a lost packet or one silent name server delays an answer.
const cautionFor = 6 * time.Second

type cautionKey struct{}

// WithCaution returns a context for lookups and dials that use a last address only once DNS has been slow or failing for some seconds.
// Until then they wait for the answer, or fail.
func WithCaution(ctx context.Context) context.Context {
	return context.WithValue(ctx, cautionKey{}, true)
}

func isCautious(ctx context.Context) bool { return ctx.Value(cautionKey{}) != nil }

// mayGuess reports whether the last addresses may serve a caller that would wait so long for the running round.
func (n *name) mayGuess(ctx context.Context, wait time.Duration) bool {
	if !isCautious(ctx) {
		return true
	}
	cameTooLate := !n.failing && n.took > max(wait, slowWait) && time.Since(n.answeredAt) < cautionFor // for the dial before this one
	return cameTooLate || time.Since(n.waitingSince) >= cautionFor
}

package frontend

// followLargeLogs is the hook of the directives about the logs of large requests and large replies.
func (f *Frontend) followLargeLogs() error {
	cfg := f.Config
	f.LargeRequests.SetOn(cfg.Int("commandlog-request-larger-than") >= 0)
	f.LargeRequests.setMax(cfg.Int("commandlog-large-request-max-len"))
	f.LargeReplies.SetOn(cfg.Int("commandlog-reply-larger-than") >= 0)
	f.LargeReplies.setMax(cfg.Int("commandlog-large-reply-max-len"))
	return nil
}

package persist

// Emptied implements command.SaveHost. After FLUSHALL the data on disk would come back at the next
// start, so the file is written again.
func (s *Saves) Emptied() (save func()) {
	_, _ = s.CancelSave() // an error means that no save was running
	if len(s.settings.Load().points) == 0 || s.eng.Loading() {
		return nil
	}
	return func() {
		s.awaitSaver()
		_ = s.Save() // Save has logged its error
	}
}

// awaitSaver waits until the cancelled background save has ended, if there is one.
func (s *Saves) awaitSaver() {
	if job := s.running(); job != nil {
		<-job.done
	}
}

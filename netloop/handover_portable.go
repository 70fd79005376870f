//go:build !linux || portable

package netloop

import (
	"errors"
	"syscall"
)

// Carries says that sockets cannot be given to another process.
const Carries = false

// ListeningSockets returns no descriptors: see Carries.
func (s *Server) ListeningSockets() []int { return nil }

// ReleaseListeners is CloseListeners: no other process can have the sockets.
func (s *Server) ReleaseListeners() { s.CloseListeners() }

// Inherit keeps listening sockets of another process until CloseInherited. ListenWith does not use them: see Carries.
func (s *Server) Inherit(fds []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inherited = append(s.inherited, fds...)
}

// CloseInherited closes the sockets that Inherit was given.
func (s *Server) CloseInherited() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, fd := range s.inherited {
		_ = syscall.Close(fd) // the descriptor is closed all the same
	}
	s.inherited = nil
}

// Detach does nothing, and ok is false: see Carries.
func (c *Conn) Detach() (fd int, input []byte, ok bool) { return -1, nil, false }

// Attach closes the descriptor and returns an error: see Carries.
func (s *Server) Attach(fd int, _ any) error {
	return errors.Join(errors.ErrUnsupported, syscall.Close(fd))
}

package rqlitepp

import (
	"errors"
	"net"
	"os"
	"time"
)

const checkInterval = 20 * time.Millisecond

// watchedSocket calls check while it waits, and fails with its error.
type watchedSocket struct {
	*net.TCPConn
	transport *transport
	check     func() error
	canceled  func() error // also while data keeps arriving
	deadline  time.Time
	moved     int // the bytes that were read or written
}

// scheduleCheck keeps a deadline that is far enough away, because setting one can wake another thread.
func (s *watchedSocket) scheduleCheck() {
	if time.Until(s.deadline) < checkInterval/2 {
		s.deadline = time.Now().Add(checkInterval)
		_ = s.SetDeadline(s.deadline)
	}
}

func (s *watchedSocket) Read(buffer []byte) (int, error) {
	for {
		if err := s.canceled(); err != nil {
			return 0, err
		}
		s.scheduleCheck()
		count, err := s.transport.Read(buffer)
		if s.moved += count; !errors.Is(err, os.ErrDeadlineExceeded) {
			return count, err
		}
		if err := s.check(); err != nil {
			return 0, err
		}
	}
}

func (s *watchedSocket) Write(data []byte) (written int, err error) {
	for {
		s.scheduleCheck()
		count, err := s.transport.Write(data[written:])
		s.moved += count
		if written += count; !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		if err := s.check(); err != nil {
			return written, err
		}
	}
}

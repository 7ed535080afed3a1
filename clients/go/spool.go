package rqlitepp

import (
	"bytes"
	"crypto/sha256"
	"io"
	"log"
	"os"
	"runtime"
	"sync"
)

const spoolMemoryBytes = 1 << 20

var spoolWarning sync.Once

// spool holds the rows of a result as a JSON array, in a temporary file if they are large. One goroutine uses it at a
// time. The file has no name, so a crash leaves nothing behind, except on Windows. A nil spool has no rows.
//
// Appending cannot fail, because the statement has already run: what the file does not take stays in memory.
type spool struct {
	file      *os.File // nil for a small result
	fileBytes int64
	tail      []byte // follows the bytes of the file
	sum       string // the digest, once it is known

	hasName, hasFailed bool // the file
}

func newSpool() *spool { return &spool{} }

func (s *spool) append(data []byte) {
	if s.tail = append(s.tail, data...); len(s.tail) <= spoolMemoryBytes || s.hasFailed {
		return
	}
	if err := s.spill(); err != nil {
		s.hasFailed = true
		spoolWarning.Do(func() {
			log.Printf("rqlitepp: keeping a large result in memory: %v; set TMPDIR to a directory with free space", err)
		})
	}
}

func (s *spool) spill() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "rqlitepp-"); err != nil {
			return err
		}
		s.hasName = os.Remove(s.file.Name()) != nil
		runtime.SetFinalizer(s, (*spool).close)
	}
	if _, err := s.file.Write(s.tail); err != nil {
		return err
	}
	s.fileBytes, s.tail = s.fileBytes+int64(len(s.tail)), s.tail[:0]
	return nil
}

// reader starts at the first byte, independently of other readers.
func (s *spool) reader() io.Reader {
	if s.file == nil {
		return bytes.NewReader(s.tail)
	}
	return io.MultiReader(io.NewSectionReader(s.file, 0, s.fileBytes), bytes.NewReader(s.tail))
}

// digest stays available after close if it was called before, so a transaction can verify its replay without keeping
// any rows. If the file cannot be read, the digest equals no other.
func (s *spool) digest() string {
	if s == nil {
		return ""
	}
	if s.sum == "" {
		hash := sha256.New()
		if _, err := io.Copy(hash, s.reader()); err != nil {
			hash.Write([]byte(randomID()))
		}
		s.sum = string(hash.Sum(nil))
	}
	return s.sum
}

// close may be called twice.
func (s *spool) close() {
	if s == nil {
		return
	}
	if s.file != nil {
		s.file.Close()
		if s.hasName {
			os.Remove(s.file.Name())
		}
	}
	s.file, s.tail = nil, nil
}

package logdir

import (
	"context"
	"fmt"
	"math"
	"os"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	// maxBatch limits a batch, before and after decompression. By default, brokers accept requests of up to 100 MiB.
	maxBatch = 256 << 20
	// A batch that is larger than trustedSize is loaded only after its checksum has been verified. Once a segment has shown
	// damage, that limit drops to smallSize.
	trustedSize, smallSize = 16 << 20, 16 << 10
	// tornZeros is the minimum number of zero bytes at the end of a file that indicates an unfinished write. Complete batches
	// often end with a few zeros.
	tornZeros = 16
)

// Batch is a valid batch with its file and its position in that file.
type Batch struct {
	*recordbatch.Scanned
	File     string
	Position int64
}

// Damage is a place in a segment that has no valid batch, or a batch with a wrong offset.
type Damage struct {
	File     string
	Position int64
	Size     int64 // the number of bytes that cannot be read
	Problem  string
}

// Error names the place and the problem.
func (d Damage) Error() string { return fmt.Sprintf("%s: byte %d: %s", d.File, d.Position, d.Problem) }

// Reader reads logs. Its memory depends only on the largest stored batch and the largest record. The zero value is ready
// for use, and fails at the first Damage.
type Reader struct {
	OnDamage func(Damage) error // if it returns nil, reading continues with the next valid batch
	OnTorn   func(Damage)       // called for a torn batch at the end of a log
	OnRead   func(bytes int64)  // reports progress; the bytes of all calls for a log add up to its size
	OnDoubt  func(text string)  // called if the replica chosen for a partition may not be the most recent one

	scanner recordbatch.Scanner
	buffer  []byte
}

// Read calls visit for each valid batch of a log. The batch is valid during the call.
func (r *Reader) Read(ctx context.Context, l Log, visit func(*Batch) error) error {
	r.scanner.Streaming = true
	next := int64(0)
	for i, segment := range l.Segments {
		file, err := os.Open(segment.Path)
		if err != nil {
			return explain(err)
		}
		s := segmentReader{Reader: r, segment: segment, next: max(next, segment.Base), isLast: i == len(l.Segments)-1, end: -1}
		s.window = window{ctx: ctx, file: file, size: segment.Size, data: r.buffer[:0], onRead: r.OnRead}
		err = s.read(visit)
		file.Close()
		if err != nil {
			return err
		}
		next, r.buffer = s.next, s.data
	}
	return nil
}

type segmentReader struct {
	*Reader
	window
	segment Segment
	isLast  bool
	next    int64 // the lowest offset that the next batch may have
	end     int64 // the position after the file's last nonzero byte; -1 until the reader finds the first damage

	position  int64 // the file position of the current batch or damage
	checksums func(position int64, head []byte) (bool, error)
}

func (s *segmentReader) read(visit func(*Batch) error) error {
	batch := Batch{File: s.segment.Path}
	keep := func(b *recordbatch.Scanned) error {
		batch.Scanned = b
		return nil
	}
	for position := int64(0); position < s.size; {
		s.position = position
		size, problem := s.sizeAt(position)
		if problem == "" && (size > trustedSize || s.end >= 0) && !s.hasValidChecksum(position, size) {
			problem = wrongChecksum
		}
		if problem == "" {
			data := s.at(position, size)
			if s.err != nil {
				return s.err
			}
			err := s.scanner.Scan(data, maxBatch, keep)
			if err == nil {
				batch.Position = position
				if err := s.accept(&batch, data, visit); err != nil {
					return err
				}
				position += size
				continue
			}
			problem = wrongChecksum
			if recordbatch.HasValidChecksum(data) {
				problem = fmt.Sprintf("the records of the batch cannot be decoded (%v)", err)
			}
		}
		var err error
		if position, err = s.skip(position, size, problem); err != nil {
			return err
		}
	}
	return nil
}

const (
	incomplete    = "the file ends within the batch"
	wrongChecksum = "the checksum of the batch is wrong"
)

// sizeAt returns the size of the batch at a position, or why there is none. It does not verify the checksum.
func (s *segmentReader) sizeAt(position int64) (size int64, problem string) {
	head := s.at(position, recordbatch.PeekSize)
	switch _, size, ok := recordbatch.Peek(head); {
	case len(head) < recordbatch.PeekSize:
		return 0, incomplete
	case !ok || size > maxBatch:
		return 0, "no batch begins here"
	case position+size > s.size:
		return 0, incomplete
	default:
		return size, ""
	}
}

// hasValidChecksum verifies the checksum of a batch. Damage may have made the batch's size huge, so the cost of a call does not
// grow with that size.
func (s *segmentReader) hasValidChecksum(position, size int64) bool {
	if size <= smallSize {
		data := s.at(position, size)
		return s.err == nil && recordbatch.HasValidChecksum(data)
	}
	head := s.at(position, recordbatch.HeaderSize)
	if s.err != nil {
		return false
	}
	if s.checksums == nil {
		s.checksums = recordbatch.Checksums(&s.window, s.position)
	}
	isValid, _ := s.checksums(position, head) // a read error is stored in s.err
	return isValid
}

// accept checks the offset of a batch, which the checksum does not cover, and visits the batch.
func (s *segmentReader) accept(b *Batch, data []byte, visit func(*Batch) error) error {
	if offset, _, _ := recordbatch.Peek(data); offset < s.next || !s.holds(offset) {
		problem := fmt.Sprintf("the batch has offset %d, but offset %d or a little more is expected", offset, s.next)
		if err := s.report(Damage{b.File, b.Position, 0, problem}); err != nil {
			return err
		}
	}
	if s.holds(b.Next - 1) {
		s.next = b.Next
	}
	return visit(b)
}

// holds reports whether the segment can contain an offset. Kafka's index stores an offset as its distance from the segment's base
// offset, and that distance must fit into an int32.
func (s *segmentReader) holds(offset int64) bool {
	if s.segment.Base < 0 {
		return offset < 1<<52
	}
	return offset >= s.segment.Base && offset-s.segment.Base <= math.MaxInt32
}

// skip passes over invalid bytes at a position. It returns the position of the next valid batch, or the size of the file if none
// follows. The argument size is the size of the invalid batch, or 0 if it is not known.
func (s *segmentReader) skip(position, size int64, problem string) (int64, error) {
	if s.end < 0 {
		s.end = s.dataEnd()
	}
	resume := position + size
	if size == 0 || !s.isValidAt(resume) {
		for resume = position + 1; resume < s.end && s.err == nil && !s.isValidAt(resume); {
			resume++
		}
	}
	if resume >= s.end {
		resume = s.size
		s.at(s.size-1, 1) // this read lets the progress reach the end of the file
	}
	// A torn write leaves the start of a batch, and then the end of the file or zeros.
	isCut := problem == incomplete || s.size-s.end >= tornZeros && s.end < position+max(size, recordbatch.PeekSize)
	switch d := (Damage{s.segment.Path, position, resume - position, problem}); {
	case s.err != nil:
		return 0, s.err
	case position >= s.end: // only preallocated zeros follow, which are not damage
	case resume == s.size && s.isLast && isCut:
		d.Size, d.Problem = s.end-position, "the last batch is torn, as after a crash"
		if s.OnTorn != nil {
			s.OnTorn(d)
		}
	case resume < s.size && problem == incomplete:
		d.Problem = "the length of the batch is wrong"
		return resume, s.report(d)
	default:
		return resume, s.report(d)
	}
	return resume, nil
}

// isValidAt reports whether a valid batch with a plausible offset starts at the given position.
func (s *segmentReader) isValidAt(position int64) bool {
	if offset, _, ok := recordbatch.Peek(s.at(position, recordbatch.PeekSize)); !ok || offset < s.next || !s.holds(offset) {
		return false
	}
	size, problem := s.sizeAt(position)
	return problem == "" && s.hasValidChecksum(position, size)
}

func (r *Reader) report(d Damage) error {
	if r.OnDamage == nil {
		return d
	}
	return r.OnDamage(d)
}

package wire

import "encoding/binary"

// MinHeaderSize is the size of a request's header up to the client id.
const MinHeaderSize = 10

// Header is the header of a request.
type Header struct {
	Key, Version  int16
	CorrelationID int32
	ClientID      []byte // part of the frame that Parse was given
	Size          int    // size of the header in the frame
}

// Parse reads all fields but the tagged ones, from at least MinHeaderSize bytes. It returns the size of these fields.
// If b is shorter than this size, ClientID is not set, and the caller must call Parse again with more bytes. As in
// Kafka, any negative length of the client id stands for null.
func (h *Header) Parse(b []byte) (size int) {
	h.Key = int16(binary.BigEndian.Uint16(b))
	h.Version = int16(binary.BigEndian.Uint16(b[2:]))
	h.CorrelationID = int32(binary.BigEndian.Uint32(b[4:]))
	n := int(int16(binary.BigEndian.Uint16(b[8:])))
	h.Size = MinHeaderSize + max(n, 0)
	if len(b) >= h.Size {
		h.ClientID = b[MinHeaderSize:h.Size]
	}
	return h.Size
}

// ParseTags adds the size of a flexible header's tagged fields to h.Size. It returns false if b ends within these fields.
func (h *Header) ParseTags(b []byte) (complete bool, err error) {
	d := NewDecoder(b[h.Size:], true)
	d.SkipTags()
	switch {
	case d.endsEarly:
		return false, nil
	case d.Malformed:
		return false, ErrMalformed
	}
	h.Size = len(b) - len(d.body)
	return true, nil
}

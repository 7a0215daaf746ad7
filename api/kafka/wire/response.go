package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AppendResponse appends a response with its length and header.
func AppendResponse(out []byte, correlationID int32, resp kmsg.Response) []byte {
	start := len(out)
	out = append(out, 0, 0, 0, 0)
	out = binary.BigEndian.AppendUint32(out, uint32(correlationID))
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) { // KIP-511: the header of ApiVersions never has tags
		out = append(out, 0)
	}
	out = resp.AppendTo(out)
	binary.BigEndian.PutUint32(out[start:], uint32(len(out)-start-4))
	return out
}

// DecodeResponse reads a response in the version that resp has. The bytes begin after the correlation id.
func DecodeResponse(resp kmsg.Response, b []byte) error {
	d := NewDecoder(b, resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions))
	d.SkipTags()
	if d.Malformed || resp.ReadFrom(d.body) != nil {
		return ErrMismatch
	}
	return nil
}

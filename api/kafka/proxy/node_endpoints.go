package proxy

import (
	"encoding/binary"
	"slices"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// nodeEndpoints is the tag of the brokers' addresses in Produce and Fetch responses.
const nodeEndpoints = 0

// tagged is a tagged field.
type tagged struct {
	tag   int
	value []byte
}

// tail is the end of a response, with the brokers' addresses.
type tail struct {
	endpoints []byte // the encoded list of addresses in a ShareFetch or ShareAcknowledge response; nil if the addresses are among the tags
	tags      []tagged
}

// isEmpty reports whether the end of the response has no list of addresses and no tagged fields. Such an end is relayed
// unchanged.
func (t tail) isEmpty() bool { return t.endpoints == nil && len(t.tags) == 0 }

func (t tail) appendTo(out []byte) []byte { return appendTags(append(out, t.endpoints...), t.tags) }

// fit encodes the end of the response in exactly size bytes, as fitTags does.
func (t tail) fit(size int) []byte {
	if t.endpoints == nil {
		return fitTags(t.tags, size)
	}
	if out := t.appendTo(nil); len(out) == size {
		return out
	} else if tags := padTags(t.tags, size-len(out)); tags != nil {
		return slices.Concat(t.endpoints, tags)
	}
	const emptyList = 1
	return append([]byte{emptyList}, fitTags(t.tags, size-1)...)
}

// rewriteTail reads the last fields of a response, and returns them with the gateway's addresses in place of the brokers'.
func (a addresses) rewriteTail(key int16, w *wire.Walker) (t tail) {
	endpoints := brokerList{flexible: true, hasRack: true}
	if isShare(key) {
		t.endpoints, _ = a.rewrite(endpoints, w, nil)
	}
	for n := w.Uvarint(); n > 0 && w.Err == nil; n-- {
		tag, size := w.Uvarint(), w.Uvarint()
		at := w.Pos
		var value []byte
		if tag == nodeEndpoints && !isShare(key) {
			value, _ = a.rewrite(endpoints, w, nil)
		} else {
			w.Skip(size)
			if w.Err == nil {
				value = slices.Clone(w.Walked()[at:])
			}
		}
		if w.Err == nil && w.Pos != at+size {
			w.Err = wire.ErrMismatch
		}
		t.tags = append(t.tags, tagged{tag, value})
	}
	if w.Err == nil && w.Pos != w.Left {
		w.Err = wire.ErrMismatch
	}
	return t
}

func appendTags(out []byte, all []tagged) []byte {
	out = binary.AppendUvarint(out, uint64(len(all)))
	for _, t := range all {
		out = binary.AppendUvarint(out, uint64(t.tag))
		out = binary.AppendUvarint(out, uint64(len(t.value)))
		out = append(out, t.value...)
	}
	return out
}

// fitTags encodes tagged fields in exactly size bytes. This is necessary for a long response: its length has been sent
// to the client before its tagged fields arrive. If the new addresses are shorter than the broker's, a field that no
// client knows fills the gap. If the new addresses are longer, or one byte shorter, they are left out. The client then
// requests Metadata to find the new leader, as all clients did before KIP-951.
func fitTags(all []tagged, size int) []byte {
	out := appendTags(nil, all)
	if len(out) == size {
		return out
	}
	if out = padTags(all, size-len(out)); out != nil {
		return out
	}
	all = slices.DeleteFunc(slices.Clone(all), func(t tagged) bool { return t.tag == nodeEndpoints })
	return padTags(all, size-len(appendTags(nil, all)))
}

// padTags adds a field of n bytes to tags. It returns nil if that is impossible: the smallest field has 2 bytes.
func padTags(all []tagged, n int) []byte {
	tag := 100
	if len(all) > 0 {
		tag = max(tag, all[len(all)-1].tag+1)
	}
	if n < 2 || len(all) > 100 || tag > 127 {
		return nil
	}
	out := appendTags(nil, all)
	out[0]++
	out = append(out, byte(tag))
	length := 1 // how many bytes encode the length of the value; the last byte may be a redundant 0
	for n-1-length >= 1<<(7*length) {
		length++
	}
	size := n - 1 - length
	for i := range length {
		b := byte(size>>(7*i)) & 0x7f
		if i < length-1 {
			b |= 0x80
		}
		out = append(out, b)
	}
	return append(out, make([]byte, size)...)
}

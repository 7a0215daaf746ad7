// Package nodekey lets a node of kcoord's quorum prove its membership when it connects to the sidecar of a broker. The client id
// is no proof, because any client can send the same client id as kcoord.
//
// Each process has a random key, and shares the key's fingerprint with the quorum. The process sends the key in a tagged field of
// its ApiVersions request. Brokers ignore that field. So the proof needs no SASL, no TLS and no setting.
package nodekey

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tag is the tagged field that carries the key. It is far above Kafka's own tags, which count from 0.
const tag = 0x6b63

var key = []byte(rand.Text())

// Fingerprint identifies a key without revealing it. It is empty if a connection has no key, or if a node has not registered.
type Fingerprint string

func fingerprintOf(key []byte) Fingerprint {
	sum := sha256.Sum256(key)
	return Fingerprint(hex.EncodeToString(sum[:]))
}

// Own returns the fingerprint of this process.
func Own() Fingerprint { return fingerprintOf(key) }

// Add adds the key of this process to a request. Versions below 3 do not carry it.
func Add(req *kmsg.ApiVersionsRequest) { req.UnknownTags.Set(tag, key) }

// Of returns the fingerprint of the key in a request.
func Of(req *kmsg.ApiVersionsRequest) (f Fingerprint) {
	req.UnknownTags.Each(func(t uint32, value []byte) {
		if t == tag {
			f = fingerprintOf(value)
		}
	})
	return f
}

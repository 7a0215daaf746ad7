// Package backup writes and reads the files of kcoord backup. Both work on streams.
//
//	file  = "kcoord backup 1\n", body in Snappy's framing format, SHA-256 of all previous bytes
//	body  = (key, value)…, an empty field, Source as JSON
//
// Each field of the body begins with its length as an unsigned varint. The keys and values are those of
// pebblelog.Backend.Export. Every later release must read this format.
package backup

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash"
	"io"

	"github.com/klauspost/compress/s2"
)

const (
	magic     = "kcoord backup "
	format    = 1
	blockSize = 64 << 10
)

// Source describes the kcoord that a backup was taken from.
type Source struct {
	Saved            int64  `json:"saved" yaml:"saved"` // when the save began, in milliseconds since 1970
	Release          string `json:"kcoord_version" yaml:"kcoord_version"`
	KafkaCluster     string `json:"kafka_cluster_id" yaml:"kafka_cluster_id"`   // "" if kcoord has never reached a broker
	Quorum           string `json:"quorum_cluster_id" yaml:"quorum_cluster_id"` // "" for a single kcoord
	Shards           int    `json:"group_shards" yaml:"group_shards"`
	TxnShards        int    `json:"transaction_shards" yaml:"transaction_shards"`
	CoordinatorEpoch int32  `json:"coordinator_epoch" yaml:"coordinator_epoch"`
	IsMarked         bool   `json:"marked,omitempty" yaml:"-"` // Marker.Mark has succeeded for this save
}

// Writer writes a backup.
type Writer struct {
	out    io.Writer
	sum    hash.Hash
	body   *s2.Writer
	fields []byte
}

// NewWriter begins a backup.
func NewWriter(out io.Writer) (*Writer, error) {
	w := &Writer{out: out, sum: sha256.New()}
	summed := io.MultiWriter(out, w.sum)
	w.body = s2.NewWriter(summed, s2.WriterSnappyCompat(), s2.WriterConcurrency(1))
	_, err := fmt.Fprintf(summed, "%s%d\n", magic, format)
	return w, err
}

// Add writes the next key and its value.
func (w *Writer) Add(key, value []byte) error {
	w.fields = append(binary.AppendUvarint(w.fields[:0], uint64(len(key))), key...)
	w.fields = append(binary.AppendUvarint(w.fields, uint64(len(value))), value...)
	_, err := w.body.Write(w.fields)
	return err
}

// Finish completes the backup, and returns the SHA-256 of the whole file.
func (w *Writer) Finish(s Source) (checksum string, err error) {
	text, err := json.Marshal(s)
	if err = cmp.Or(err, w.Add(nil, text), w.body.Close()); err == nil {
		_, err = io.MultiWriter(w.out, w.sum).Write(w.sum.Sum(nil))
	}
	return fmt.Sprintf("%x", w.sum.Sum(nil)), err
}

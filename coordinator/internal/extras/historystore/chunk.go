package historystore

import (
	"encoding/binary"

	"github.com/klauspost/compress/zstd"

	"github.com/kcoord/kcoord/internal/codec/varint"
	"github.com/kcoord/kcoord/internal/model/history"
)

// These are the streams that the Keeper writes. Each of their records is a chunk. The constants are stored on disk, so they must
// never change.
const (
	recentSamples                = history.RecentSamples // one small record for each entity; each new sample rewrites it
	olderSamples  history.Stream = 's'                   // full records from recentSamples, and samples that the periodic cleanup has merged into chunks
	minorEvents   history.Stream = 'm'                   // events that a restore of offsets can do without; see isMinor
	majorEvents   history.Stream = 'x'                   // events that a restore of offsets must not miss, such as resets
)

var allStreams = []history.Stream{history.Deletions, history.Events, minorEvents, majorEvents, olderSamples, recentSamples}

func hasSamples(s history.Stream) bool { return s == recentSamples || s == olderSamples }

// hasChunks reports whether a stream is stored in chunks. In the other streams, each record is a single event.
func hasChunks(s history.Stream) bool { return s != history.Events && s != history.Deletions }

// The formats of a chunk.
const (
	formatPlain = 1
	formatZstd  = 2
)

const (
	// fullChunk is the size at which a chunk's body counts as full, so that a new chunk begins.
	fullChunk = 32 << 10
	// maxBody limits the size of a decompressed body, so that a damaged chunk cannot use up the memory. A larger body could not
	// be decompressed, so it is stored uncompressed.
	maxBody = 16 << 20
)

// chunk is a series of samples or events. It is stored as its format, three varints and its body.
type chunk struct {
	count        int
	first, last  int64 // the times of the first and the last entry, in milliseconds
	body         []byte
	isCompressed bool
}

// add counts an entry that the caller has appended to the body.
func (c *chunk) add(at int64) {
	if c.count == 0 {
		c.first = at
	}
	c.count, c.last = c.count+1, at
}

// compress compresses the body if that makes it smaller.
func (c *chunk) compress() {
	if len(c.body) > maxBody {
		return
	}
	// NewWriter fails only for invalid options. Each call creates its own encoder, because sharing one would save little. Also,
	// an encoder contains a channel, which tests with fake time cannot share.
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(2*fullChunk),
		zstd.WithLowerEncoderMem(true), zstd.WithAllLitEntropyCompression(true))
	if small := w.EncodeAll(c.body, nil); len(small) < len(c.body) {
		c.body, c.isCompressed = small, true
	}
}

func (c *chunk) bytes() []byte {
	b := append(make([]byte, 0, 16+len(c.body)), formatPlain)
	if c.isCompressed {
		b[0] = formatZstd
	}
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, int64(c.count)), c.first), c.last-c.first)
	return append(b, c.body...)
}

// parseChunk reads a chunk's header. The body shares the memory of b. The result is false for a damaged header or an
// unknown format.
func parseChunk(b []byte) (chunk, bool) {
	if len(b) == 0 || b[0] != formatPlain && b[0] != formatZstd {
		return chunk{}, false
	}
	r := varint.Reader{Rest: b[1:]}
	c := chunk{count: int(r.Int()), first: r.Int(), isCompressed: b[0] == formatZstd}
	c.last = c.first + r.Int()
	c.body = r.Rest
	return c, !r.IsDamaged && c.count > 0 && 0 <= c.first && c.first <= c.last
}

// open returns a reader of the uncompressed body.
func (c *chunk) open() varint.Reader {
	if !c.isCompressed {
		return varint.Reader{Rest: c.body}
	}
	r, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBody))
	defer r.Close()
	body, err := r.DecodeAll(c.body, nil)
	if err != nil {
		return varint.Reader{IsDamaged: true}
	}
	return varint.Reader{Rest: body}
}

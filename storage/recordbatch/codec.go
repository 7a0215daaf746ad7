package recordbatch

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Kafka's codecs besides Snappy.
const (
	codecNone = 0
	codecGzip = 1
	codecLZ4  = 3
	codecZstd = 4
)

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

// codecs holds the reusable state of the compression libraries. Each part is created on first use.
type codecs struct {
	plain []byte // the result of the last decompression
	// onPiece is called each time a decompression has appended a piece of output to the field plain. It may remove bytes from
	// that field. It is set only while the method expand runs.
	onPiece func() error

	gzipIn     bytes.Reader
	gzipOut    appendWriter
	gzipReader gzip.Reader
	gzipWriter *gzip.Writer
	lz4        *lz4.Compressor
	zstd       *zstd.Decoder
	zstdStream *zstd.Decoder
}

// decompress returns at most limit bytes, which are valid until the next call.
func (c *codecs) decompress(data []byte, codec int16, magic int8, limit int) ([]byte, error) {
	c.plain = c.plain[:0]
	var err error
	switch codec {
	case codecGzip:
		err = c.decodeGzip(data, limit)
	case Snappy:
		err = c.decodeSnappy(data, limit)
	case codecLZ4:
		err = c.decodeLZ4(data, magic, limit)
	case codecZstd:
		if c.onPiece != nil {
			err = c.streamZstd(data, limit)
		} else {
			err = c.decodeZstd(data, limit)
		}
	default:
		return nil, fmt.Errorf("%w %d", ErrCodec, codec)
	}
	if len(c.plain) > limit || errors.Is(err, ErrTooLarge) {
		return nil, fmt.Errorf("%w: %s data expands to more than %d bytes", ErrTooLarge, codecNames[codec], limit)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCorrupt, codecNames[codec], err)
	}
	return c.plain, nil
}

// reserve returns the n bytes after the end of c.plain. If the buffer is too small, reserve doubles it, up to limit.
func (c *codecs) reserve(n, limit int) []byte {
	end := len(c.plain) + n
	if end > cap(c.plain) {
		c.plain = append(make([]byte, 0, max(end, min(2*cap(c.plain), limit))), c.plain...)
	}
	return c.plain[len(c.plain):end:end]
}

func (c *codecs) decodeGzip(data []byte, limit int) error {
	c.gzipIn.Reset(data)
	defer c.gzipIn.Reset(nil)
	if err := c.gzipReader.Reset(&c.gzipIn); err != nil {
		return err
	}
	for len(c.plain) <= limit {
		c.gzipReader.Multistream(false)
		// Try to read one byte beyond the limit, to detect data that is too large.
		n, err := c.gzipReader.Read(c.reserve(min(32<<10, limit-len(c.plain))+1, max(limit, limit+1)))
		c.plain = c.plain[:len(c.plain)+n]
		if err := c.endPiece(); err != nil {
			return err
		}
		if errors.Is(err, io.EOF) {
			// Like Java, continue if another gzip stream follows, and ignore any other trailing bytes.
			if hasNext := c.gzipReader.Reset(&c.gzipIn) == nil; !hasNext {
				return nil
			}
		} else if err != nil {
			return err
		}
	}
	return ErrTooLarge
}

// decodeZstd decodes all of data at once, and retries with a larger buffer if the output does not fit. It avoids the streaming
// decoder, which would allocate a window of any size that a frame asks for.
func (c *codecs) decodeZstd(data []byte, limit int) (err error) {
	if c.zstd == nil {
		c.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true))
		if err != nil {
			return err
		}
	}
	// The zstd decoder may report a block as damaged when the buffer is merely too small. To tell the two cases apart, the loop
	// allocates `size` bytes plus room for two blocks. The buffer can then run out only after the output has exceeded `size`
	// bytes, so the loop treats an error at that point as a lack of space.
	const spare = 2 * 128 << 10
	for size := max(cap(c.plain)-spare, 4*len(data), 256<<10); ; size *= 4 {
		size = min(size, limit)
		plain, err := c.zstd.DecodeAll(data, c.reserve(size+spare, limit)[:0])
		switch {
		case err == nil:
			c.plain = append(c.plain, plain...) // plain is usually in c.plain's buffer already
			return nil
		case len(plain) <= size && !errors.Is(err, zstd.ErrDecoderSizeExceeded):
			return err
		case size == limit:
			return ErrTooLarge
		}
	}
}

// compress appends the compressed form of plain to dst.
//
// REQUIRES: the codec is gzip, snappy or lz4. Old formats have no others.
func (c *codecs) compress(dst, plain []byte, codec int16, magic int8) []byte {
	switch codec {
	case codecGzip:
		return c.appendGzip(dst, plain)
	case Snappy:
		return appendSnappy(dst, plain)
	case codecLZ4:
		return c.appendLZ4(dst, plain, magic)
	}
	panic(fmt.Sprintf("recordbatch: cannot compress with codec %d", codec))
}

func (c *codecs) appendGzip(dst, plain []byte) []byte {
	if c.gzipWriter == nil {
		c.gzipWriter = gzip.NewWriter(nil)
	}
	c.gzipOut = dst
	c.gzipWriter.Reset(&c.gzipOut)
	_, _ = c.gzipWriter.Write(plain) // an appendWriter never fails
	_ = c.gzipWriter.Close()
	dst, c.gzipOut = c.gzipOut, nil
	return dst
}

type appendWriter []byte

func (w *appendWriter) Write(p []byte) (int, error) {
	*w = append(*w, p...)
	return len(p), nil
}

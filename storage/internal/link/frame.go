package link

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	maxJSON    = 1 << 20
	maxMessage = 1 << 30
	// bufferSize is the size up to which buffers are reused.
	bufferSize = 1 << 20
	// keepAlive is the interval at which a receiver shows that it is reachable.
	keepAlive = 200 * time.Millisecond
)

func appendFrame(to, payload []byte) []byte {
	return append(binary.BigEndian.AppendUint32(to, uint32(len(payload))), payload...)
}

// readFrame reads a frame into buf. The buffer grows only as the bytes arrive.
func readFrame(r io.Reader, buf []byte, limit uint32) ([]byte, error) {
	buf = slices.Grow(buf[:0], 4)[:4]
	if _, err := io.ReadFull(r, buf); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(buf)
	if size > limit {
		return nil, fmt.Errorf("a frame has %d bytes, but the limit is %d", size, limit)
	}
	for buf = buf[:0]; len(buf) < int(size); {
		have, more := len(buf), min(int(size)-len(buf), bufferSize)
		buf = slices.Grow(buf, more)[:have+more]
		if _, err := io.ReadFull(r, buf[have:]); err != nil {
			return nil, err
		}
	}
	return buf, nil
}

// WriteJSON writes a value as one frame.
func WriteJSON(w io.Writer, v any) error {
	payload, err := json.Marshal(v)
	if err == nil {
		_, err = w.Write(appendFrame(nil, payload))
	}
	return err
}

// ReadJSON reads exactly one frame into a value.
func ReadJSON(r io.Reader, v any) error {
	payload, err := readFrame(r, nil, maxJSON)
	if err != nil {
		return err
	}
	return json.Unmarshal(payload, v)
}

// Receive passes each message from a Sender to the function handle, until reading fails or handle returns an error. Then it
// closes the connection. A message is valid only until handle returns.
func Receive(c net.Conn, handle func(message []byte) error) (err error) {
	var running sync.WaitGroup
	done := make(chan struct{})
	defer running.Wait()
	defer c.Close()
	defer close(done)
	running.Go(func() { sendKeepAlives(c, done) })
	in := bufio.NewReaderSize(c, 64<<10)
	var buf []byte
	for {
		if buf, err = readFrame(in, buf, maxMessage); err != nil {
			return err
		}
		if err := handle(buf); err != nil {
			return err
		}
		buf = reuse(buf)
	}
}

func sendKeepAlives(c net.Conn, done <-chan struct{}) {
	ticks := time.Tick(keepAlive)
	for {
		select {
		case <-done:
			return
		case <-ticks:
			if _, err := c.Write([]byte{0}); err != nil {
				return
			}
		}
	}
}

// reuse returns the emptied buffer, or nil if it is too large to keep.
func reuse(buf []byte) []byte {
	if cap(buf) > bufferSize {
		return nil
	}
	return buf[:0]
}

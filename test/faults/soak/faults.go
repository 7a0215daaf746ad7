package main

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// holdTime is how long a useless connection stays open.
const holdTime = 10 * time.Second

// faults lists the known ways to misbehave.
var faults = []fault{
	// Connections.
	{"sends nothing", 100, 0, bytesAndWait(nil)},
	{"half a length", 20, 0, bytesAndWait([]byte{0, 0})},
	{"half a frame", 20, 0, bytesAndWait(append(binary.BigEndian.AppendUint32(nil, 1000), 0, 12, 0, 4, 0, 0))},
	{"a frame byte by byte", 20, 0, sendSlowly},
	{"connects and resets", 2, 10 * time.Millisecond, reset},
	{"connects and closes", 1, 20 * time.Millisecond, closeAtOnce},
	{"many clients reconnect at once", 1, 5 * time.Second, reconnectAll},
	{"closes its sending side and waits", 2, 50 * time.Millisecond, halfClose},
	{"idle after versions", 20, 0, versionsAndWait},

	// Bytes.
	{"length of 2 GB", 1, 20 * time.Millisecond, bytesAndRead([]byte{0x7f, 0xff, 0xff, 0xff})},
	{"length of 99 MB without data", 10, 0, bytesAndWait(append(binary.BigEndian.AppendUint32(nil, 99<<20), 0, 8, 0, 9, 0, 0, 0, 1, 0, 0, 0))},
	{"negative length", 1, 20 * time.Millisecond, bytesAndRead([]byte{0xff, 0xff, 0xff, 0xff})},
	{"length zero", 1, 20 * time.Millisecond, bytesAndRead([]byte{0, 0, 0, 0})},
	{"garbage", 1, 20 * time.Millisecond, garbage},
	{"garbage behind a header", 1, 20 * time.Millisecond, garbageBody},
	{"arrays of 2 billion", 1, 20 * time.Millisecond, hugeArrays},
	{"TLS hello", 1, 50 * time.Millisecond, bytesAndRead(append([]byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}, make([]byte, 500)...))},
	{"HTTP request", 1, 50 * time.Millisecond, bytesAndRead([]byte("GET / HTTP/1.1\r\nHost: kcoord\r\nUser-Agent: curl/8\r\n\r\n"))},
	{"SSH banner", 1, 50 * time.Millisecond, bytesAndRead([]byte("SSH-2.0-OpenSSH_9.6\r\n"))},
	{"unknown APIs", 1, 20 * time.Millisecond, header(9999, 0)},
	{"old versions without a body", 1, 20 * time.Millisecond, header(8, 0)},
	{"unsupported old versions", 1, 20 * time.Millisecond, header(27, 0)},
	{"unsupported new versions", 1, 20 * time.Millisecond, header(11, 99)},
	{"APIs for brokers only", 1, 20 * time.Millisecond, header(52, 0)},

	// Responses.
	{"never reads its response", 10, time.Second, neverRead},
	{"pipelines without reading", 10, time.Second, pipeline},
	{"reads byte by byte", 10, time.Second, readSlowly},
	{"fetches everything", 2, 20 * time.Millisecond, fetchAll},
	{"lists and describes everything", 1, time.Second, describeAll},
	{"requests all metadata", 1, 50 * time.Millisecond, metadataAll},

	// Forwarded requests.
	{"fetches records and never reads", 5, time.Second, recordsUnread},
	{"waits for records and disconnects", 5, 20 * time.Millisecond, waitAndDisconnect},
	{"half a Produce request", 10, 0, halfProduce},
	{"produces garbage", 1, 50 * time.Millisecond, produceGarbage},

	// Groups.
	{"joins and never syncs", 10, 100 * time.Millisecond, joinNoSync},
	{"joins and disconnects", 2, 50 * time.Millisecond, joinAndDisconnect},
	{"requests a member id and never joins", 1, 20 * time.Millisecond, requestMemberID},
	{"two members with one instance id", 4, 50 * time.Millisecond, sameInstance},
	{"leaves as an unknown member", 1, 20 * time.Millisecond, leaveUnknown},
	{"sends heartbeats for members of others", 1, 20 * time.Millisecond, heartbeatUnknown},
	{"syncs without being a member", 1, 20 * time.Millisecond, syncUnknown},

	// Consumer groups.
	{"joins and never revokes", 4, 100 * time.Millisecond, neverRevoke},
	{"changes its subscription all the time", 2, 50 * time.Millisecond, resubscribe},
	{"sends invalid and huge regular expressions", 1, 50 * time.Millisecond, badPatterns},
	{"two consumers with one instance id", 2, 50 * time.Millisecond, sameConsumerInstance},
	{"sends consumer heartbeats to groups of others", 1, 20 * time.Millisecond, consumerUnknown},
	{"migrates its group back and forth", 1, 100 * time.Millisecond, migrate},

	// Offsets.
	{"commits with a stale generation", 2, 10 * time.Millisecond, commitStale},
	{"commits to groups of others", 1, 20 * time.Millisecond, commitToGood},
	{"huge metadata", 2, 100 * time.Millisecond, hugeMetadata},
	{"commits for unknown topics", 1, 100 * time.Millisecond, commitUnknownTopics},
	{"commits ten thousand partitions at once", 1, 200 * time.Millisecond, commitMany},
	{"creates and deletes groups", 2, 20 * time.Millisecond, createAndDelete},
	{"requests unknown groups", 1, 20 * time.Millisecond, requestUnknownGroups},

	// Transactions.
	{"transactions that never end", 10, 200 * time.Millisecond, txnNeverEnds},
	{"fences its own producer", 2, 50 * time.Millisecond, fenceItself},
	{"ends an unknown transaction", 1, 20 * time.Millisecond, endUnknown},
}

// wait keeps a connection open for holdTime without reading from it.
func wait(ctx context.Context, w *rawclient.Conn) {
	defer w.Close()
	pause(ctx, holdTime)
}

// drain reads until kcoord closes the connection.
func drain(w *rawclient.Conn) error {
	defer w.Close()
	_ = w.SetDeadline(time.Now().Add(holdTime)) // an error means that the connection is already closed
	_, err := io.Copy(io.Discard, w.In)
	return err
}

// bytesAndWait sends some bytes and then waits.
func bytesAndWait(b []byte) func(context.Context, *badRun, int) error {
	return func(ctx context.Context, x *badRun, _ int) error {
		w, err := x.dial(ctx)
		if err != nil {
			return err
		}
		_, err = w.Write(b)
		wait(ctx, w)
		return err
	}
}

// bytesAndRead sends some bytes after which kcoord must close the connection.
func bytesAndRead(b []byte) func(context.Context, *badRun, int) error {
	return func(ctx context.Context, x *badRun, _ int) error {
		w, err := x.dial(ctx)
		if err != nil {
			return err
		}
		if _, err := w.Write(b); err != nil {
			w.Close()
			return err
		}
		return drain(w)
	}
}

// framed returns the bytes of a request with their length in front.
func framed(b []byte) []byte { return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...) }

// header sends a request that consists only of a header.
func header(key, version uint16) func(context.Context, *badRun, int) error {
	b := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, key), version)
	return bytesAndRead(framed(append(b, 0, 0, 0, 1, 0, 0)))
}

func (b *badRun) randomBytes(n int) []byte {
	bytes := make([]byte, n)
	_, _ = b.random.Read(bytes) // this never fails
	return bytes
}

func garbage(ctx context.Context, b *badRun, _ int) error {
	return bytesAndRead(b.randomBytes(4096))(ctx, b, 0)
}

// garbageBody sends garbage behind the valid header of one of kcoord's APIs.
func garbageBody(ctx context.Context, b *badRun, _ int) error {
	r := b.randomBytes(300)
	key := []uint16{8, 9, 10, 11, 12, 13, 14, 15, 16, 22, 24, 25, 26, 28, 42, 47}[r[0]%16]
	head := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, key), 2)
	return bytesAndRead(framed(append(append(head, 0, 0, 0, 1, 0, 1, 'x'), r...)))(ctx, b, 0)
}

// hugeArrays announces an array of two billion topics.
func hugeArrays(ctx context.Context, b *badRun, _ int) error {
	body := []byte{0, 8, 0, 5, 0, 0, 0, 1, 0, 1, 'x', 0, 1, 'g', 0, 0, 0, 0, 0, 1, 'm', 0x7f, 0xff, 0xff, 0xff}
	return bytesAndRead(framed(append(body, make([]byte, 100)...)))(ctx, b, 0)
}

func sendSlowly(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	for _, c := range rawclient.Formatter.AppendRequest(nil, rawclient.FetchRequest("good-0", topicName, 0, 10), 1) {
		if _, err := w.Write([]byte{c}); err != nil {
			return err
		}
		if !pause(ctx, 100*time.Millisecond) {
			return nil
		}
	}
	return nil
}

// reset resets the connection.
func reset(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	_ = w.Conn.(*net.TCPConn).SetLinger(0) // otherwise the connection would be closed normally
	w.Close()
	return nil
}

func closeAtOnce(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err == nil {
		w.Close()
	}
	return err
}

// reconnectAll lets many clients connect at once, as after a network failure.
func reconnectAll(ctx context.Context, b *badRun, _ int) error {
	const clients = 200
	errs := make(chan error, clients)
	for range clients {
		go func() {
			w, err := b.dial(ctx)
			if err == nil {
				_, err = rawclient.Do(w, kmsg.NewPtrApiVersionsRequest(), kmsg.NewPtrApiVersionsResponse())
				_ = w.Conn.(*net.TCPConn).SetLinger(0) // leaves no port in TIME_WAIT
				w.Close()
			}
			errs <- err
		}()
	}
	var first error
	for range clients {
		if err := <-errs; first == nil {
			first = err
		}
	}
	return first
}

// halfClose sends a request, closes the sending side of the connection, and waits for the response.
func halfClose(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	if err := w.Send(rawclient.FetchRequest("good-0", "", 0, 0)); err != nil {
		w.Close()
		return err
	}
	_ = w.Conn.(*net.TCPConn).CloseWrite() // kcoord may already have closed the connection
	return drain(w)
}

func versionsAndWait(ctx context.Context, b *badRun, _ int) error {
	w, err := b.dial(ctx)
	if err != nil {
		return err
	}
	_, err = rawclient.Do(w, kmsg.NewPtrApiVersionsRequest(), kmsg.NewPtrApiVersionsResponse())
	wait(ctx, w)
	return err
}

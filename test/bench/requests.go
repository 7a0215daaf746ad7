//go:build linux

package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// backoff is much shorter than that of real clients, so that waiting hardly affects the results.
const backoff = 2 * time.Millisecond

// retry repeats a request after the error codes that a real client would retry.
func retry(request func() error) error {
	for began := time.Now(); ; time.Sleep(backoff) {
		err := request()
		if err == nil {
			return nil
		}
		isRetriable := kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions)
		if !isRetriable || time.Since(began) > rawclient.ResponseTimeout {
			return err
		}
	}
}

// ask sends a request until the response has no error code, or one that clients do not retry.
func ask[T kmsg.Response](conn *rawclient.Conn, req kmsg.Request, errorCode func(T) int16) (resp T, err error) {
	err = retry(func() error {
		if resp, err = rawclient.Do(conn, req, req.ResponseKind().(T)); err != nil {
			return err
		}
		return kerr.ErrorForCode(errorCode(resp))
	})
	if err != nil {
		err = fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, err
}

// send is like ask, for a caller that needs no response.
func send[T kmsg.Response](conn *rawclient.Conn, req kmsg.Request, errorCode func(T) int16) error {
	_, err := ask(conn, req, errorCode)
	return err
}

// exchange is a request that a load repeats with other values. It allocates nothing, and decodes a response only if that
// differs from earlier successful ones, because the clients take their CPU time from the servers.
type exchange[T kmsg.Response] struct {
	request   kmsg.Request
	errorCode func(T) int16

	buffer    []byte
	successes map[string]bool
}

// maxSuccesses is enough for each choice among ten partitions.
const maxSuccesses = 1 << 10

func newExchange[T kmsg.Response](req kmsg.Request, errorCode func(T) int16) *exchange[T] {
	return &exchange[T]{request: req, errorCode: errorCode, successes: map[string]bool{}}
}

// once sends the request, and does not retry.
func (e *exchange[T]) once(conn *rawclient.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(rawclient.ResponseTimeout)); err != nil {
		return err
	}
	e.buffer = rawclient.Formatter.AppendRequest(e.buffer[:0], e.request, 1)
	if _, err := conn.Write(e.buffer); err != nil {
		return err
	}
	if _, err := io.ReadFull(conn.In, e.buffer[:4]); err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(e.buffer))
	e.buffer = slices.Grow(e.buffer[:0], size)[:size]
	if _, err := io.ReadFull(conn.In, e.buffer); err != nil {
		return err
	}
	if e.successes[string(e.buffer)] {
		return nil
	}
	resp := e.request.ResponseKind().(T)
	if err := rawclient.Parse(e.buffer, e.request.GetVersion(), resp); err != nil {
		return err
	}
	if code := e.errorCode(resp); code != 0 {
		return fmt.Errorf("%s: %w", kmsg.NameForKey(e.request.Key()), kerr.ErrorForCode(code))
	}
	if len(e.successes) < maxSuccesses {
		e.successes[string(e.buffer)] = true
	}
	return nil
}

// send retries like a client.
func (e *exchange[T]) send(conn *rawclient.Conn) error {
	return retry(func() error { return e.once(conn) })
}

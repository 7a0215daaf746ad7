package quorum

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/storage/raftlog"
)

const registerCount = 3

var errNoAnswer = errors.New("no answer")

// registers stand in for the coordinator. Each shard has one value, and serves one write at a time.
type registers struct {
	process *process
	backend *raftlog.Term
	shards  [registerCount]struct {
		sync.Mutex
		log       storage.Log
		value     string
		isWriting bool
		done      chan error
	}
}

func record(value string) []storage.Record {
	return []storage.Record{{Key: logtest.Key(storage.Body, "r", ""), Value: []byte(value), Time: time.Unix(1, 0)}}
}

func openRegisters(p *process, backend *raftlog.Term) (r *registers, err error) {
	r = &registers{process: p, backend: backend}
	for i := range r.shards {
		s := &r.shards[i]
		s.done = make(chan error, 4)
		if s.log, err = backend.Open(storage.ShardID(i), func(_ storage.Offset, err error) { s.done <- err }); err != nil {
			return nil, err
		}
		err = s.log.Load([]byte("r"), func(_ storage.Offset, r storage.Record) error {
			s.value = string(r.Value)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *registers) read(shard int) (string, error) { return r.swap(shard, "") }

// swap returns the current value, and stores the new one unless it is empty.
func (r *registers) swap(shard int, value string) (old string, err error) {
	s := &r.shards[shard]
	s.Lock()
	defer s.Unlock()
	old = s.value
	switch {
	case value != "" && s.isWriting:
		return "", errNoAnswer
	case value != "":
		s.isWriting = true
		if err = s.log.Append(record(value)); err == nil {
			err = r.await(s, s.done)
		}
		s.isWriting = false
		if err == nil {
			s.value = value
		}
	case !s.log.Current():
		confirmed := make(chan error, 1)
		s.log.Confirm(func() { confirmed <- nil })
		err = r.await(s, confirmed)
	}
	if !r.process.isAlive() {
		return "", errNoAnswer
	}
	return old, err
}

func (r *registers) await(shard sync.Locker, done <-chan error) error {
	shard.Unlock()
	defer shard.Lock()
	select {
	case err := <-done:
		return err
	case <-r.backend.Done():
		return r.backend.Err()
	}
}

// history has the requests of the clients.
type history struct {
	clock      atomic.Int64
	mu         sync.Mutex
	operations [registerCount][]operation
}

func (h *history) send(r *registers, shard int, isWrite bool) {
	op := operation{call: h.clock.Add(1), response: never}
	if isWrite {
		op.written = fmt.Sprint(op.call)
	}
	old, err := r.swap(shard, op.written)
	if err == nil {
		op.read, op.response = old, h.clock.Add(1)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if isWrite || err == nil {
		h.operations[shard] = append(h.operations[shard], op)
	}
}

// startClients sends requests to every node that believes that it leads. The returned function stops the clients and
// checks that the answers are linearizable.
func (c *cluster) startClients(interval time.Duration) (check func()) {
	h := &history{}
	var running sync.WaitGroup
	var isStopped atomic.Bool
	c.t.Cleanup(func() { isStopped.Store(true); time.Sleep(2 * interval) })
	running.Go(func() {
		for ; !isStopped.Load(); time.Sleep(rand.N(2 * interval)) {
			c.mu.Lock()
			for _, p := range c.listeners {
				if r := p.registers.Load(); r != nil && p.isAlive() && r.backend.Err() == nil {
					running.Go(func() { h.send(r, rand.N(registerCount), rand.N(2) == 0) })
				}
			}
			c.mu.Unlock()
		}
	})
	return func() {
		isStopped.Store(true)
		running.Wait()
		c.expectEqualRecords()
		for shard := range registerCount {
			h.send(c.leader().registers.Load(), shard, false)
			if err := checkLinearizable(h.operations[shard]); err != nil {
				c.t.Errorf("shard %d is not linearizable: %v\n%v", shard, err, h.operations[shard])
			}
		}
	}
}

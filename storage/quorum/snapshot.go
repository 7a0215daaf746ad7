package quorum

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage/internal/link"
	"github.com/kcoord/kcoord/storage/raftlog"
)

const (
	// snapshotRetainFactor raises the limit Options.RetainBytes while a member catches up from a snapshot. The higher limit
	// applies only to the entries after that snapshot.
	snapshotRetainFactor = 8
	// snapshotTimeout is how long the transfer of a snapshot may go without progress.
	snapshotTimeout  = 30 * time.Second
	progressInterval = 2 * time.Second
)

// snapshots is the state of the snapshots that this node sends and receives.
type snapshots struct {
	// sending is a semaphore that is held during a transfer. Sending one snapshot at a time bounds the load on the leader.
	sending chan struct{}
	// receiving is the latest snapshot transfer to this node.
	receiving atomic.Pointer[download]
	// installing is set from the moment raft sees a received snapshot until that snapshot is durable.
	installing      *incomingSnapshot
	sent, installed uint64
}

type incomingSnapshot struct {
	staged     *raftlog.Snapshot
	metadata   *pb.Snapshot
	members    membership
	isAccepted bool // raft has accepted the snapshot
}

// snapshotHeader is sent before the bytes of a snapshot. The receiver answers with a frame when it has installed the snapshot.
type snapshotHeader struct {
	Term uint64 `json:"term"`
	Size int64  `json:"size"`
}

// neededAfterSnapshots returns the log index after which entries must be kept for the followers that were sent a snapshot. They
// need those entries to catch up.
func (r *Replica) neededAfterSnapshots() uint64 {
	needed := uint64(math.MaxUint64)
	for _, f := range r.leading.followers {
		if f.snapshotIndex > 0 && r.isRecent(f.heardAt, r.o.RequestTimeout) {
			needed = min(needed, max(f.snapshotIndex, f.match))
		}
	}
	return needed
}

// startSnapshot sends a snapshot in the background. It gives up when the term ends or the follower is silent.
func (r *Replica) startSnapshot(to uint64) {
	l := r.leading
	if l == nil || l.followers[to] == nil || l.followers[to].isGettingSnapshot {
		return
	}
	f, member := l.followers[to], r.members.Members[to]
	isWanted := func() bool { return r.leading == l && r.isRecent(f.heardAt, r.o.RequestTimeout) }
	if !isWanted() || f.space >= diskspace.Full {
		r.raft.ReportSnapshot(to, raft.SnapshotFailure)
		return
	}
	f.isGettingSnapshot, f.snapshotIndex = true, r.log.applied
	ctx, cancel := context.WithCancel(r.ctx)
	r.running.Go(func() {
		for wait(ctx, time.After(r.o.heartbeat())) {
			r.mu.Lock()
			if !isWanted() {
				cancel()
			}
			r.mu.Unlock()
		}
	})
	r.running.Go(func() {
		defer cancel()
		status := raft.SnapshotFinish
		if err := r.sendSnapshot(ctx, to, l.term); err != nil {
			status = raft.SnapshotFailure
			r.o.Logger.Warn().Err(err).Stringer("member", member).Msg("sending a snapshot has failed")
			wait(ctx, time.After(r.o.RequestTimeout))
		}
		r.mu.Lock()
		defer r.unlock()
		f.isGettingSnapshot = false
		if status == raft.SnapshotFinish {
			r.snapshots.sent++
		}
		if r.leading == l {
			r.raft.ReportSnapshot(to, status)
		}
	})
}

func (r *Replica) sendSnapshot(ctx context.Context, to, term uint64) (err error) {
	select {
	case r.snapshots.sending <- struct{}{}:
		defer func() { <-r.snapshots.sending }()
	case <-ctx.Done():
		return ctx.Err()
	}
	c, err := r.connectTo(ctx, to, purposeSnapshot)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	s, err := r.o.Log.Snapshot()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if _, current, _ := r.Leader(); uint64(current) != term { // the term has changed, so the snapshot may have entries of later terms
		return ErrNotLeader
	}
	out := &upload{ctx: ctx, conn: c, bytesPerSecond: r.o.SnapshotBytesPerSecond}
	if err := link.WriteJSON(out, snapshotHeader{Term: term, Size: s.Size}); err != nil {
		return err
	}
	if err := s.Send(out); err != nil {
		return err
	}
	return link.ReadJSON(c, &struct{}{})
}

// upload writes a snapshot to a connection at a limited speed.
type upload struct {
	ctx            context.Context
	conn           net.Conn
	bytesPerSecond int64
	next           time.Time // the earliest time of the next write
}

func (u *upload) Write(p []byte) (written int, err error) {
	const burst = 20 * time.Millisecond
	for written < len(p) && err == nil {
		if earliest := time.Now().Add(-burst); u.next.Before(earliest) {
			u.next = earliest
		}
		if !wait(u.ctx, time.After(time.Until(u.next))) {
			return written, u.ctx.Err()
		}
		_ = u.conn.SetDeadline(time.Now().Add(snapshotTimeout))
		n := int(min(int64(len(p)-written), u.bytesPerSecond, 256<<10))
		n, err = u.conn.Write(p[written : written+n])
		written += n
		u.next = u.next.Add(time.Duration(n) * time.Second / time.Duration(u.bytesPerSecond))
	}
	return written, err
}

// download reads a snapshot and reports the progress.
type download struct {
	conn       net.Conn
	size       int64
	received   atomic.Int64
	isStaged   atomic.Bool
	report     func()
	reportedAt time.Time
}

func (d *download) Read(p []byte) (int, error) {
	if time.Since(d.reportedAt) >= progressInterval {
		d.reportedAt = time.Now()
		d.report()
	}
	_ = d.conn.SetDeadline(time.Now().Add(snapshotTimeout))
	n, err := d.conn.Read(p)
	d.received.Store(min(d.size, d.received.Load()+int64(n)))
	return n, err
}

func (r *Replica) receiveSnapshot(c net.Conn, from *hello) error {
	if d := r.snapshots.receiving.Load(); d != nil && d.isStaged.Load() { // otherwise each retry would leave another copy on the disk
		return errors.New("the previous snapshot is still being installed")
	}
	var header snapshotHeader
	_ = c.SetDeadline(time.Now().Add(snapshotTimeout))
	if err := link.ReadJSON(c, &header); err != nil {
		return err
	}
	if u := r.o.Space.Usage(); u.Total > 0 && u.Free < header.Size {
		return fmt.Errorf("this node needs a snapshot, but its disk lacks %d MiB for it: free some space", (header.Size-u.Free)>>20+1)
	}
	d := &download{conn: c, size: header.Size}
	d.report = func() {
		r.o.Logger.Info().Int32("from", from.Member.Node).Int64("received", d.received.Load()).Int64("bytes", d.size).Msg("receiving a snapshot")
	}
	r.snapshots.receiving.Store(d)
	defer r.snapshots.receiving.CompareAndSwap(d, nil)
	staged, err := r.o.Log.Receive(d)
	if err != nil {
		return err
	}
	d.isStaged.Store(true)
	err = r.install(staged, from, header.Term)
	if errors.Is(err, ErrShuttingDown) {
		return err // the append loop may still use the files; the next start removes them
	}
	if err := errors.Join(err, staged.Close()); err != nil {
		return err
	}
	return link.WriteJSON(c, struct{}{})
}

// install offers a staged snapshot to raft, and waits until it is installed or ignored.
func (r *Replica) install(staged *raftlog.Snapshot, from *hello, term uint64) (err error) {
	s := &incomingSnapshot{staged: staged}
	if s.metadata, s.members, err = raftSnapshot(staged.At, staged.Membership); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.unlock()
	// The snapshot replaces the database and raft's configuration, so wait until nothing uses either of them. Once raft has
	// accepted the snapshot, it applies no further entry until the snapshot is durable.
	err = r.await(r.ctx, func() bool {
		return term < r.term || r.snapshots.installing == nil && r.applies.isIdle() && !r.isServing
	})
	if err != nil {
		return err
	}
	if term < max(r.term, 1) || r.isOtherQuorum(from) {
		return errors.New("the sender is no longer the leader")
	}
	r.snapshots.installing = s
	r.step(&pb.Message{Type: pb.MsgSnap.Enum(), From: new(from.ID), To: new(r.id), Term: new(term), Snapshot: s.metadata})
	r.advance()
	if !s.isAccepted {
		r.snapshots.installing = nil
	}
	return r.await(r.ctx, func() bool { return r.snapshots.installing != s })
}

func (r *Replica) completeInstall(s *incomingSnapshot) error {
	r.log.applied, r.log.retained, r.log.truncateAt = s.staged.At.Index, 0, 0
	r.snapshots.installing = nil
	r.snapshots.installed++
	r.o.Logger.Info().Uint64("index", s.staged.At.Index).Msg("installed a snapshot")
	return r.log.ApplySnapshot(s.metadata)
}

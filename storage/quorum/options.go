package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// Options configure a Replica. The defaults are for production.
type Options struct {
	// Self is this node. The name of its first endpoint selects the endpoint for traffic between nodes: each node is dialed at
	// its endpoint of that name.
	Self Member
	// ClusterID and Settings must be equal on all nodes. Nodes that differ refuse each other. Settings is readable text,
	// such as "offsets.topic.num.partitions=50".
	ClusterID, Settings string
	// Voters are the first voters of the quorum, from `kcoord storage format`. They are used only at the first start.
	// A node that joins an existing quorum has none.
	Voters []Member
	// Static means that the voters never change. They are then identified by their node id alone.
	Static bool
	// Joins means that this voter expects its static quorum to exist already. The node then starts a new quorum only if all
	// voters have answered, and all have empty logs.
	Joins bool
	// Bootstrap has addresses at which this node asks for the leader, in addition to those of the members it knows.
	Bootstrap []string
	// AutoJoin makes this node a voter once it has caught up. The node then replaces any voter with the same node id. If the node
	// was removed with Replica.Remove, AutoJoin has no effect until AddVoter adds the node again.
	AutoJoin bool

	// Log is this node's log. The caller closes it after the Replica.
	Log *raftlog.Store
	// Space is the disk of the log. It is optional.
	Space *diskspace.Disk
	// Dial connects to another node. That node must pass the connection to its own Replica.ServeConn.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// ServeService is called with each connection that another node has opened with DialService. It owns the connection from then
	// on, unless it returns an error. The function is optional.
	ServeService func(service byte, c net.Conn) error
	// SettingsOf reads from Member.Info the settings that should be equal on all nodes. Differences cause only warnings,
	// so that the nodes can change a setting one at a time. The function is optional.
	SettingsOf func(Member) map[string]string
	// Inherited returns the settings that a new node copies from this one: see Inquire. The function is optional.
	Inherited func() map[string]string
	// Lead is called when this node has become the leader and has applied all entries of earlier terms. When the term ends, the
	// backend fails with storage.ErrDeposed, even if Lead has not returned yet. After that, the function stop that Lead returns
	// is called. The calls of Lead and stop never overlap. If Lead returns an error, this node gives up the leadership.
	Lead func(term storage.Term, backend *raftlog.Term) (stop func(), err error)
	// Drain is called before an orderly handover of the leadership, while the backend that was passed to Lead still works. It
	// must return soon after the context ends. The function that Drain returns is called after the handover has succeeded or
	// failed, and must not block. Drain is optional.
	Drain func(context.Context) (resume func())
	// Finalized returns the finalized metadata version, or 0 if it is unknown. AddVoter refuses nodes that do not
	// support it. The function is optional.
	Finalized func() int16
	// Fatal is called once if the Replica cannot continue. The Replica can then only be closed.
	Fatal  func(error)
	Logger zerolog.Logger

	// FetchTimeout is how long a voter waits for the leader before it starts an election. A leader resigns if it has not heard
	// from a majority for 1.5 times as long. After recent delays, both waits grow, up to 3 s or StallTimeout, whichever is
	// shorter. The default is 300 ms.
	FetchTimeout time.Duration
	// ElectionTimeout limits the random delay before an election, and before the next one if it fails. The default is
	// half of FetchTimeout, and at most 1 s.
	ElectionTimeout time.Duration
	// RequestTimeout limits connection attempts, changes of voters and transfers. The default is 2 s.
	RequestTimeout time.Duration
	// StallTimeout is how long a write may take before the node reports a stall. If the node is the leader, it then also hands
	// over the leadership. The default is 10 × FetchTimeout.
	StallTimeout time.Duration
	// ObserverTimeout is how long the quorum keeps log entries for a silent observer. It is also how long a removed observer
	// stays in the list of members. The default is 5 min.
	ObserverTimeout time.Duration
	// RetainBytes is how much of the applied log is kept for nodes that lag. The default is 64 MiB, or less on a small disk.
	RetainBytes int64
	// SnapshotBytesPerSecond limits the speed at which the leader sends snapshots. The default is 64 MiB.
	SnapshotBytesPerSecond int64

	// beforeSync and beforeApply let tests simulate a slow disk. The tests cannot put the delay inside pebble: pebble would sleep
	// with a lock held, and that stops the tests' fake clock.
	beforeSync, beforeApply func()
	// wallClock lets tests give each node its own time.
	wallClock func() time.Time
	// maxBacklog limits the size of the committed entries that wait to be applied. Above it, a follower drops new entries.
	// It must be below raft's MaxCommittedSizePerReady.
	maxBacklog int64
}

func (o *Options) setDefaults() {
	o.FetchTimeout = cmp.Or(o.FetchTimeout, 300*time.Millisecond)
	o.ElectionTimeout = cmp.Or(o.ElectionTimeout, min(o.FetchTimeout/2, time.Second))
	o.RequestTimeout = cmp.Or(o.RequestTimeout, 2*time.Second)
	o.StallTimeout = cmp.Or(o.StallTimeout, 10*o.FetchTimeout)
	o.ObserverTimeout = cmp.Or(o.ObserverTimeout, 5*time.Minute)
	if o.Space != nil {
		o.RetainBytes = cmp.Or(o.RetainBytes, 4*o.Space.Unit())
	}
	o.RetainBytes = cmp.Or(o.RetainBytes, 64<<20)
	o.SnapshotBytesPerSecond = cmp.Or(o.SnapshotBytesPerSecond, 64<<20)
	o.maxBacklog = cmp.Or(o.maxBacklog, 32<<20)
	if o.wallClock == nil {
		o.wallClock = time.Now
	}
	if o.SettingsOf == nil {
		o.SettingsOf = func(Member) map[string]string { return nil }
	}
	if o.Finalized == nil {
		o.Finalized = func() int16 { return 0 }
	}
}

func (o *Options) check() error {
	switch {
	case o.Log == nil || o.Dial == nil || o.Lead == nil || o.Fatal == nil:
		return errors.New("quorum: the options Log, Dial, Lead and Fatal are required")
	case o.Self.Node < 0 || !o.Self.hasDirectory() || len(o.Self.Endpoints) == 0:
		return fmt.Errorf("quorum: %v needs a node id, a directory id and an endpoint", o.Self)
	case o.FetchTimeout < time.Millisecond || o.ElectionTimeout <= 0:
		return errors.New("quorum: the fetch timeout and the election timeout must be positive")
	}
	return nil
}

// heartbeat returns the interval of the leader's heartbeats.
func (o *Options) heartbeat() time.Duration { return min(o.FetchTimeout/6, 100*time.Millisecond) }

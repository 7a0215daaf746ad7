package coordinator

import (
	"context"

	"github.com/kcoord/kcoord/coordinator/internal/mirror"
)

type (
	// MirrorConfig contains the settings of the mirror, which copies committed offsets to the brokers.
	MirrorConfig = mirror.Config
	// MirrorStatus is the state of one group's mirror.
	MirrorStatus = mirror.Status
	// MirrorStats is the state of the mirror of all groups.
	MirrorStats = mirror.Stats
)

// ErrBypassed is wrapped by the error for a group that another client uses at the broker.
var ErrBypassed = mirror.ErrBypassed

// ConfigureMirror changes the settings of the mirror.
func (n *Node) ConfigureMirror(c MirrorConfig) { n.mirror.Configure(c) }

// MirrorStatus returns the state of a group's mirror. It does not wait.
func (n *Node) MirrorStatus(group string) MirrorStatus { return n.mirror.Status(group) }

// MirrorStats returns the state of the mirror.
func (n *Node) MirrorStats() MirrorStats { return n.mirror.Stats() }

// ResumeMirror overwrites the offsets that a group has at the broker, even if another client has committed them. The
// error wraps ErrBypassed while the group has members there.
func (n *Node) ResumeMirror(ctx context.Context, group string) error {
	return n.mirror.Resume(ctx, group)
}

// mirrorStore gives the mirror access to the shards.
type mirrorStore struct{ mirror.Store }

func (mirrorStore) IsActive() bool { return false }

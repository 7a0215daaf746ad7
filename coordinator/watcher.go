package coordinator

import (
	"fmt"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/extras/watcher"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// Watcher returns the part that follows the broker's groups. It is nil without Options.Watch, and its methods accept a nil
// receiver.
func (n *Node) Watcher() *watcher.Watcher { return n.watcher }

func (n *Node) startWatcher() {
	if !n.o.Watch && !n.o.WatchOnly || n.o.Cluster == nil {
		return
	}
	sender, disconnect := n.o.Cluster() // separate connections, so that clients' lookups do not queue behind fetches
	n.watcher = watcher.Start(watcher.Options{
		Brokers: cluster.New(sender), History: n.history, Shards: len(n.groups), Owner: n.groupOwner, Check: n.owners.Check,
		Catalog: n.o.Catalog, Space: n.o.Space, Log: n.o.Log,
	})
	n.done.Go(func() {
		<-n.ctx.Done()
		disconnect()
	})
}

func (n *Node) groupOwner(id string) (isOwn, isMoving bool, err error) {
	err = shards.Look(n.groups.Of(id), func(m *group.Machine) {
		isOwn = m.Exists(id)
		isMoving = isOwn && !m.Owns(id)
	})
	return isOwn, isMoving, err
}

// checkNoNames fails if any shard's log contains groups or transactional ids, or kcoord's private records about them. A node with
// Options.WatchOnly must not start on such logs, because it only watches the broker's groups. It could not serve the clients of
// the stored groups and ids, and it would end the stored transactions without writing their markers.
func checkNoNames(o Options) error {
	for _, id := range o.shardIDs() {
		log, err := o.Backend.Open(id, func(storage.Offset, error) {})
		if err != nil {
			return fmt.Errorf("coordinator: %w", err)
		}
		found := func(name string) error { return fmt.Errorf("%w, such as %q", ownership.ErrOwnsNames, name) }
		err = log.Entities(func(name []byte, _ []storage.Located, _ bool) error { return found(string(name)) })
		if err == nil {
			err = log.LoadOrphans([][]byte{[]byte(ownership.MovePrefix), []byte(ownership.RecordPrefix)}, func(_ storage.Offset, r storage.Record) error {
				if name, label, _ := ownership.ParseKey(r.Key); label != ownership.ProducerChange {
					return found(name)
				}
				return nil
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

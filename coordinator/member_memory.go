package coordinator

import (
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
)

// memberMemory adds up the memory of the group members of all shards. Shards that handle requests at the same time do not see
// each other's additions, so each shard can exceed the memory limit by one request.
type memberMemory struct {
	used     atomic.Int64
	refusals chan group.Refusal // queued for the process's log, so that shards never wait for it; see type rebalances
}

func (m *memberMemory) total() int { return int(m.used.Load()) }

// counter returns a function that keeps one shard's part of the total up to date. The shard calls it after each call of its state
// machine, and passes that machine. It passes nil if it has dropped the machine.
func (m *memberMemory) counter() func(*group.Machine) {
	counted := 0
	return func(machine *group.Machine) {
		now := 0
		if machine != nil {
			now = machine.MemberBytes()
		}
		if now != counted {
			m.used.Add(int64(now - counted))
			counted = now
		}
	}
}

func (m *memberMemory) refused(r group.Refusal) {
	select {
	case m.refusals <- r:
	default:
	}
}

// logRefusals logs one refusal a minute, because clients retry several times a second.
func (n *Node) logRefusals() {
	log := n.o.Log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute})
	for {
		select {
		case r := <-n.members.refusals:
			log.Warn().Str("group", r.Group).Str("client_id", r.Client.ID).Str("host", r.Client.Host).Int("bytes", r.Bytes).Int("used", r.Used).
				Msg("refused a group member, because the metadata and assignments of all members take too much memory: stop the clients with large metadata, or raise group.members.max.bytes")
		case <-n.ctx.Done():
			return
		}
	}
}

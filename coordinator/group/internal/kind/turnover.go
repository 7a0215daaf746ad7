package kind

import (
	"maps"
	"slices"
)

// maxTurnover limits each list of a Turnover, in bytes. It is enough for about 200 members.
const maxTurnover = 16 << 10

// Turnover lists the ids of the members that have joined or left since the latest rebalance ended. Its methods work on a nil
// Turnover, and return the updated one.
type Turnover struct {
	Joined, Left []string
	// LeftBecause maps members in Left to the reason why they left, such as "sent no heartbeat in time". Each reason continues a
	// sentence whose subject is the member.
	LeftBecause map[string]string

	joinedBytes, leftBytes, becauseBytes int
}

// Join adds a member to Joined. If the member is in Left, Join removes it from there instead, as if it had never left.
func (t *Turnover) Join(id string) *Turnover {
	if t == nil {
		t = new(Turnover)
	}
	if i := slices.Index(t.Left, id); i >= 0 {
		t.Left, t.leftBytes = slices.Delete(t.Left, i, i+1), t.leftBytes-sizeOf(id)
		delete(t.LeftBecause, id)
	} else if t.joinedBytes+sizeOf(id) <= maxTurnover {
		t.Joined, t.joinedBytes = append(t.Joined, id), t.joinedBytes+sizeOf(id)
	}
	return t
}

// Leave adds a member that has gone. The argument because may be empty.
func (t *Turnover) Leave(id, because string) *Turnover {
	if t == nil {
		t = new(Turnover)
	}
	if t.leftBytes+sizeOf(id) > maxTurnover {
		return t
	}
	t.Left, t.leftBytes = append(t.Left, id), t.leftBytes+sizeOf(id)
	if because != "" && t.becauseBytes+sizeOf(because) <= maxTurnover {
		if t.LeftBecause == nil {
			t.LeftBecause = map[string]string{}
		}
		t.LeftBecause[id], t.becauseBytes = because, t.becauseBytes+sizeOf(because)
	}
	return t
}

// Clone returns a copy.
func (t *Turnover) Clone() *Turnover {
	if t == nil {
		return nil
	}
	return &Turnover{slices.Clone(t.Joined), slices.Clone(t.Left), maps.Clone(t.LeftBecause), t.joinedBytes, t.leftBytes, t.becauseBytes}
}

func sizeOf(id string) int { return 16 + len(id) }

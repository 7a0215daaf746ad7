package quorum

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// foundersTimeout is how long the first election waits for all initial voters to answer. It waits because a missing voter may
	// have the log of an existing quorum.
	foundersTimeout = 8 * time.Second
	// searchInterval is how often a leader looks for another quorum at the bootstrap addresses.
	searchInterval = time.Second
	// originTime is the format of the timestamp with which roster.Origin begins. It sorts as text.
	originTime = "20060102T150405.000"
)

// SecondQuorumError is passed to Options.Fatal if this node's quorum began while another quorum with the same cluster id existed.
// The caller must not open the log again. If the other quorum were unreachable at that time, this node would run without noticing
// the conflict.
type SecondQuorumError struct {
	Node    int32 // a member of the other quorum
	Address string
}

func (e *SecondQuorumError) Error() string {
	return fmt.Sprintf("node %d at %q belongs to another quorum with the same cluster id", e.Node, e.Address)
}

// founding is the state that keeps nodes with empty data folders from starting a new quorum in place of an existing one. See
// doc.go.
type founding struct {
	// hasLog is keyed by node id. The value is true if that node's latest hello showed a quorum that has already begun.
	hasLog map[int32]bool
	// hasSearched means that each bootstrap address has answered or failed since the start.
	hasSearched bool
}

// newOrigin returns a name that identifies a new log. The name begins with the current time. A separate field for the time would
// get lost, because leaders that run older releases drop unknown fields.
func newOrigin() string { return time.Now().UTC().Format(originTime) + "/" + rand.Text() }

// foundedAt returns the timestamp in a value of roster.Origin. It is "" for the quorums of older releases.
func foundedAt(origin string) string { return origin[:strings.IndexByte(origin, '/')+1] }

// extent returns the number of voters in the sender's quorum, and the last index of the sender's log. If h.Last is not set, it
// estimates both numbers from h.Floors, which has a stored log index for each member.
func (h *hello) extent() (voters int, last uint64) {
	if h.Last > 0 {
		return h.Voters, h.Last
	}
	for _, floor := range h.Floors {
		voters, last = voters+1, max(last, floor)
	}
	return voters, last
}

// countRegisteredVoters returns the number of voters. It leaves out initial voters that have never joined the quorum.
func (m *membership) countRegisteredVoters() (count int) {
	for _, id := range m.Voters {
		if m.Members[id].Versions != (Range{}) {
			count++
		}
	}
	return count
}

// meet records from another node's hello whether that node has a log. It returns a SecondQuorumError if this node must stop in
// favor of a second quorum with the same cluster id (see yieldsTo).
func (r *Replica) meet(h *hello) error {
	if h.ClusterID != r.o.ClusterID {
		return nil
	}
	r.founding.hasLog[h.Member.Node] = h.Origin != "" || h.Last > bootstrapIndex
	if own := r.members.Origin; own != "" && h.Origin != "" && h.Origin != own && r.yieldsTo(h) {
		return &SecondQuorumError{Node: h.Member.Node, Address: r.addressOf(h.Member)}
	}
	return nil
}

// yieldsTo reports whether this node must stop because the sender of h belongs to a second quorum with the same cluster id. If
// this node's log already has entries, it stops only if the other quorum is both older and larger.
func (r *Replica) yieldsTo(h *hello) bool {
	voters, last := h.extent()
	if r.log.last <= bootstrapIndex {
		return last > bootstrapIndex || h.Origin < r.members.Origin
	}
	own := r.members.countRegisteredVoters()
	isLarger := voters > own || len(r.members.Voters) == 1 && last > r.log.last
	return isLarger && foundedAt(h.Origin) <= foundedAt(r.members.Origin)
}

// mayElect reports whether this node may vote for a candidate whose log ends at the index last. The candidate may be this node
// itself.
func (r *Replica) mayElect(last uint64) bool {
	if len(r.members.Voters) == 1 && r.members.isVoter(r.id) && !r.founding.hasSearched {
		return false
	}
	if max(last, r.log.last) > bootstrapIndex || r.members.Origin != "" {
		return true
	}
	err := r.checkFounders()
	if err != nil && r.now() > r.o.RequestTimeout {
		r.warn("this node has an empty log, and does not begin a new quorum", err)
	}
	return err == nil
}

// checkFounders returns an error if the quorum may have begun already.
func (r *Replica) checkFounders() error {
	for node, hasLog := range r.founding.hasLog {
		if hasLog {
			return fmt.Errorf("node %d has the log of a quorum with this cluster id", node)
		}
	}
	for id, m := range r.members.Members {
		if _, hasAnswered := r.founding.hasLog[m.Node]; id != r.id && !hasAnswered && (r.o.Joins || r.now() < foundersTimeout) {
			return fmt.Errorf("node %d may have the data: start it", m.Node)
		}
	}
	return nil
}

// searchLoop looks for an existing quorum by exchanging hello messages with the bootstrap addresses. The first round contacts all
// of them except this node's own. Later rounds run only on the leader, and skip the addresses of members.
func (r *Replica) searchLoop() {
	for ok := true; ok; ok = wait(r.ctx, time.After(searchInterval)) {
		var calls sync.WaitGroup
		for _, address := range r.searchAddresses() {
			calls.Go(func() { _, _ = r.call(r.ctx, address, purposeProbe) })
		}
		calls.Wait()
		r.mu.Lock()
		if !r.founding.hasSearched {
			r.founding.hasSearched = true
			if len(r.members.Members) == 1 && r.election.promisedUntil == 0 { // a sole node may campaign as soon as it has tried all bootstrap addresses
				r.election.campaignAt = 0
				r.tick()
			}
		}
		r.unlock()
	}
}

func (r *Replica) searchAddresses() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := []string{r.addressOf(r.self)}
	if r.founding.hasSearched {
		if r.leading == nil {
			return nil
		}
		for _, m := range r.members.Members {
			known = append(known, r.addressOf(m))
		}
	}
	return slices.DeleteFunc(slices.Clone(r.bootstrap), func(a string) bool { return slices.Contains(known, a) })
}

package classic

import (
	"bytes"
	"cmp"
	"slices"
	"unicode/utf16"
)

// protocol is an assignment strategy that a member supports, with the member's metadata for it.
type protocol struct {
	name     string
	metadata []byte
	tags     string // unknown tagged fields; if they change, the protocol has changed, as in Kafka
}

// protocolsOf returns the protocols of a JoinGroup request. They share the request's memory. If several protocols have
// the same name, it returns only the first of them.
func protocolsOf(r Join) []protocol {
	ps := make([]protocol, 0, len(r.Protocols))
	seen := make(map[string]bool, len(r.Protocols))
	for _, p := range r.Protocols {
		if !seen[p.Name] {
			seen[p.Name] = true
			ps = append(ps, protocol{p.Name, p.Metadata, string(p.UnknownTags.AppendEach(nil))})
		}
	}
	return ps
}

// cloned copies the protocols' metadata out of the request's memory, so that a member can keep it.
func cloned(ps []protocol) []protocol {
	for i := range ps {
		ps[i].metadata = bytes.Clone(ps[i].metadata)
	}
	return ps
}

func sameProtocols(a, b []protocol) bool {
	return slices.EqualFunc(a, b, func(x, y protocol) bool {
		return x.name == y.name && bytes.Equal(x.metadata, y.metadata) && x.tags == y.tags
	})
}

func (g *Group) countSupport(mb *member, by int) {
	for _, p := range mb.protocols {
		if g.support[p.name] += by; g.support[p.name] == 0 {
			delete(g.support, p.name)
		}
	}
}

// supports reports whether one of the protocols ps is supported by all members. It accepts any protocol if the members were
// loaded from a record, because their other protocols are unknown. removeIncompatible then decides after they have joined again.
func (g *Group) supports(protocolType string, ps []protocol) bool {
	if g.state == empty {
		return protocolType != "" && len(ps) > 0
	}
	if g.isFromRecord {
		return protocolType == g.protocolType && len(ps) > 0
	}
	return protocolType == g.protocolType && slices.ContainsFunc(ps, func(p protocol) bool { return g.support[p.name] == len(g.sorted) })
}

// removeIncompatible refuses and removes the members that share no protocol with the others. If it must choose, it keeps existing
// members rather than new ones. Among existing members, and among new ones, it prefers those that support the protocol in the
// group's record.
func (g *Group) removeIncompatible(s *Step) {
	support, kept := map[string]int{}, 0
	keep := func(mb *member) {
		kept++
		for _, p := range mb.protocols {
			support[p.name]++
		}
	}
	var changed, added []*member
	for _, mb := range g.sorted {
		switch {
		case mb.offers(*g.protocol) && !mb.isNew:
			keep(mb)
		case !mb.isNew:
			changed = append(changed, mb)
		case mb.offers(*g.protocol):
			added = slices.Insert(added, 0, mb)
		default:
			added = append(added, mb)
		}
	}
	for _, mb := range slices.Concat(changed, added) {
		if slices.ContainsFunc(mb.protocols, func(p protocol) bool { return support[p.name] == kept }) {
			keep(mb)
			continue
		}
		g.replyToJoin(s, mb, JoinError(inconsistentGroupProtocol, ""))
		g.remove(s, mb, "had no assignor in common with the others")
	}
}

func (mb *member) offers(name string) bool {
	return slices.ContainsFunc(mb.protocols, func(p protocol) bool { return p.name == name })
}

// vote returns the protocol of the next generation. Each member votes for its first protocol that all members support.
// If several protocols have the same number of votes, vote selects the first one in the order of a Java HashMap, like
// Kafka.
func (g *Group) vote() string {
	votes := map[string]int{}
	for _, mb := range g.sorted {
		for _, p := range mb.protocols {
			if g.support[p.name] == len(g.sorted) {
				votes[p.name]++
				break
			}
		}
	}
	buckets := uint32(16)
	for 4*len(votes) > 3*int(buckets) {
		buckets *= 2
	}
	var best string
	most := 0
	for name, n := range votes {
		if c := cmp.Or(cmp.Compare(n, most), cmp.Compare(bucket(best, buckets), bucket(name, buckets)), cmp.Compare(best, name)); c > 0 {
			best, most = name, n
		}
	}
	return best
}

// bucket returns the index of a string's bucket in a Java HashMap.
func bucket(s string, buckets uint32) uint32 {
	var h uint32
	for _, r := range s {
		if r >= 0x10000 {
			hi, lo := utf16.EncodeRune(r)
			h = 31*h + uint32(hi)
			r = lo
		}
		h = 31*h + uint32(r)
	}
	return (h ^ h>>16) & (buckets - 1)
}

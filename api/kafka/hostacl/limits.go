package hostacl

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
)

// Client is a client that has logged in through kcoord.
type Client struct {
	Principal string        // empty if the broker does not name it
	Addr      net.Addr      // where the client has connected from
	Via       net.Addr      // where kcoord connects to the broker from
	Broker    access.Broker // the client's own connection
}

// Limits are the rights that a client lacks at its address because of ACLs for hosts. A nil Limits denies nothing.
type Limits struct {
	set        *Set
	addr, via  netip.Addr
	principals []string       // the client is one of them
	causes     map[right]*ACL // for each right that the client lacks on some name
}

// LimitsOf returns nil if the broker's decisions hold for a client. It may ask the broker whether the client is a super user.
func (s *Set) LimitsOf(c Client) (*Limits, error) {
	l := &Limits{set: s, addr: ipOf(c.Addr), via: ipOf(c.Via), principals: []string{c.Principal}, causes: map[right]*ACL{}}
	if l.addr == l.via {
		return nil, nil
	}
	if c.Principal == "" {
		l.principals = slices.DeleteFunc(slices.Sorted(maps.Keys(s.ofPrincipal)), func(p string) bool { return !l.gainsAny(p) })
	}
	for _, principal := range l.principals {
		l.addCauses(principal)
	}
	if len(l.causes) == 0 {
		return nil, nil
	}
	if isSuperUser, err := s.isSuperUser(c); isSuperUser || err != nil {
		return nil, err
	}
	return l, nil
}

func ipOf(addr net.Addr) netip.Addr {
	at, _ := netip.ParseAddrPort(addr.String()) // no ACL names an address of another network
	return at.Addr().Unmap()
}

func (l *Limits) addCauses(principal string) {
	for _, a := range l.set.of(principal) {
		if a.Host == wildcard {
			continue
		}
		for _, r := range a.rights() {
			if _, cause := l.set.decide(principal, l.addr, r, a.sample()); cause != nil {
				l.causes[r] = cause
			}
		}
	}
}

// superUserProbes has a right that kcoord can test for each type of resource. The cluster comes first, because a grant there
// is the least likely to be newer than the set.
var superUserProbes = []struct {
	right
	probe access.Right
}{
	{right{cluster, clusterAction}, access.ClusterAction},
	{right{topic, write}, access.TopicWrite},
	{right{group, read}, access.GroupRead},
	{right{txn, write}, access.TxnWrite},
}

// isSuperUser reports whether the broker ignores the ACLs for a client. Brokers hide super.users. But only a super user has a
// right on a resource that has ACLs, if none of them grants that right.
func (s *Set) isSuperUser(c Client) (bool, error) {
	principals := []string{c.Principal}
	if c.Principal == "" {
		principals = slices.Collect(maps.Keys(s.ofPrincipal))
	}
	for _, p := range superUserProbes {
		for _, a := range s.all {
			if a.resource == p.resource && !slices.ContainsFunc(principals, func(who string) bool { return s.grantsAnywhere(who, p.right, a.sample()) }) {
				return access.Allowed(c.Broker, p.probe, a.sample())
			}
		}
	}
	return false, nil
}

func (s *Set) grantsAnywhere(principal string, r right, name string) bool {
	for a := range s.matching(principal, r, name) {
		if !a.IsDenial {
			return true
		}
	}
	return false
}

// Restricts reports whether the client lacks an operation on some resources of a type.
func (l *Limits) Restricts(resource kmsg.ACLResourceType, op kmsg.ACLOperation) bool {
	return l != nil && l.causes[right{resource, op}] != nil
}

// Denies reports whether the client lacks an operation on one resource.
func (l *Limits) Denies(resource kmsg.ACLResourceType, op kmsg.ACLOperation, name string) bool {
	return l.Restricts(resource, op) && l.onName(need{right: right{resource, op}}, name) != nil
}

// onName returns the ACL because of which the client lacks a need on one resource, or nil.
func (l *Limits) onName(n need, name string) *ACL {
	for _, principal := range l.principals {
		if _, cause := l.set.decideNeed(principal, l.addr, n, name); cause != nil {
			return cause
		}
	}
	return nil
}

// onAll returns the ACL because of which the broker would list a resource that the client must not see, or nil.
func (l *Limits) onAll(n need) *ACL {
	for _, principal := range l.principals {
		if cause := l.gains(principal, n); cause != nil {
			return cause
		}
	}
	return nil
}

// gains returns an ACL because of which kcoord's address meets a need on some name, and the client's does not.
func (l *Limits) gains(principal string, n need) *ACL {
	for _, name := range l.set.samples(principal, n.resource) {
		_, cause := l.set.decideNeed(principal, l.addr, n, name)
		if isAllowed, _ := l.set.decideNeed(principal, l.via, n, name); isAllowed && cause != nil {
			return cause
		}
	}
	return nil
}

func (l *Limits) gainsAny(principal string) bool {
	for resource, all := range operations {
		if slices.ContainsFunc(all, func(op kmsg.ACLOperation) bool { return l.gains(principal, need{right: right{resource, op}}) != nil }) {
			return true
		}
	}
	return false
}

// allowsSome reports whether the client certainly has a right on at least one name.
func (l *Limits) allowsSome(r right) bool {
	return !slices.ContainsFunc(l.principals, func(principal string) bool {
		return !slices.ContainsFunc(l.set.samples(principal, r.resource), func(name string) bool {
			isAllowed, _ := l.set.decide(principal, l.addr, r, name)
			return isAllowed
		})
	})
}

// samples returns names of a type. The ACLs of the principal treat every other name like one of these.
func (s *Set) samples(principal string, resource kmsg.ACLResourceType) []string {
	names := []string{pattern{resource: resource, name: wildcard}.sample()}
	for _, a := range s.of(principal) {
		if a.resource == resource {
			names = append(names, a.sample())
		}
	}
	return names
}

// decideNeed is like decide, but also accepts the need's operation on the cluster.
func (s *Set) decideNeed(principal string, addr netip.Addr, n need, name string) (isAllowed bool, cause *ACL) {
	if isAllowed, cause = s.decide(principal, addr, n.right, name); isAllowed || n.orOnCluster == 0 {
		return isAllowed, cause
	}
	isAllowed, onCluster := s.decide(principal, addr, right{cluster, n.orOnCluster}, access.Cluster)
	if isAllowed || cause == nil {
		return isAllowed, onCluster
	}
	return false, cause
}

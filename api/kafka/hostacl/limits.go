package hostacl

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	brokers "github.com/kcoord/kcoord/internal/cluster"
)

// Client is a client that has logged in through kcoord.
type Client struct {
	Principal string        // empty if the broker does not name it
	Addr      net.Addr      // where the client has connected from
	Via       net.Addr      // where kcoord connects to the broker from
	Broker    access.Broker // the client's own connection

	Versions *kmsg.ApiVersionsResponse // the broker's API versions; if nil, the client is refused while the ACLs are unknown

	IsAtSidecar bool // brokers and other nodes of kcoord connect to this port too
}

// Limits are the rights that a client lacks at its address because of ACLs for hosts. A nil Limits denies nothing.
type Limits struct {
	set        *Set
	addr, via  netip.Addr
	principals []string       // the client's principal; if isUnnamed, each principal in the ACLs that has a right at kcoord's address but not at the client's
	causes     map[right]*ACL // for each right that the client lacks on some resource, a responsible ACL

	isUnnamed       bool // the broker does not name the client's principal
	isOpenByDefault bool // the broker allows everything on resources without ACLs
	hasZooKeeper    bool
}

// LimitsOf returns the limits that kcoord must enforce for a client, or nil if the broker's own checks are enough. It may test
// some rights on the client's connection.
func (s *Set) LimitsOf(c Client) (*Limits, error) {
	l := &Limits{set: s, addr: ipOf(c.Addr), via: ipOf(c.Via), principals: []string{c.Principal}, causes: map[right]*ACL{}, isUnnamed: c.Principal == ""}
	if l.addr == l.via {
		return nil, nil
	}
	if s.unknown != nil {
		return s.limitsWhileUnknown(c)
	}
	if l.isUnnamed {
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
	l.hasZooKeeper = brokers.MaxVersion(c.Versions, kmsg.LeaderAndISR) >= 0
	var err error
	if l.isOpenByDefault, err = s.isOpenByDefault(c.Broker); err != nil {
		return nil, err
	}
	return l, nil
}

// limitsWhileUnknown refuses the client, with two exceptions. A sidecar applies the last known ACLs to a client with
// CLUSTER_ACTION, so replication goes on. And a client that may read the ACLs gets the limits that they give it, so an
// administrator can repair kcoord's account.
func (s *Set) limitsWhileUnknown(c Client) (_ *Limits, err error) {
	var isBroker bool
	if c.IsAtSidecar {
		if isBroker, err = access.Allowed(c.Broker, access.ClusterAction, access.Cluster); err != nil {
			return nil, err
		}
	}
	refusal := fmt.Errorf("%w: %w", ErrUnknown, s.unknown)
	// A failed read ends the connection, so a broker tries one only if kcoord has no ACLs that admit it.
	if isBroker && s.lastKnown.digest != 0 {
		var l *Limits
		if l, refusal = s.lastKnown.limitsOfBroker(c); !errors.Is(refusal, ErrRefused) {
			return l, refusal
		}
	}
	if c.Versions != nil {
		if read, err := Read(c.Broker, c.Versions); err == nil {
			return read.LimitsOf(c)
		} else if !errors.Is(err, brokers.ErrHiddenACLs) {
			return nil, err
		}
	}
	if isBroker && s.lastKnown.IsEmpty() {
		return nil, nil
	}
	return nil, refusal
}

// limitsOfBroker is like LimitsOf, but refuses a client that lacks CLUSTER_ACTION at its own address.
func (s *Set) limitsOfBroker(c Client) (*Limits, error) {
	l, err := s.LimitsOf(c)
	if l.Denies(cluster, clusterAction, access.Cluster) {
		return nil, fmt.Errorf("%w: %s", ErrRefused, l.causes[right{cluster, clusterAction}])
	}
	return l, err
}

// ErrUnknown means that kcoord refuses a client because the ACLs cannot be read. Errors wrap it.
var ErrUnknown = errors.New("an ACL may refuse the client at its address")

func ipOf(addr net.Addr) netip.Addr {
	at, _ := netip.ParseAddrPort(addr.String()) // an address that is not an IP address becomes invalid, and matches no host
	return at.Addr().Unmap()
}

// addCauses decides once for each pattern, and not for each ACL, because each decision reads the ACLs of all hosts.
func (l *Limits) addCauses(principal string) {
	for p := range patternsIn(l.set.of(principal)) {
		for _, op := range operations[p.resource] {
			r := right{p.resource, op}
			if _, cause := l.decide(principal, l.addr, r, p.sample()); cause != nil {
				l.causes[r] = cause
			}
		}
	}
}

// probes lists the rights that kcoord may test to recognize a super user, who has a right even if the ACLs refuse it. An ordinary
// user would pass the test too if the right was granted after kcoord read the ACLs. Such a new grant is least likely for
// CLUSTER_ACTION, so that right comes first.
var probes = []struct {
	right
	probe access.Right
}{
	{right{cluster, clusterAction}, access.ClusterAction},
	{right{topic, write}, access.TopicWrite},
	{right{group, read}, access.GroupRead},
	{right{txn, write}, access.TxnWrite},
	{right{topic, read}, access.TopicRead},
}

// isSuperUser reports whether the broker ignores the ACLs for a client. Brokers hide super.users, so kcoord tests a right
// that the ACLs refuse at every address. Only a super user passes that test. If there is no such right, the result is false.
//
// A right that the ACLs refuse only at Client.Via proves nothing, because a NAT may give kcoord another address.
func (s *Set) isSuperUser(c Client) (bool, error) {
	principals := []string{c.Principal}
	if c.Principal == "" {
		principals = slices.Collect(maps.Keys(s.ofPrincipal))
	}
	for _, p := range probes {
		for named := range patternsIn(s.all) {
			if named.resource == p.resource && !slices.ContainsFunc(principals, func(who string) bool { return s.mayAllow(who, p.right, named.sample()) }) {
				return access.Allowed(c.Broker, p.probe, named.sample())
			}
		}
	}
	return false, nil
}

// mayAllow reports whether the principal may have a right at some address: an ACL grants the right for some host, and no ACL
// denies it for all hosts.
func (s *Set) mayAllow(principal string, r right, name string) (hasGrant bool) {
	for a := range s.matching(principal, r, name) {
		if a.IsDenial && a.Host == wildcard {
			return false
		}
		hasGrant = hasGrant || !a.IsDenial
	}
	return hasGrant
}

// isOpenByDefault reports whether the broker has allow.everyone.if.no.acl.found=true. It tests a resource without ACLs.
func (s *Set) isOpenByDefault(b access.Broker) (bool, error) {
	for _, p := range probes {
		if name := (pattern{resource: p.resource, name: wildcard}).sample(); !s.hasACLs(p.resource, name) {
			return access.Allowed(b, p.probe, name)
		}
	}
	return false, nil
}

// Restricts reports whether the client lacks an operation on some resources of a type.
func (l *Limits) Restricts(resource kmsg.ACLResourceType, op kmsg.ACLOperation) bool {
	return l != nil && l.causes[right{resource, op}] != nil
}

// Denies reports whether the client lacks an operation on one resource.
func (l *Limits) Denies(resource kmsg.ACLResourceType, op kmsg.ACLOperation, name string) bool {
	return l.Restricts(resource, op) && l.onName(need{right: right{resource, op}}, name) != nil
}

// onName checks whether the client has a needed right on one resource. It returns the host-specific ACL that withholds the right,
// or nil.
func (l *Limits) onName(n need, name string) *ACL {
	for _, principal := range l.principals {
		if _, cause := l.decideNeed(principal, l.addr, n, name); cause != nil {
			return cause
		}
	}
	return nil
}

// onAll checks a right for a request whose response may list resources that the request does not name. If the broker could list a
// resource that the client must not see, onAll returns the responsible ACL. Otherwise it returns nil.
func (l *Limits) onAll(n need) *ACL {
	for _, principal := range l.principals {
		if cause := l.gains(principal, n); cause != nil {
			return cause
		}
	}
	return nil
}

// gains looks for a resource on which the principal has a right at kcoord's address, but not at the client's address. It returns
// the responsible ACL, or nil.
func (l *Limits) gains(principal string, n need) *ACL {
	for _, name := range l.set.samples(principal, n.resource) {
		_, cause := l.decideNeed(principal, l.addr, n, name)
		if isAllowed, _ := l.decideNeed(principal, l.via, n, name); isAllowed && cause != nil {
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
			isAllowed, _ := l.decide(principal, l.addr, r, name)
			return isAllowed
		})
	})
}

// samples returns representative resource names of a type. The principal's ACLs treat any other name like one of the samples.
func (s *Set) samples(principal string, resource kmsg.ACLResourceType) []string {
	names := []string{pattern{resource: resource, name: wildcard}.sample()}
	for p := range patternsIn(s.of(principal)) {
		if p.resource == resource {
			names = append(names, p.sample())
		}
	}
	return names
}

// decide is like Set.decide, with two additions. It allows everything on a resource without ACLs if the broker does. And if the
// client's principal is unknown, it leaves CLUSTER_ACTION to the broker, because the client may itself be a broker.
func (l *Limits) decide(principal string, addr netip.Addr, r right, name string) (isAllowed bool, cause *ACL) {
	switch {
	case l.isOpenByDefault && !l.set.hasACLs(r.resource, name):
		return true, nil
	case l.isUnnamed && r == right{cluster, clusterAction}: // the client may be a broker, and principal is only a guess: an ACL for another user must not stop replication
		isAllowed, _ = l.set.decide(principal, l.via, r, name)
		return isAllowed, nil
	}
	return l.set.decide(principal, addr, r, name)
}

// decideNeed is like decide, but it also allows the request if the principal may perform the operation n.orOnCluster on the
// cluster.
func (l *Limits) decideNeed(principal string, addr netip.Addr, n need, name string) (isAllowed bool, cause *ACL) {
	if isAllowed, cause = l.decide(principal, addr, n.right, name); isAllowed || n.orOnCluster == 0 {
		return isAllowed, cause
	}
	isAllowed, onCluster := l.decide(principal, addr, right{cluster, n.orOnCluster}, access.Cluster)
	if isAllowed || cause == nil {
		return isAllowed, onCluster
	}
	return false, cause
}

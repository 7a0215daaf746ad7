package hostacl

import (
	"cmp"
	"errors"
	"hash/maphash"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	brokers "github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/metadataversion"
)

// Set holds all ACLs of a cluster, provided that at least one of them names a host. Otherwise it is empty, and has only their
// digest. A Set never changes.
type Set struct {
	all         []*ACL // sorted
	ofPrincipal map[string][]*ACL
	byPattern   map[indexKey][]*ACL
	patterns    map[pattern]bool // the patterns of all ACLs, even of those whose host matches no address

	longestPrefix int    // in bytes
	digest        uint64 // the sum of the hashes of all ACLs, so their order does not matter

	resources []kmsg.DescribeACLsResponseResource // with hasRanges, the arguments of newSet
	hasRanges bool

	unknown   error // why the ACLs could not be read, or nil
	lastKnown *Set  // set only with unknown; it is itself unknown if the last ACLs named a host, but are lost
}

var digestSeed = maphash.MakeSeed()

// Unknown returns the Set to use if kcoord could not read the ACLs. The Set does not count as empty, because one of the unread
// ACLs may name a host. The argument previous is the Set that was in use until now or before a restart, or nil.
func Unknown(reason error, previous *Set) *Set {
	previous = cmp.Or(previous, &Set{})
	return &Set{unknown: reason, lastKnown: cmp.Or(previous.lastKnown, previous)}
}

// encodedVersion is the version of the DescribeAcls response in the result of Encode.
const encodedVersion = 3

// Encode returns the ACLs in a form that Decode reads: one byte for hasRanges, and a DescribeAcls response. Data folders keep it,
// so the format must not change.
func (s *Set) Encode() []byte {
	return (&kmsg.DescribeACLsResponse{Version: encodedVersion, Resources: s.resources}).AppendTo(kbin.AppendBool(nil, s.hasRanges))
}

// Decode reverses Encode. If the data is empty or incomplete, the ACLs of the result are unknown.
func Decode(data []byte) *Set {
	resp := kmsg.DescribeACLsResponse{Version: encodedVersion}
	if len(data) == 0 || resp.ReadFrom(data[1:]) != nil {
		return &Set{unknown: errLost}
	}
	return newSet(resp.Resources, data[0] != 0)
}

var errLost = errors.New("the data folder lacks the last known ACLs")

type indexKey struct {
	principal string
	pattern
}

// Read asks a broker for its ACLs, which needs DESCRIBE on the cluster. The argument versions is the broker's ApiVersions
// response.
func Read(b access.Broker, versions *kmsg.ApiVersionsResponse) (*Set, error) {
	last := brokers.MaxVersion(versions, kmsg.DescribeACLs)
	if last < 1 {
		return &Set{}, nil
	}
	resources, err := brokers.ListACLs(b.Ask, min(last, 3), kmsg.ACLResourceTypeAny)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	return newSet(resources, matchesRanges(versions)), nil
}

// matchesRanges reports whether a broker understands hosts such as 10.0.0.0/8, as Kafka does since 4.4 (KIP-1276).
func matchesRanges(versions *kmsg.ApiVersionsResponse) bool {
	return slices.ContainsFunc(versions.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
		return f.Name == metadataversion.FeatureName && f.MaxVersion >= metadataversion.V4_4_IV0.Level()
	})
}

func newSet(resources []kmsg.DescribeACLsResponseResource, hasRanges bool) *Set {
	s := &Set{ofPrincipal: map[string][]*ACL{}, byPattern: map[indexKey][]*ACL{}, patterns: map[pattern]bool{}, resources: resources, hasRanges: hasRanges}
	for _, r := range resources {
		p := pattern{r.ResourceType, r.ResourceName, r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed}
		if p.isPrefix {
			s.longestPrefix = max(s.longestPrefix, len(p.name))
		}
		for _, e := range r.ACLs {
			s.patterns[p] = true
			a := &ACL{pattern: p, Principal: e.Principal, Host: e.Host, IsDenial: e.PermissionType == kmsg.ACLPermissionTypeDeny, operation: e.Operation}
			if a.Host != wildcard {
				a.addresses = parseHost(a.Host, hasRanges)
			}
			s.digest += maphash.Comparable(digestSeed, *a)
			if a.Host == wildcard || a.addresses.IsValid() {
				s.all = append(s.all, a)
			}
		}
	}
	if s.WithHosts() == nil {
		return &Set{digest: s.digest}
	}
	slices.SortFunc(s.all, compareACLs)
	for _, a := range s.all {
		key := indexKey{a.Principal, a.pattern}
		s.ofPrincipal[a.Principal], s.byPattern[key] = append(s.ofPrincipal[a.Principal], a), append(s.byPattern[key], a)
	}
	return s
}

func compareACLs(a, b *ACL) int {
	rank := func(is bool) int {
		if is {
			return 1
		}
		return 0
	}
	return cmp.Or(strings.Compare(a.Principal, b.Principal), strings.Compare(a.Host, b.Host), rank(a.IsDenial)-rank(b.IsDenial),
		cmp.Compare(a.resource, b.resource), strings.Compare(a.name, b.name), rank(a.isPrefix)-rank(b.isPrefix), cmp.Compare(a.operation, b.operation))
}

// IsEmpty reports whether it is certain that no ACL names a host.
func (s *Set) IsEmpty() bool { return len(s.all) == 0 && s.unknown == nil }

// WhyUnknown returns the reason why the ACLs could not be read, or nil if they were read.
func (s *Set) WhyUnknown() error { return s.unknown }

// Equal reports whether two sets are known, and have the same ACLs. It also compares the ACLs that name no host.
func (s *Set) Equal(other *Set) bool {
	return s.unknown == nil && other.unknown == nil && s.digest == other.digest
}

// WithHosts returns the ACLs that name a host, sorted by principal and host. It leaves out those that Kafka applies to no address.
func (s *Set) WithHosts() (found []*ACL) {
	for _, a := range s.all {
		if a.Host != wildcard {
			found = append(found, a)
		}
	}
	return found
}

// IsLostAt reports whether a principal would lose rights if it connected from addr. The argument grant is an ACL that gives the
// principal these rights at one host.
func (s *Set) IsLostAt(grant *ACL, addr netip.Addr) bool {
	return slices.ContainsFunc(grant.rights(), func(r right) bool {
		isAllowed, _ := s.decide(grant.Principal, addr, r, grant.sample())
		return !isAllowed
	})
}

// of returns the ACLs that apply to a principal.
func (s *Set) of(principal string) []*ACL {
	return slices.Concat(s.ofPrincipal[principal], s.ofPrincipal[anyUser])
}

// patternsIn returns each pattern of some ACLs once.
func patternsIn(acls []*ACL) iter.Seq[pattern] {
	return func(yield func(pattern) bool) {
		seen := map[pattern]bool{}
		for _, a := range acls {
			if !seen[a.pattern] && !yield(a.pattern) {
				return
			}
			seen[a.pattern] = true
		}
	}
}

// patternsOf returns the patterns that can match a resource.
func (s *Set) patternsOf(resource kmsg.ACLResourceType, name string) iter.Seq[pattern] {
	return func(yield func(pattern) bool) {
		hasMore := yield(pattern{resource, name, false}) && yield(pattern{resource, wildcard, false})
		for n := 1; hasMore && n <= min(len(name), s.longestPrefix); n++ {
			hasMore = yield(pattern{resource, name[:n], true})
		}
	}
}

// hasACLs reports whether a resource has an ACL, for any principal and operation.
func (s *Set) hasACLs(resource kmsg.ACLResourceType, name string) bool {
	for p := range s.patternsOf(resource, name) {
		if s.patterns[p] {
			return true
		}
	}
	return false
}

// matching returns the ACLs that decide a right of a principal on one resource, whatever their hosts.
func (s *Set) matching(principal string, r right, name string) iter.Seq[*ACL] {
	return func(yield func(*ACL) bool) {
		for p := range s.patternsOf(r.resource, name) {
			for _, who := range [...]string{principal, anyUser} {
				for _, a := range s.byPattern[indexKey{who, p}] {
					if a.covers(r.operation) && !yield(a) {
						return
					}
				}
			}
		}
	}
}

// decide reports whether the ACLs give a right to a client at an address: at least one ACL must grant it, and none may deny it.
// The broker sees kcoord's address and not the client's, so it may allow a request that decide refuses. For such a refusal, the
// result cause is the ACL whose host makes the difference. If cause is nil, kcoord can leave the decision to the broker.
func (s *Set) decide(principal string, addr netip.Addr, r right, name string) (isAllowed bool, cause *ACL) {
	var denial, grantElsewhere *ACL
	for a := range s.matching(principal, r, name) {
		switch applies := a.AppliesAt(addr); {
		case a.IsDenial && a.Host == wildcard:
			return false, nil
		case a.IsDenial && applies:
			denial = a
		case a.IsDenial:
		case applies:
			isAllowed = true
		default:
			grantElsewhere = a
		}
	}
	if isAllowed && denial == nil {
		return true, nil
	}
	return false, cmp.Or(denial, grantElsewhere)
}

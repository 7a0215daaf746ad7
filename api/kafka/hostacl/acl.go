package hostacl

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/internal/net/clienthost"
)

const (
	topic   = kmsg.ACLResourceTypeTopic
	group   = kmsg.ACLResourceTypeGroup
	txn     = kmsg.ACLResourceTypeTransactionalId
	cluster = kmsg.ACLResourceTypeCluster
	token   = kmsg.ACLResourceTypeDelegationToken
	user    = kmsg.ACLResourceTypeUser

	read            = kmsg.ACLOperationRead
	write           = kmsg.ACLOperationWrite
	create          = kmsg.ACLOperationCreate
	remove          = kmsg.ACLOperationDelete
	alter           = kmsg.ACLOperationAlter
	describe        = kmsg.ACLOperationDescribe
	clusterAction   = kmsg.ACLOperationClusterAction
	describeConfigs = kmsg.ACLOperationDescribeConfigs
	alterConfigs    = kmsg.ACLOperationAlterConfigs
	idempotentWrite = kmsg.ACLOperationIdempotentWrite
	createTokens    = kmsg.ACLOperationCreateTokens
	describeTokens  = kmsg.ACLOperationDescribeTokens
)

// operations has the operations that Kafka checks on each type of resource.
var operations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	topic:   {read, write, create, remove, alter, describe, describeConfigs, alterConfigs},
	group:   {read, remove, describe, describeConfigs, alterConfigs},
	txn:     {write, describe},
	cluster: {create, remove, alter, describe, clusterAction, describeConfigs, alterConfigs, idempotentWrite},
	token:   {describe},
	user:    {createTokens, describeTokens},
}

// right is an operation on a type of resource.
type right struct {
	resource  kmsg.ACLResourceType
	operation kmsg.ACLOperation
}

const (
	wildcard = "*"
	anyUser  = "User:*"
)

// ACL is one of the brokers' ACLs.
type ACL struct {
	pattern
	Principal string
	Host      string
	IsDenial  bool

	operation kmsg.ACLOperation
	addresses netip.Prefix // the addresses that Host matches; not valid if Host is the wildcard
}

// pattern selects resources.
type pattern struct {
	resource kmsg.ACLResourceType
	name     string
	isPrefix bool
}

// sample returns a resource name that matches this pattern, but does not match any narrower pattern.
func (p pattern) sample() string {
	switch {
	case p.resource == cluster:
		return access.Cluster
	case p.isPrefix, p.name == wildcard:
		return p.name + "~kcoord"
	}
	return p.name
}

// AppliesAt reports whether the ACL applies to a client with this address.
func (a *ACL) AppliesAt(addr netip.Addr) bool {
	return a.Host == wildcard || a.addresses.Contains(addr.Unmap().WithZone(""))
}

// covers reports whether the ACL applies to an operation. A grant can imply another operation, as READ implies DESCRIBE, but a
// denial never does.
func (a *ACL) covers(op kmsg.ACLOperation) bool {
	switch has := a.operation; {
	case has == op, has == kmsg.ACLOperationAll:
		return true
	case a.IsDenial:
		return false
	case op == describe:
		return has == read || has == write || has == remove || has == alter
	default:
		return op == describeConfigs && has == alterConfigs
	}
}

// rights returns the rights that the ACL grants or denies.
func (a *ACL) rights() (all []right) {
	for _, op := range operations[a.resource] {
		if a.covers(op) {
			all = append(all, right{a.resource, op})
		}
	}
	return all
}

// Right describes the operation and the resources, such as `READ on topic "orders"`.
func (a *ACL) Right() string {
	noun := strings.ReplaceAll(strings.ToLower(a.resource.String()), "_", " ")
	switch {
	case a.resource == cluster:
		return fmt.Sprintf("%s on the cluster", a.operation)
	case a.isPrefix:
		noun += " prefix"
	}
	return fmt.Sprintf("%s on %s %q", a.operation, noun, a.name)
}

func (a *ACL) String() string {
	if a.IsDenial {
		return fmt.Sprintf("an ACL denies %s %s from host %s", a.Principal, a.Right(), a.Host)
	}
	return fmt.Sprintf("an ACL allows %s %s only from host %s", a.Principal, a.Right(), a.Host)
}

var leadingZeros = regexp.MustCompile(`\b0+(\d)`)

// parseHost returns the addresses that the host of an ACL matches. The result is not valid if it matches none. Kafka compares
// a single address as text, so it ignores host names and abbreviated IPv6 addresses.
func parseHost(host string, hasRanges bool) netip.Prefix {
	if hasRanges && strings.Contains(host, "/") {
		addresses, _ := netip.ParsePrefix(leadingZeros.ReplaceAllString(host, "$1")) // not valid after an error
		return addresses
	}
	host, _, _ = strings.Cut(host, "%")
	addr, err := netip.ParseAddr(host)
	if err != nil || clienthost.Of(&net.TCPAddr{IP: addr.AsSlice()}) != "/"+host {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(addr, addr.BitLen())
}

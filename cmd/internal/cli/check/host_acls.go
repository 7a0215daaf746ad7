package check

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/hostacl"
)

// hostACLs lists each ACL that names a host, and says how its effect changes behind kcoord. The effect changes because the broker
// sees kcoord's address for all clients.
func (c *checker) hostACLs(context.Context) {
	set, err := hostacl.Read(c.conn, c.conn.Versions)
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		if c.config.Authorize || c.config.AuthorizesIfNeeded() {
			c.add(Fail, "kcoord's account lacks Describe on the cluster, so it cannot read the ACLs. One of them may refuse a host, so kcoord would refuse the clients from other addresses than its own.")
		}
		return
	case err != nil:
		c.add(Warn, "The broker's ACLs cannot be read (%s). If the authorizer has rules for hosts, they apply to kcoord's address, so enforce them with a firewall.", ShortError(err))
		return
	case set.IsEmpty():
		if c.hasAuthorizer {
			c.add(OK, "No ACL depends on a client's host.")
		}
		return
	}
	type finding struct {
		subject, effect string
		level           Level
	}
	own := c.conn.LocalIP
	if c.config.TakesPort { // once the broker listens at the upstream address, kcoord's connections will come from the IP of that address
		own = netip.MustParseAddrPort(c.config.Listeners[0].Upstream.Servers[0]).Addr() // config has validated it
	}
	var findings []finding
	rights := map[finding][]string{}
	for _, a := range set.WithHosts() {
		verb := "allow"
		if a.IsDenial {
			verb = "deny"
		}
		f := finding{fmt.Sprintf("ACLs %s %q from host %s", verb, a.Principal, a.Host), c.effectOf(set, a, own), Warn}
		if c.unmoved != nil && (a.IsDenial && a.AppliesAt(own) || !a.IsDenial && set.IsLostAt(a, own)) {
			f.level = Fail // stop kcoord init: this ACL would lock clients out once kcoord takes over the broker's port
		}
		if rights[f] == nil {
			findings = append(findings, f)
		}
		rights[f] = append(rights[f], a.Right())
	}
	for _, f := range findings {
		c.add(f.level, "%s: %s. %s", f.subject, strings.Join(rights[f], ", "), f.effect)
	}
	if !c.conn.Serves(kmsg.CreateDelegationToken) {
		c.add(Warn, "This broker does not tell kcoord a client's user name. So kcoord applies each user's ACLs for hosts to all clients that log in. Upgrade to Kafka 3.6 or later.")
	}
}

// effectOf says how an ACL works differently behind kcoord.
func (c *checker) effectOf(set *hostacl.Set, a *hostacl.ACL, own netip.Addr) string {
	const refusal = "For most requests, kcoord closes the connection instead of returning Kafka's error."
	switch {
	case !c.config.Authorize && !c.config.AuthorizesIfNeeded():
		return "With authorization.enable=false, kcoord ignores the host. Remove that setting."
	case a.IsDenial && a.AppliesAt(own):
		return fmt.Sprintf("The broker sees every client of this kcoord at %s, so it denies this to all hosts. Use a firewall or another user instead.", own)
	case !a.IsDenial && set.IsLostAt(a, own) && c.config.TakesPort:
		return fmt.Sprintf("The moved broker sees every client at %s, so it refuses these clients on its listeners for clients. Add the same ACLs for that address. kcoord then refuses the other hosts.", own)
	case !a.IsDenial && set.IsLostAt(a, own):
		return fmt.Sprintf("The broker sees every client of this kcoord at %s, so it refuses these clients. Add the same ACLs for the address of each kcoord, "+
			"once all of them run this version. kcoord then refuses the other hosts.", own)
	case a.IsDenial:
		return "kcoord refuses these operations to clients on that host. " + refusal
	case a.Principal == c.principal:
		return "This is kcoord's account, which also connects through the other sidecars. So it needs these rights from the address of each kcoord."
	}
	return "kcoord refuses these operations to clients on hosts that no ACL allows. " + refusal
}

package controller

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"syscall"

	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

var (
	errNeedsTLS = errors.New("a quorum needs mutual TLS unless it is on loopback: set quorum.ssl.keystore.location and quorum.ssl.truststore.location")
	errNoNode   = errors.New("the other side is not a node of the quorum")
)

// checkAddress refuses non-loopback addresses unless TLS is on. The host name is already resolved.
func (p *Port) checkAddress(_, address string, _ syscall.RawConn) error {
	if at, err := netip.ParseAddrPort(address); p.options.TLS == nil && (err != nil || !at.Addr().IsLoopback()) {
		return errNeedsTLS
	}
	return nil
}

// SetNodes replaces Options.Nodes for new connections.
func (p *Port) SetNodes(principals []string) { p.nodes.Store(&principals) }

// checkNode returns an error unless the other side of a connection may act as a node. With TLS, the handshake must be complete.
func (p *Port) checkNode(conn net.Conn) error {
	secure, hasTLS := conn.(*ssl.Conn)
	if !hasTLS {
		if !localuser.IsSupported && !p.options.Authorize { // systems such as macOS cannot identify the user, and are only for trials such as the demo
			return nil
		}
		_, err := localuser.Operator(conn)
		if errors.Is(err, localuser.ErrUnknown) {
			return fmt.Errorf("the other side has not accepted the connection, or has closed it (%w)", err)
		} else if err != nil {
			return fmt.Errorf("%w: run all nodes as the same user, or set quorum.ssl.* (%w)", errNoNode, err)
		}
		return nil
	}
	peer := secure.Peer()
	if peer == nil {
		return fmt.Errorf("%w: it has no certificate from an authority in quorum.ssl.truststore.location", errNoNode)
	}
	nodes, principal, own := *p.nodes.Load(), ssl.Principal(peer), p.options.TLS.Certificate()
	hasOwnSubject := peer.Equal(own) || len(peer.Subject.Names) > 0 && principal == ssl.Principal(own)
	hasListedURI := slices.ContainsFunc(peer.URIs, func(u *url.URL) bool { return slices.Contains(nodes, "URI:"+u.String()) })
	if slices.Contains(nodes, principal) || hasListedURI || len(nodes) == 0 && (hasOwnSubject || !p.options.Authorize) {
		return nil
	}
	return fmt.Errorf("%w: if %q is a node, add it to quorum.node.principals", errNoNode, principal)
}

//go:build helm && linux

package pods

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// resolvConf returns the file that the kubelet writes for the pods of a namespace.
func resolvConf(namespace string) string {
	return fmt.Sprintf("search %s.svc.cluster.local svc.cluster.local cluster.local\nnameserver %s\noptions ndots:5\n", namespace, router)
}

// zone has the addresses of each full name.
type zone map[string][]string

// dnsServer answers with the zone of a while ago, as a cache in a cluster can. This includes names that did not exist.
type dnsServer struct {
	staleFor time.Duration

	mu      sync.Mutex
	changes []zoneChange
	answers int
}

type zoneChange struct {
	at   time.Time
	zone zone
}

func startDNS(t *testing.T, first zone, staleFor time.Duration) *dnsServer {
	conn, err := net.ListenPacket("udp", router+":53")
	rig.Check(t, err)
	t.Cleanup(func() { conn.Close() })
	s := &dnsServer{staleFor: staleFor, changes: []zoneChange{{zone: first}}}
	go func() {
		buf := make([]byte, 4096)
		for {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buf[:n]) == nil && len(m.Questions) == 1 {
				s.answer(&m)
				reply, _ := m.Pack()
				conn.WriteTo(reply, from)
			}
		}
	}()
	return s
}

func (s *dnsServer) publish(z zone) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes = append(s.changes, zoneChange{time.Now(), z})
}

// answer turns a query into its response. The order of the addresses rotates.
func (s *dnsServer) answer(m *dnsmessage.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.changes) > 1 && time.Since(s.changes[1].at) > s.staleFor {
		s.changes = s.changes[1:]
	}
	q := m.Questions[0]
	m.Response, m.Authoritative, m.RecursionAvailable, m.Additionals = true, true, true, nil
	addresses := s.changes[0].zone[strings.ToLower(strings.TrimSuffix(q.Name.String(), "."))]
	if len(addresses) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	} else if q.Type == dnsmessage.TypeA {
		s.answers++
		for i := range addresses {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(addresses[(i+s.answers)%len(addresses)]).As4()},
			})
		}
	}
}

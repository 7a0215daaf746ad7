//go:build kafka

package survival

import (
	"regexp"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var loopbackAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// moveToHosts gives each broker a host, before anything starts. Each node joins the coordinator with its index, so a fault
// of a host hits the same broker with and without kcoord. All listeners keep their ports. The admin API has no tokens, so it
// stays on the host's loopback.
func (s *workload) moveToHosts() {
	var oldAndNew []string
	move := func(addresses string, to rig.Host) {
		for _, old := range loopbackAddress.FindAllString(addresses, -1) {
			oldAndNew = append(oldAndNew, old, to.IP+":"+portOf(old))
		}
	}
	s.hosts = map[*rig.Broker]rig.Host{}
	for _, b := range s.Brokers {
		host := s.network.AddHost()
		s.hosts[b], b.Wrapper = host, host.Wrapper()
		for _, l := range b.Listeners() {
			move(l.Address, host)
			move(l.Advertised, host)
		}
	}
	for _, n := range s.nodes() {
		host := s.hosts[s.BrokerOf(n)]
		n.Wrapper = host.Wrapper()
		for _, name := range []string{"listen", "gateway.listen", "quorum.listen", "http"} {
			move(n.Settings[name], host)
		}
	}
	s.replaceAddresses(strings.NewReplacer(oldAndNew...).Replace)
	rig.SecureQuorum(s.t, s.nodes())
}

func (s *workload) replaceAddresses(replace func(string) string) {
	replaceIn := func(settings rig.Settings) {
		for name, value := range settings {
			settings[name] = replace(value)
		}
	}
	for _, b := range s.Brokers {
		b.Direct = rig.Address(replace(string(b.Direct)))
		replaceIn(b.Settings)
		for _, l := range b.Listeners() {
			l.Address, l.Advertised = replace(l.Address), replace(l.Advertised)
		}
	}
	for _, n := range s.nodes() {
		n.Address = rig.Address(replace(string(n.Address)))
		replaceIn(n.Settings)
	}
}

func portOf(address string) string {
	_, port, _ := strings.Cut(address, ":")
	return port
}

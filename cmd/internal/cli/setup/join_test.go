package setup

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
)

func (s *site) inquire(_ context.Context, q config.Quorum, _ string) (*quorumsetup.Running, error) {
	s.asked = q.BootstrapServers
	if s.quorum == nil {
		return nil, quorumsetup.ErrNoQuorum
	}
	return s.quorum, nil
}

func (s *site) runQuorum(brokerGroups string, voters ...int32) {
	s.quorum = &quorumsetup.Running{Voters: voters}
	s.quorum.Inherited = map[string]string{"broker.groups": brokerGroups, "broker.transactional.ids": ""}
}

// The machine is the first of --nodes, which would begin a quorum if there were none.
func TestMachineJoinsRunningQuorum(t *testing.T) {
	for name, tc := range map[string]struct {
		join, wantsVote bool
		brokerGroups    string
		voters          []int32
	}{
		"a new broker":             {join: true, voters: []int32{2, 3, 4}},
		"a replaced voter":         {join: true, voters: []int32{1, 2, 3}, wantsVote: true},
		"a voter is missing":       {join: true, voters: []int32{2, 3}, wantsVote: true},
		"the brokers coordinate":   {join: true, voters: []int32{2, 3, 4}, brokerGroups: "connect-.*"},
		"a name like a secret":     {join: true, voters: []int32{2, 3, 4}, brokerGroups: "token=.*"},
		"the first command, again": {voters: []int32{1, 2, 3}, wantsVote: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.options.Join = tc.join
			s.runQuorum(tc.brokerGroups, tc.voters...)
			s.mustInit()
			c := s.load()
			if got := quorumsetup.Inherited(c)["broker.groups"]; got != tc.brokerGroups || c.BrokerTxns != nil || c.Quorum.AutoJoin != tc.wantsVote {
				t.Errorf("broker.groups is %q, broker.transactional.ids %v, and auto-join %v", got, c.BrokerTxns, c.Quorum.AutoJoin)
			}
			if !strings.Contains(fmt.Sprint(s.calls), "--no-initial-controllers") || !s.isRunning || fmt.Sprint(s.asked) != "[kafka2.example.com:9096 kafka3.example.com:9096]" {
				t.Errorf("init has asked %q, and has run %q", s.asked, s.calls)
			}
			s.quorum, s.options.Join = nil, false
			if plan, _, err := s.changesNothing(); err != nil {
				t.Errorf("a second run: %v\n%s", err, plan)
			}
		})
	}
}

func TestStoppedBrokerDoesNotStartBeforeItsMove(t *testing.T) {
	s := newSite(t)
	s.options.Join, s.options.Nodes, s.isBrokerStopped = true, s.options.Nodes[:2], true
	s.runQuorum("", 2, 3, 4)
	_, next := s.mustInit()
	if !s.isRunning || !s.isTied || strings.Contains(fmt.Sprint(s.calls), "check") || !strings.Contains(next, "systemctl start broker.service") || !strings.Contains(s.startBroker(), movedListeners) {
		t.Errorf("init has run %q, and says:\n%s", s.calls, next)
	}
	if plan, _, err := s.changesNothing(); err != nil {
		t.Errorf("a second run: %v\n%s", err, plan)
	}
}

func TestOnlyMarkedCertificatesAdmitLaterMachines(t *testing.T) {
	s := newSite(t)
	admitsLaterMachines := func() bool {
		s.mustInit()
		return slices.Contains(s.load().Quorum.NodePrincipals, "URI:"+nodeName)
	}
	if admitsLaterMachines() {
		t.Error("an authority that marks no nodes admits them")
	}
	const host = "kafka1.example.com"
	c := s.ca.Sign(s, &x509.Certificate{Subject: pkix.Name{CommonName: host}, DNSNames: []string{host}, URIs: []*url.URL{{Scheme: "urn", Opaque: "kcoord:node"}}})
	write(t, s.root+"/home/operator/node.pem", read(t, c.Keystore))
	if !admitsLaterMachines() || !strings.Contains(read(t, "../../../../examples/production/certificates.sh"), "URI:"+nodeName+`"`) {
		t.Error("a certificate from certificates.sh does not admit later machines")
	}
}

package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/wait"
)

// failedChecks is the one list of the checks whose result can change while kcoord runs. The commands check, status and wait show
// it, and so does the metric kcoord_needs_attention. It sends no request.
func (s *server) failedChecks() (all []*adminpb.FailedCheck) {
	add := func(kind, text string) {
		if text != "" {
			all = append(all, &adminpb.FailedCheck{Kind: kind, Text: validUTF8(text)})
		}
	}
	if err := s.portMistake(); err != nil {
		add(health.BrokerSettingsCheck, err.Error())
	}
	if problems := s.fileProblems.Load(); problems != nil {
		for _, problem := range *problems {
			add(health.StoreCheck, problem)
		}
	}
	if s.ownsTxnIDs() {
		add(health.VerificationCheck, s.bypassedVerification())
	}
	if !s.config.WatchesOnly {
		add(health.RightCheck, s.upstream.MissingRights())
	}
	if a := s.ownBroker.answer(); a.isDenied && a.Static != nil {
		add(health.RightCheck, "kcoord's account has lost the right DescribeConfigs on the cluster, so kcoord cannot follow the broker's settings")
	}
	return all
}

// bypassedVerification describes a broker that verifies transactions without asking kcoord, or returns "".
func (s *server) bypassedVerification() string {
	const format = "broker %d has %s=true, so it refuses the records of kcoord's transactions%s: set it to false with kafka-configs%s"
	if f := s.layout.Facts(); f != nil {
		if verifier, bypassed, exists := f.BypassedVerification(); exists {
			return fmt.Sprintf(format, verifier, sidecars.VerificationKey,
				fmt.Sprintf(" (the listener for replication of broker %d does not lead through its sidecar)", bypassed), ", or follow kcoord check")
		}
	} else if s.isGateway() {
		values := s.brokerSettings.Latest().Values
		for _, id := range slices.Sorted(maps.Keys(values)) {
			if values[id][sidecars.VerificationKey] == "true" && slices.Contains(s.upstream.Live(), id) {
				return fmt.Sprintf(format, id, sidecars.VerificationKey, "", "")
			}
		}
	}
	return ""
}

// censusInterval is the shortest time between two counts of the transactional ids, because a count visits each id.
const censusInterval = 3 * time.Second

// watchTxnIDs keeps s.hasTxnIDs up to date until ctx ends. It counts only while the brokers' verification bypasses kcoord.
func (s *server) watchTxnIDs(ctx context.Context) {
	for wait.Sleep(ctx, censusInterval) == nil {
		s.hasTxnIDs.Store(s.bypassedVerification() != "" && len(s.nodes.txnStats().Census) > 0)
	}
}

// ownsTxnIDs reports whether kcoord coordinates transactional ids although the verification bypasses it. Without such ids, a
// bypass is a normal step of a roll-out.
func (s *server) ownsTxnIDs() bool {
	if q := s.quorum; q != nil && q.Role().Node == nil {
		i, _, ok := q.leadersInfo()
		return ok && i.HasTxnIDs
	}
	return s.hasTxnIDs.Load()
}

//go:build kafka && full

package oldbrokers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const leaveAll = "broker.groups: .*\nbroker.transactional.ids: .*\n"

// site has the operator's steps.
type site struct {
	*rig.Site
	t      *testing.T
	config string // the YAML file of all kcoords
}

func newSite(t *testing.T, layout *rig.Site) *site {
	s := &site{Site: layout, t: t, config: filepath.Join(t.TempDir(), "kcoord.yaml")}
	rig.Check(t, os.WriteFile(s.config, []byte(leaveAll), 0o600))
	for _, n := range s.Kcoord.Nodes {
		n.Flags = []string{"--config", s.config, "--properties", s.BrokerOf(n).PropertiesFile()}
	}
	return s
}

func (s *site) startKcoord() {
	for _, n := range slices.Backward(s.Kcoord.Nodes) { // the first node's format waits for the others
		if len(s.Kcoord.Nodes) > 1 {
			n.Settings["quorum.auto.join.enable"] = "true"
			n.Format("--auto")
		}
		n.Start()
	}
}

func (s *site) reload(settings string) {
	rig.Check(s.t, os.WriteFile(s.config, []byte(settings), 0o600))
	for _, n := range s.Kcoord.Nodes {
		before := len(n.Log())
		rig.Check(s.t, n.Signal(syscall.SIGHUP))
		rig.Await(s.t, "the new settings", func() bool { return strings.Contains(n.Log()[before:], "broker.transactional.ids") })
	}
}

// run repeats a command with the settings of a kcoord until it succeeds.
func (s *site) run(args ...string) (out string) {
	s.t.Helper()
	rig.Retry(s.t, "a command", func() (err error) {
		out, err = rig.Run(s.t, s.Node().WithSettings(args...)...)
		return err
	})
	return out
}

func (s *site) check() { s.t.Log(s.run("check")) }

// admin repeats an admin command until it succeeds.
func (s *site) admin(args ...string) (out string) {
	s.t.Helper()
	rig.Retry(s.t, "an admin command", func() (err error) {
		out, err = s.Node().Admin(args...)
		return err
	})
	return out
}

// awaitRefusal repeats an admin command until it fails with a text. The command must not succeed.
func (s *site) awaitRefusal(text string, args ...string) {
	s.t.Helper()
	rig.Retry(s.t, "the refusal "+text, func() error {
		out, err := s.Node().Admin(args...)
		if err == nil {
			s.t.Fatalf("%s has succeeded:\n%s", args, out)
		}
		if all := strings.Join(strings.Fields(fmt.Sprint(out, err)), " "); !strings.Contains(all, text) {
			return errors.New(all)
		}
		return nil
	})
}

func (s *site) awaitOwner(owner, kind string, names ...string) {
	s.t.Helper()
	rig.Retry(s.t, "the owner "+owner, func() error {
		out := s.admin(kind, "list", "--owner", owner)
		for _, name := range names {
			if !slices.Contains(strings.Fields(out), name) {
				return fmt.Errorf("%s is not in:\n%s", name, out)
			}
		}
		return nil
	})
}

func (s *site) restart(b *rig.Broker) {
	b.Stop()
	b.Start()
	rig.Retry(s.t, "all replicas to be in sync", func() error { return checkInSync(b) })
}

// moveInAndOut follows docs/coordinator/adoption.md. While kcoord coordinates, it restarts the given brokers, and then the last one.
func (s *site) moveInAndOut(restarted ...*rig.Broker) {
	apps := startApps(s.t, s.Site, s.Bootstrap()...)
	s.reload("")
	apps.advance()
	apps.restartCopier()
	s.awaitOwner("broker", "txns", copier)
	s.awaitOwner("broker", "groups", readers, copiers)
	apps.initProducer("newcomer")
	s.awaitOwner("kcoord", "txns", "newcomer")

	s.admin("groups", "take", readers, "--yes")
	s.admin("txns", "take", ".*", "--yes")
	apps.restartCopier()
	s.awaitOwner("kcoord", "txns", copier)
	s.admin("groups", "take", ".*", "--yes")
	apps.advance()

	for i, b := range append(restarted, s.Brokers[len(s.Brokers)-1]) {
		s.restart(b)
		apps.advance()
		for _, n := range s.Kcoord.Nodes {
			apps.createTopic(n.Address, fmt.Sprintf("new-%d-%d", i, n.ID))
		}
	}
	s.awaitOwner("kcoord", "groups", readers, copiers)

	s.reload(leaveAll)
	s.admin("groups", "give-back", ".*", "--yes")
	s.admin("txns", "give-back", "newcomer", "--now", "--yes")
	s.admin("txns", "give-back", ".*", "--yes")
	apps.restartCopier()
	s.awaitOwner("broker", "txns", copier, "newcomer")
	s.awaitOwner("broker", "groups", readers, copiers)
	apps.stopAndCheck()
	s.checkNoRefusals()
}

func (s *site) checkNoRefusals() {
	for _, n := range s.Kcoord.Nodes {
		if strings.Contains(n.Log(), "kcoord does not serve") {
			s.t.Errorf("%s has refused a request", n)
		}
	}
}

func checkInSync(b *rig.Broker) error {
	resp, err := rig.Ask[*kmsg.MetadataResponse](b.Direct, &kmsg.MetadataRequest{Version: 4})
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("%s-%d has only %v in sync", *topic.Topic, p.Partition, p.ISR)
			}
		}
	}
	return err
}

package setup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/properties"
)

const movedListeners = "\nlisteners=CLIENT://127.0.0.1:19093,INTERNAL://127.0.0.1:19091,CONTROLLER://:9090\n"

// startBroker returns the settings with which the broker starts, or the reason why it does not start.
func (s *site) startBroker() string {
	os.Remove(pathsBelow(s.root).movedCopy)
	if err := BeforeBroker(s.Context(), s.machine(), io.Discard); err != nil {
		return "refused: " + err.Error()
	}
	return read(s.T, firstFile(pathsBelow(s.root).movedCopy, s.options.Properties))
}

func TestBrokerMovesOnceTheQuorumHasHadALeader(t *testing.T) {
	s := newSite(t)
	s.mustInit()
	original := read(t, s.options.Properties)
	if got := s.startBroker(); got != original {
		t.Errorf("without a leader, the broker starts with:\n%s", got)
	}
	for _, s.hasLeader = range []bool{true, false} {
		if got := s.startBroker(); !strings.HasPrefix(got, original) || !strings.Contains(got, movedListeners) || read(t, s.options.Properties) != original {
			t.Errorf("the broker starts with:\n%s", got)
		}
	}
	if mode := s.files()["/run/kcoord-broker.properties"]; !strings.HasPrefix(mode, "-r-------- ") {
		t.Errorf("other users can read the broker's passwords: %.10s", mode)
	}
}

func TestToolRewritesTheBrokersFile(t *testing.T) {
	s := newSite(t)
	s.hasLeader = true
	s.mustInit()
	original := read(t, s.options.Properties)
	for _, text := range []string{original + "num.io.threads=4", original + "num.io.threads=4\\", strings.ReplaceAll(original, "\n", "\r\n")} {
		write(t, s.options.Properties, text)
		got := s.startBroker()
		entries, _ := properties.Parse(got)
		isMoved := slices.ContainsFunc(entries, func(e properties.Entry) bool { return "\n"+e.Key+"="+e.Value+"\n" == movedListeners })
		if !strings.HasPrefix(got, text) || !isMoved {
			t.Errorf("the broker starts with:\n%s", got)
		}
	}

	write(t, s.options.Properties, strings.NewReplacer("CONTROLLER://:9090", "CONTROLLER://:9090,MORE://:9099", "CONTROLLER:PLAINTEXT", "CONTROLLER:PLAINTEXT,MORE:PLAINTEXT").Replace(original))
	if got := s.startBroker(); !strings.HasPrefix(got, "refused: listeners in ") || !strings.Contains(got, "kcoord init") {
		t.Errorf("with another listener: %s", got)
	}
	s.isBrokerStopped = true
	s.mustInit()
	if got := s.startBroker(); !strings.Contains(got, "MORE://127.0.0.1:19099") || !slices.Contains(s.calls, "systemctl restart kcoord.service") {
		t.Errorf("init has run %q, and the broker starts with:\n%s", s.calls, got)
	}
}

// With its old settings, kcoord would admit clients without a login, or cut the broker off.
func TestBrokerNeverStartsWithListenersThatKcoordLacks(t *testing.T) {
	for _, change := range [][2]string{
		{"CLIENT:PLAINTEXT", "CLIENT:SASL_PLAINTEXT"}, {"CLIENT:PLAINTEXT", "CLIENT:SSL"},
		{"inter.broker.listener.name=INTERNAL", "inter.broker.listener.name=CLIENT"}, {"kafka1.example.com:9093", "kafka1:9093"},
	} {
		s := newSite(t)
		s.hasLeader = true
		original := strings.Replace(read(t, s.options.Properties), "CLIENT:SASL_SSL", "CLIENT:PLAINTEXT", 1)
		changed := strings.Replace(original, change[0], change[1], 1)
		expect := func(text string, starts bool) {
			t.Helper()
			write(t, s.options.Properties, text)
			if got := s.startBroker(); strings.HasPrefix(got, "refused") == starts {
				t.Errorf("with %s, the broker's start gives:\n%s", change[1], got)
			}
		}
		write(t, s.options.Properties, original)
		s.mustInit()
		expect(original, true)
		expect(changed, false)
		if _, _, err := s.changesNothing(); !strings.Contains(fmt.Sprint(err), "stop the broker") {
			t.Errorf("beside the running broker: %v", err)
		}
		s.isBrokerStopped, s.failing = true, "restart"
		if _, _, err := s.init(); err == nil {
			t.Errorf("with %s, init has not restarted kcoord", change[1])
		}
		expect(changed, false)
		expect(original, false)
		write(t, s.options.Properties, changed)
		s.failing = ""
		s.mustInit()
		expect(changed, true)
		expect(original, false)
	}
}

// leaveReplication sets the site up as release 0.8.0 did: kcoord has only the clients' port, and the operator has appended the lines.
func (s *site) leaveReplication(ownSettings string, isEdited bool) {
	s.bind("enabled")
	at := pathsBelow(s.root)
	text := strings.NewReplacer(
		",INTERNAL://0.0.0.0:9091", "", ",INTERNAL://kafka1.example.com:9091", "", ",INTERNAL:PLAINTEXT", "", "\nlistener.name.client.", "\n", "\nlistener.name.internal.", "\n#",
	).Replace(read(s.T, at.own(settingsFile))) + ownSettings
	r, _ := readRecord(at)
	r.Lines[0].Move = "CLIENT://127.0.0.1:19093,INTERNAL://:9091,CONTROLLER://:9090"
	r.Listeners = nil
	if !isEdited {
		r.add(file{path: at.own(settingsFile), content: []byte(text)})
	}
	r.add(file{path: at.own(moveFile), content: []byte(moveText(r.Lines))})
	saved, _ := json.Marshal(r)
	write(s, at.own(recordFile), string(saved))
	write(s, at.own(settingsFile), text)
	write(s, at.own(moveFile), moveText(r.Lines))
	s.appendTo(s.options.Properties, moveText(r.Lines))
	os.Remove(at.units + "/broker.service.d/kcoord-move.conf")
}

func TestInstallationGetsTheListenerForReplication(t *testing.T) {
	for own, isEdited := range map[string]bool{"broker.groups: .*\n": false, "# mine\ntransaction.offset.commit.legacy.groups: billing=allow\n": true} {
		s := newSite(t)
		original := read(t, s.options.Properties)
		s.leaveReplication(own, isEdited)
		_, next := s.mustInit()
		c, text := s.load(), read(t, s.root+"/etc/kcoord/kcoord.yaml")
		if len(c.Listeners) != 2 || c.Warnings != nil || c.Listeners[0].SSL.KeystorePassword != "STORE-SECRET" || fmt.Sprint(c.Listeners[1].Upstream.Servers) != "[127.0.0.1:19091]" ||
			c.Listeners[1].Upstream.Protocol != "PLAINTEXT" || !strings.Contains(text, own) {
			t.Errorf("kcoord has the warnings %q, and the settings:\n%s", c.Warnings, text)
		}
		if !slices.Contains(s.calls, "systemctl restart kcoord.service") || !strings.Contains(next, "restart one broker at a time") {
			t.Errorf("init has run %q, and says:\n%s", s.calls, next)
		}
		for _, text := range []string{read(t, s.options.Properties), original} { // with and without the appended lines
			write(t, s.options.Properties, text)
			s.brokerProperties = ""
			if plan, _, err := s.changesNothing(); err != nil || !strings.Contains(s.startBroker(), movedListeners) {
				t.Errorf("a second run: %v\n%s%s", err, plan, s.startBroker())
			}
		}
	}
}

// The sidecar must not report the limit of server.properties, which the move lifts for loopback.
func TestSidecarSeesTheLinesOfTheMove(t *testing.T) {
	s := newSite(t)
	s.appendTo(s.options.Properties, "max.connections.per.ip=10\n")
	s.mustInit()
	file, err := s.load().ReadBrokersFile()
	if err := cmp.Or(err, (config.OwnBroker{File: file}).CompareLimits(s.load().Listeners[0], true)); err != nil {
		t.Error(err)
	}
}

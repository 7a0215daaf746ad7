//go:build kafka && full

package adoption

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var withoutMirror = rig.Settings{"offsets.mirror.enable": "false", "group.max.session.timeout.ms": "3600000"}

func (m *mirrored) move(verb, pattern string) {
	m.t.Helper()
	rig.Retry(m.t, "groups "+verb, func() error {
		_, err := m.Admin("groups", verb, pattern, "--yes")
		return err
	})
}

func TestGiveBackDeletesTheCopyOfADeletedGroup(t *testing.T) {
	m := startMirroredWith(t, withoutMirror)
	m.commit(m.direct, 500)
	m.move("take", m.name)
	_, err := m.Admin("groups", "delete", m.name, "--yes")
	rig.Check(t, err)
	plan, err := m.Admin("groups", "give-back", m.name, "--dry-run")
	rig.Expect(t, fmt.Sprint(plan, err), "the group was deleted")
	m.await(m.direct, 500)
	m.move("give-back", m.name+".*")
	m.await(m.direct)
	m.await(m.through)
}

func TestGiveBackOfTheGroupWithoutAName(t *testing.T) {
	m := startMirroredWith(t, withoutMirror)
	offsets := kadm.Offsets{m.name: {0: {Topic: m.name, At: 9, LeaderEpoch: -1}}}
	rig.Retry(t, "a commit", func() error { return m.through.CommitAllOffsets(t.Context(), "", offsets) })
	m.move("give-back", "^$")
	if got, err := m.direct.FetchOffsets(t.Context(), ""); got[m.name][0].At != 9 {
		t.Errorf("the broker has %v, %v", got, err)
	}
}

func TestGiveBackOfAMemberThatTheBrokerWouldRefuse(t *testing.T) {
	m := startMirroredWith(t, withoutMirror)
	member := m.Franz(t, kgo.ConsumerGroup(m.name), kgo.ConsumeTopics(m.name), kgo.SessionTimeout(time.Hour))
	rig.Await(t, "a member", func() bool { _, generation := member.GroupMetadata(); return generation > 0 })
	out, err := m.Admin("groups", "give-back", m.name, "--yes")
	rig.Expect(t, fmt.Sprint(out, err), "raise the broker's group.max.session.timeout.ms")
}

//go:build kafka

package survival

import (
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestNewProtocolAfterDowngrade needs no Java. After the downgrade, groups get their epochs from the clock.
func TestNewProtocolAfterDowngrade(t *testing.T) {
	dev := rig.Dev(t)
	kcoord, topic, producer := rig.Alone(dev.Dev), dev.NewTopic(), dev.Direct.Franz(t)
	written := int64(0)
	consume := func(group string) {
		rig.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
		written++
		a := apps.App{Library: "librdkafka", Kind: "consumer", Bootstrap: kcoord.Seeds(), Name: group, Input: topic}
		member := rig.Background(t, group, a.Command(t))
		kcoord.AwaitOffsets(group, topic, 1, written)
		rig.Check(t, member.Signal(syscall.SIGTERM))
		rig.Await(t, "the member to leave", func() bool { return !member.Runs() })
		if strings.Contains(member.Log(), "error:") {
			t.Errorf("the member of group %s has reported an error", group)
		}
	}
	consume("old")
	kcoord.Admin("downgrade", "--to", "3.9", "--force")
	kcoord.Admin("upgrade", "--to", "4.4", "--yes")
	consume("old")
	consume("new")
}

//go:build helm && full && linux

package pods

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRecovery follows "Back up and recover" in docs/operate/kubernetes.md. The pods have other numbers of shards than the
// maintenance pod, which has no settings.
func TestRecovery(t *testing.T) {
	withRelease(t, time.Second, func(q quorum) {
		const shards = "settings.offsets.topic.num.partitions=7"
		q.apply(shards)
		q.start(0, 1, 2)
		q.check()

		// The survivor is the leader, because it has all earlier commits. Pod 0 must then join it.
		q.retry("the handover", func() error {
			_, err := q.pods[0].exec("/kcoord quorum transfer 2")
			return err
		})
		saved := q.client.count()
		survivor := q.check()
		q.crash(0, 1, 2)
		id := q.maintain(survivor, "/kcoord quorum recover --yes")
		q.client.forgetAfter(saved)
		q.deleteClaims((survivor+1)%3, (survivor+2)%3)
		q.apply(shards, "quorum.clusterId="+id)
		q.start(0, 1, 2)
		q.check()

		saved = q.client.count()
		_, err := q.pods[1].exec("/kcoord backup save /var/lib/kcoord/backup")
		rig.Check(t, err)
		backup, err := os.ReadFile(filepath.Join(q.claimsOf(1), "data/backup"))
		rig.Check(t, err)
		q.crash(0, 1, 2)
		q.deleteClaims(0, 1, 2)
		makeDir(t, filepath.Join(q.claimsOf(0), "data/lost+found"), 0o700)
		writeFile(t, filepath.Join(q.claimsOf(0), "data/backup"), string(backup), 0o644)
		id = q.maintain(0, "/kcoord backup restore /var/lib/kcoord/backup --set quorum.node.id=0")
		q.client.forgetAfter(saved)
		q.apply(shards, "quorum.clusterId="+id)
		q.start(2, 1, 0)
		q.check()
	})
}

var newQuorum = regexp.MustCompile(`new quorum ([\w-]{22})\.`)

// maintain runs a command on the volume of a stopped pod, with only the image's settings. It returns the id of the
// new quorum.
func (q quorum) maintain(ordinal int, command string) string {
	p := &pod{podTemplate: q.set.Spec.Template, link: q.network.connect(ordinal), name: "maintenance", dir: q.t.TempDir()}
	defer q.network.disconnect(p.link)
	writeFile(q.t, filepath.Join(p.dir, "etc/hosts"), "", 0o644)
	writeFile(q.t, filepath.Join(p.dir, "etc/resolv.conf"), resolvConf(namespace), 0o644)
	c := p.Spec.Containers[0]
	c.Env = nil
	p.main = q.resolve(p, c, q.prepareVolumes(p))
	out, err := p.exec(command)
	rig.Check(q.t, err)
	id := newQuorum.FindStringSubmatch(out)
	if id == nil {
		q.t.Fatalf("%s names no new quorum: %s", command, out)
	}
	return id[1]
}

// forgetAfter keeps only the first acknowledged commits.
func (c *client) forgetAfter(count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledged = c.acknowledged[:count]
}

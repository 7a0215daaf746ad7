//go:build kafka && full

package findings

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// app is a group, and the program that uses it.
type app struct {
	group    string
	route    *route
	topics   []string
	host     *host
	program  string
	settings rig.Settings
	size     int // the number of instances; 0 if a connector uses the group

	accident *accident // optional
	rescuer  *observer // undoes the accident

	instances []string // client ids, the oldest first
	starts    int
	startup   excuse
	isHarmed  atomic.Bool // the accident has begun, so findings may be true
}

// hasMembers is false for assign(), and for the group that MirrorMaker writes.
func (a *app) hasMembers() bool { return a.program != "assign" && a.program != "mirror" }

// startInstance starts a program with a new client id.
func (a *app) startInstance(program string) error {
	a.starts++
	id := fmt.Sprint(a.group, "-", a.starts)
	a.instances = append(a.instances, id)
	words := []string{"start", id, program, strings.Join(a.topics, ","), "bootstrap.servers=" + a.route.address, "client.id=" + id}
	for name, value := range a.settings {
		words = append(words, name+"="+strings.ReplaceAll(value, "$ID", id))
	}
	return a.host.run(words...)
}

// scale starts instances, or stops the oldest ones.
func (a *app) scale(size int) (err error) {
	for err == nil && len(a.instances) > size {
		err = a.host.run("stop", a.instances[0])
		a.instances = a.instances[1:]
	}
	for err == nil && len(a.instances) < size {
		err = a.startInstance(a.program)
	}
	return err
}

// roll replaces one instance after the other.
func (a *app) roll(ctx context.Context) error {
	for range a.size {
		if err := cmp.Or(a.scale(a.size-1), a.scale(a.size)); err != nil {
			return err
		}
		if err := a.awaitProgress(ctx); err != nil {
			return err
		}
	}
	return nil
}

type partition struct {
	topic  string
	number int32
}

type position struct {
	offset   int64
	epoch    int32
	metadata string
}

type positions map[partition]position

// positions asks the group's coordinator.
func (a *app) positions(ctx context.Context) (positions, error) {
	offsets, err := a.route.admin.FetchOffsets(ctx, a.group)
	all := positions{}
	offsets.Each(func(o kadm.OffsetResponse) {
		all[partition{o.Topic, o.Partition}] = position{o.At, o.LeaderEpoch, o.Metadata}
	})
	return all, cmp.Or(err, offsets.Error())
}

func (r *route) ends(ctx context.Context, topics []string) (map[partition]int64, error) {
	listed, err := r.admin.ListEndOffsets(ctx, topics...)
	ends := map[partition]int64{}
	listed.Each(func(o kadm.ListedOffset) { ends[partition{o.Topic, o.Partition}] = o.Offset })
	if err == nil && len(ends) != len(topics)*partitions {
		err = fmt.Errorf("the topics %v have the ends %v", topics, ends)
	}
	return ends, cmp.Or(err, listed.Error())
}

// awaitProgress waits until the group has committed, in each partition, a record that does not exist yet.
func (a *app) awaitProgress(ctx context.Context) error {
	topics := a.topics
	switch a.program {
	case "connect": // the groups of its connectors show its progress
		return nil
	case "streams":
		topics = append(slices.Clip(topics), a.group+"-values-repartition")
	}
	var ends map[partition]int64
	err := within(patience, func() (err error) {
		ends, err = a.route.ends(ctx, topics)
		return err
	})
	if err != nil {
		return fmt.Errorf("the topics of group %s: %w", a.group, err)
	}
	return within(patience, func() error {
		committed, err := a.positions(ctx)
		if err != nil {
			return fmt.Errorf("the offsets of group %s: %w", a.group, err)
		}
		for p, end := range ends {
			if committed[p].offset <= end {
				return fmt.Errorf("group %s has not passed %v: it is at %v", a.group, ends, committed)
			}
		}
		return nil
	})
}

//go:build linux

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/test/rig"
)

// mirror compares two kcoords that differ only in the mirror. Its backlog outlasts the other server's short turns, so
// it works at its full rate during all of its own.
func (b *bench) mirror() {
	upstream := b.startUpstream()
	start := func(name, enable string) *server {
		n := b.newKcoord(upstream)
		n.Settings["offsets.mirror.enable"] = enable
		n.Start()
		n.AwaitReady()
		return &server{name: name, address: n.Address, processes: []process{n}}
	}
	servers := []*server{start("mirror off", "false"), start("mirror on", "true")}

	short := *b // differences of a few percent need many short turns
	short.rounds, short.turn = 15*b.rounds, b.turn*2/5

	short.report(servers, short.commitLoad(b.partitions[0], 0))

	rig.Retry(b.t, "a mirrored offset", func() error {
		group := newGroup(fmt.Sprintf(nameFormat, short.names), 0).name // the last prefix is that of the second server
		offset, err := upstream.Direct.Offset(group, topic)
		if err == nil && offset < 0 {
			err = fmt.Errorf("the broker has no offset of %s", group)
		}
		return err
	})
}

// awaitMirror waits until the broker has all commits, as long as the mirror makes progress.
func (b *bench) awaitMirror(s *server) {
	const metric = "kcoord_mirror_waiting_groups"
	for waiting := b.metric(s, metric); waiting > 0; {
		before := waiting
		rig.Await(b.t, "the mirror", func() bool {
			time.Sleep(b.turn / 2) // scrapes take CPU
			waiting = b.metric(s, metric)
			return waiting < before
		})
	}
}

const mirrorRateKey = "offsets.mirror.groups.per.second"

// limitMirror keeps the mirror's rate from rising. It does not restart kcoord, which would forget the pace of the groups.
func (b *bench) limitMirror(s *server) {
	if s.isKafka {
		return
	}
	file := s.kcoord.Flags[slices.Index(s.kcoord.Flags, "--properties")+1]
	b.check(os.WriteFile(file, []byte(mirrorRateKey+"=250\n"), 0o600))
	b.check(s.kcoord.Signal(syscall.SIGHUP))
	rig.Await(b.t, "the reload of "+s.name, func() bool { return strings.Contains(s.kcoord.Log(), "SIGHUP: "+mirrorRateKey) })
}

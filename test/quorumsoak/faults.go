//go:build linux

package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/internal/rawclient"
)

// faults lists the faults by name. Each one starts on a healthy quorum, and undoes its damage before it returns.
var faults = map[string]func(*soakRun, *node){
	"kill":          (*soakRun).crash,
	"shutdown":      (*soakRun).shutDown,
	"pause":         (*soakRun).pause,
	"power-failure": (*soakRun).failPower,
	"full-disk":     (*soakRun).runOutOfSpace,
	"slow-disk":     (*soakRun).slowDownDisk,
	"stalled-disk":  (*soakRun).stallDisk,
	"wiped-disk":    (*soakRun).wipeDisk,
	"partition":     (*soakRun).isolate,
	"cut-link":      func(s *soakRun, n *node) { s.partition([]*node{n}, s.others(n)[:1], "") },
	"cut-outgoing":  func(s *soakRun, n *node) { s.partition([]*node{n}, s.others(n), "") },
	"cut-incoming":  func(s *soakRun, n *node) { s.partition(s.others(n), []*node{n}, "") },
	// TCP soon stalls in both directions if one direction loses its packets. Behind a firewall, the connections that
	// the node opens keep working.
	"firewall":    func(s *soakRun, n *node) { s.partition(s.others(n), []*node{n}, "ipproto tcp dport "+quorumPort) },
	rollbackFault: (*soakRun).rollBack,
}

// rollbackFault loses data on purpose, so it runs only on request.
const rollbackFault = "rollback"

// chooseFaults returns the faults of a comma-separated list, or the default ones.
func chooseFaults(list string) ([]string, error) {
	all := slices.Sorted(maps.Keys(faults))
	if list == "" {
		return slices.DeleteFunc(all, func(name string) bool { return name == rollbackFault }), nil
	}
	names := strings.Split(list, ",")
	for _, name := range names {
		if faults[name] == nil {
			return nil, fmt.Errorf("unknown fault %q: use %s", name, strings.Join(all, ", "))
		}
	}
	return names, nil
}

// hold lets a fault last for a random time. The other nodes must acknowledge commits meanwhile.
func (s *soakRun) hold() {
	began := time.Now()
	s.offsets.awaitCommits()
	logf("  commits continue after %s", time.Since(began).Round(time.Millisecond))
	sleep(s.ctx, time.Duration(300+s.random.IntN(1500))*time.Millisecond)
	s.offsets.awaitCommits()
}

func (s *soakRun) crash(n *node) {
	s.kill(n)
	s.hold()
	s.start(n)
}

func (s *soakRun) shutDown(n *node) {
	s.stop(n)
	s.hold()
	s.start(n)
}

// pause stops a node twice. The first pause ends at about the time of the election.
func (s *soakRun) pause(n *node) {
	n.signal(syscall.SIGSTOP)
	sleep(s.ctx, time.Duration(200+s.random.IntN(500))*time.Millisecond)
	n.signal(syscall.SIGCONT)
	s.offsets.awaitCommits()
	n = s.awaitHealthy()
	n.signal(syscall.SIGSTOP)
	s.hold()
	n.signal(syscall.SIGCONT)
}

// failPower hits all nodes at once. One node returns late, so the others must have synced all acknowledged commits.
func (s *soakRun) failPower(late *node) {
	s.kill(s.voters...)
	for _, n := range s.voters {
		s.loseUnsyncedWrites(n)
	}
	s.start(s.others(late)...)
	s.hold()
	s.start(late)
}

// runOutOfSpace sends large commits until the node exits, because pebble has allocated space in advance.
func (s *soakRun) runOutOfSpace(n *node) {
	n.expectExit()
	noise := make([]byte, 3000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	metadata := base64.StdEncoding.EncodeToString(noise)
	large := rawclient.CommitRequest("large", "", -1, offsetsTopic, 0, offsetsPartitions, 1, &metadata)
	s.await(n.String()+" to exit because its disk is full", func() error {
		s.fillDisk(n)
		for range 4 {
			for _, v := range s.voters {
				_ = s.pools[v.id-1].commit(large) // only the leader accepts it
			}
		}
		select {
		case <-n.process.Exited:
			return nil
		default:
			return errors.New("it still runs")
		}
	})
	s.kill(n)
	s.hold()
	s.check(os.Remove(n.filler()))
	s.start(n)
}

func (s *soakRun) slowDownDisk(n *node) {
	for range 10 {
		s.controlDisk(n, freezeDisk)
		sleep(s.ctx, time.Duration(20+s.random.IntN(300))*time.Millisecond)
		s.controlDisk(n, thawDisk)
		sleep(s.ctx, 5*time.Millisecond)
	}
}

func (s *soakRun) stallDisk(n *node) {
	s.controlDisk(n, freezeDisk)
	defer s.controlDisk(n, thawDisk)
	s.hold()
}

func (s *soakRun) wipeDisk(n *node) {
	s.kill(n)
	s.check(os.RemoveAll(n.data))
	s.hold()
	s.remove(n)
	s.join(n)
}

func (s *soakRun) isolate(n *node) {
	defer s.drop([]*node{n}, s.others(n), "")()
	s.partition(s.others(n), []*node{n}, "")
}

func (s *soakRun) partition(from, to []*node, selector string) {
	defer s.drop(from, to, selector)()
	s.hold()
}

func (s *soakRun) rollBack(*node) {
	s.kill(s.voters...)
	for _, n := range s.voters {
		s.run("cp", "-a", n.data, n.data+".old")
	}
	s.start(s.voters...)
	s.hold()
	s.kill(s.voters...)
	for _, n := range s.voters {
		s.check(os.RemoveAll(n.data))
		s.check(os.Rename(n.data+".old", n.data))
	}
	s.start(s.voters...)
}

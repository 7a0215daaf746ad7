//go:build kafka

package quorumsoak

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// command is a task of an operator. It first does what the docs demand, such as stopping the consumers. So a schedule
// may have commands in any order.
type command struct {
	run          func(o *operations, target string)
	targets      []string
	weight       int  // in random schedules
	survivesLoss bool // its right outcome is known even if kcoord loses its data meanwhile
}

// workerIDs is the target that stands for the workers' transactional ids.
const workerIDs = workerGroup + "-ids"

var commands = map[string]command{
	"move":              {(*operations).move, slices.Concat(services, jobs, []string{workerGroup, workerIDs}), 36, true},
	"move-now":          {(*operations).moveNow, []string{workerIDs}, 2, false},
	"start":             {func(o *operations, job string) { o.group(job).start() }, jobs, 6, true},
	"reset":             {(*operations).reset, jobs, 8, false},
	"undo":              {(*operations).undo, jobs, 6, false},
	"delete":            {(*operations).delete, jobs, 3, false},
	"recreate":          {func(o *operations, job string) { o.recreate(job, o.release) }, jobs, 2, true},
	"recreate-and-move": {(*operations).recreateAndMove, jobs, 2, true},
	"version":           {(*operations).version, nil, 3, false},
}

// move takes a name or gives it back, whichever is possible.
func (o *operations) move(target string) {
	if slices.Contains(jobs, target) && o.awaitOwners()[target] == "" {
		o.group(target).start()
	}
	switch all := o.awaitOwners(); {
	case target == workerIDs && all.hasIDs(kcoord):
		o.moveIDs(broker)
	case target == workerIDs:
		o.moveIDs(kcoord)
	case all[target] == kcoord:
		o.moveGroup(target, broker)
	default:
		o.moveGroup(target, kcoord)
	}
}

// moveGroup returns when a group has a new owner, or no longer exists. A success must be true.
func (o *operations) moveGroup(group string, to owner) {
	if group != workerGroup && o.group(group).isRunning() {
		defer o.group(group).Feed(150 * time.Millisecond)()
	}
	rig.Retry(o.t, "groups "+to.verb()+" "+group, func() error {
		if group == workerGroup && to == kcoord && !o.awaitOwners().hasIDs(kcoord) {
			o.moveIDs(kcoord)
			return errors.New("the transactional ids had to move first")
		}
		isInterrupted := o.strike != nil
		_, err := o.tryOnce("groups", to.verb(), group, "--yes")
		switch now := o.awaitOwners()[group]; {
		case now == to || now == "":
			return nil
		case err == nil && !isInterrupted:
			o.t.Fatalf("groups %s has succeeded, but %s still owns %s", to.verb(), now, group)
		}
		return errors.Join(err, errors.New("the group has not moved"))
	})
}

// lateInit is part of the reason with which `txns give-back` is refused for two minutes.
const lateInit = "an earlier InitProducerId of kcoord has no answer"

// moveIDs moves the workers' transactional ids. It returns false if a late request forbids that for now.
func (o *operations) moveIDs(to owner, flags ...string) (hasMoved bool) {
	rig.Retry(o.t, "txns "+to.verb(), func() error {
		if to == broker && o.awaitOwners()[workerGroup] == kcoord {
			o.moveGroup(workerGroup, broker)
			return errors.New("the group had to move first")
		}
		out, err := o.tryOnce(append([]string{"txns", to.verb(), workerPrefix + ".*", "--yes"}, flags...)...)
		if o.isDowngraded && len(flags) == 0 {
			rig.Retry(o.t, "a restart to move the ids of transaction version 1", func() error {
				o.restartWorkers()
				_, err := o.listOwners()
				return err
			})
		}
		if hasMoved = o.awaitOwners().hasIDs(to); hasMoved || strings.Contains(out, lateInit) {
			return nil
		}
		return errors.Join(err, errors.New("the ids have not moved"))
	})
	return hasMoved
}

// moveNow moves the transactional ids at once, which gives their producers an error.
func (o *operations) moveNow(string) {
	to := kcoord
	if o.awaitOwners().hasIDs(kcoord) {
		to = broker
	}
	o.workers.forbid(noError)
	defer o.workers.forbid(o.workers.fatalError)
	o.moveIDs(to, "--now")
	o.workers.awaitTransactions()
	o.workers.awaitTransactions() // the first one may have begun before the move
}

func (o *operations) restartWorkers() {
	o.workers.pause()
	o.workers.resume()
}

// stopAtKcoord stops a job and takes its group. It returns the group's offsets, which all are above 0.
func (o *operations) stopAtKcoord(g *plainGroup) livegroup.Offsets {
	strike := o.strike // is meant for the change of the offsets
	o.strike = nil
	defer func() { o.strike = strike }()
	if offsets := o.offsetsAt(o.front, g.ID, g.ID); slices.Min(offsets[:]) == 0 {
		g.start()
	}
	g.stop()
	if o.awaitOwners()[g.ID] != kcoord {
		o.moveGroup(g.ID, kcoord)
	}
	offsets := o.offsetsAt(o.front, g.ID, g.ID)
	g.CheckStored(offsets)
	return offsets
}

// staleMirror is part of the warning that the broker may still have the old offsets.
const staleMirror = "they would return if kcoord were lost"

// change repeats a command until a stopped job has the wanted offsets. If the command fails or warns, the operator waits
// for the mirror.
func (o *operations) change(g *plainGroup, want livegroup.Offsets, args ...string) {
	isMirrored := true
	rig.Retry(o.t, "kcoord "+strings.Join(args, " "), func() error {
		out, err := o.tryOnce(append(args, "--yes")...)
		isMirrored = isMirrored && err == nil && !strings.Contains(out, staleMirror)
		got := o.offsetsAt(o.front, g.ID, g.ID)
		if got == want {
			return nil
		}
		if err == nil {
			o.t.Fatalf("the offsets of %s are %v instead of %v after:\n%s", g.ID, got, want, out)
		}
		return err
	})
	g.NoteReset(want)
	if !isMirrored {
		o.awaitLateRequests()
		rig.Await(o.t, "the mirror of "+g.ID, func() bool { return o.offsetsAt(o.direct, g.ID, g.ID) == want })
	}
}

// set moves the offsets of a stopped job by a distance, but not before the beginning.
func (o *operations) set(g *plainGroup, offsets livegroup.Offsets, distance int64) {
	args := []string{"offsets", "set", g.ID}
	for partition := range offsets {
		offsets[partition] = max(offsets[partition]+distance, 0)
		args = append(args, fmt.Sprintf("%s:%d=%d", g.ID, partition, offsets[partition]))
	}
	o.change(g, offsets, args...)
}

// reset moves a job's offsets back.
func (o *operations) reset(job string) {
	g := o.group(job)
	o.set(g, o.stopAtKcoord(g), -1-o.random.Int64N(5))
}

// undo makes a mistake with a job's offsets, and takes it back. The step's event interrupts the second command.
func (o *operations) undo(job string) {
	g := o.group(job)
	offsets, strike := o.stopAtKcoord(g), o.strike
	o.strike = nil
	args := []string{"offsets", "undo", job}
	switch o.random.IntN(3) {
	case 0:
		o.set(g, offsets, -3)
	case 1:
		o.set(g, offsets, 1000)
	default:
		o.change(g, livegroup.Offsets{}, "groups", "delete", job)
		args = []string{"groups", "restore", job}
	}
	o.strike = strike
	o.change(g, offsets, args...)
}

// delete deletes a job's group. It would come back with an older backup, so the operator discards that.
func (o *operations) delete(job string) {
	g := o.group(job)
	o.stopAtKcoord(g)
	o.change(g, livegroup.Offsets{}, "groups", "delete", job)
	o.backup = ""
}

// recreate replaces a job's topic directly at the brokers. It calls next before kcoord can have noticed that.
func (o *operations) recreate(job string, next func()) {
	g := o.group(job)
	g.stop()
	g.RecreateTopic()
	next()
	o.release()
	o.awaitLateRequests()
	rig.Await(o.t, "the old offsets of "+job+" to go", func() bool {
		return o.offsetsAt(o.front, job, job) == livegroup.Offsets{} && o.offsetsAt(o.direct, job, job) == livegroup.Offsets{}
	})
}

func (o *operations) recreateAndMove(job string) {
	to := kcoord
	if o.awaitOwners()[job] == kcoord {
		to = broker
	}
	o.recreate(job, func() { o.moveGroup(job, to) })
}

// version forces a downgrade, or upgrades again. A backup of the other version would not suit the members, so the
// operator discards it.
func (o *operations) version(string) {
	args := o.nextVersion()
	if o.isDowngraded {
		o.switchProtocols()
		o.workers.forbid(noError) // the plan names the producers of transaction version 2
		defer o.workers.forbid(o.workers.fatalError)
	}
	o.admin(args...)
	o.backup = ""
	o.workers.awaitTransactions() // in the version with which they have started
	for _, n := range o.nodes {
		rig.Await(o.t, n.String()+" to show the new levels", func() bool {
			levels, err := n.Features()
			return err == nil && o.isDowngraded == (levels["transaction.version"] < 2)
		})
	}
	o.restartWorkers()
	o.switchProtocols()
}

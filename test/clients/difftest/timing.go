//go:build kafka && full

package difftest

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Times without a response from a target.
const (
	parked  = 60 * time.Millisecond   // after this time, a request counts as parked
	settled = 8 * time.Millisecond    // after this time without any new response, the responses are compared
	missing = 1500 * time.Millisecond // after this time, a response counts as missing if only the other target has sent one
	// slower limits the time of a request on a busy machine, as a multiple of the time that a simple request takes.
	slower = 20
)

// A timed sequence waits longer than a rebalance or a transaction may take. Two waits are longer than a session, one is
// shorter. The ops must be so fast that one wait, with the ops before and after it, is still shorter than a session. On
// a busy machine they may be slower. Then timers may have fired at only one target.
const (
	shortSession, shortRebalance, shortTransaction = 5000, 2000, 2000 // ms

	timerWait = 3 * time.Second
	// slack is the time for ops before and after a wait. The rest of the wait is left for timers to fire.
	slack = 1500 * time.Millisecond

	// minSession is the shortest allowed session timeout (group.min.session.timeout.ms). A session with this timeout
	// ends in the middle of a sequence.
	minSession = 500
)

// patience limits the wait for something that must happen, even on a busy machine.
const (
	patience       = time.Minute
	patienceMillis = int32(patience / time.Millisecond)
)

// until repeats a function until it reports success or fails.
func until(failure string, done func() (bool, error)) error {
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after %s %s", patience, failure)
		}
	}
}

// pace measures the time that a sequence takes between its waits.
type pace struct {
	rested time.Time     // end of the last wait, or start of the sequence
	before time.Duration // time that the ops before that wait took
	lost   bool          // the ops took too long once, so the targets may differ in their timers from then on
}

// tooLong reports whether timers may have fired at only one target, because the ops around a wait took too long.
func (s *sequence) tooLong() bool {
	s.pace.lost = s.pace.lost || s.timed && s.pace.before+time.Since(s.pace.rested) > slack ||
		s.consumers.regexes && time.Since(s.began) > regexLimit
	return s.pace.lost
}

// mayStillAnswer gives a target on a busy machine more time, unless a short timeout could produce the response.
func (s *sequence) mayStillAnswer(sent time.Time) bool {
	return !s.timed && time.Since(sent) < 4*missing
}

// wait waits until the timers have fired.
func (s *sequence) wait() {
	s.tooLong()
	time.Sleep(timerWait)
	now := time.Now()
	s.pace.before, s.pace.rested = now.Sub(s.pace.rested)-timerWait, now
}

// notePace detects sessions with the shortest timeout, which may end at any time.
func (s *sequence) notePace(a answer) {
	req, is := a.req.(*kmsg.JoinGroupRequest)
	resp, ok := a.resp.(*kmsg.JoinGroupResponse)
	if is && ok && req.SessionTimeoutMillis == minSession && slices.Contains([]int16{0, kerr.MemberIDRequired.Code}, resp.ErrorCode) {
		s.pace.lost = true
	}
}

// groupDifference returns how the targets differ in their description of the sequence's groups, and how long they took
// to describe them. If there is no difference, the parked requests have most likely reached both targets. Only then is
// the next request sent, because it could overtake them on another connection.
func (s *sequence) groupDifference() (string, time.Duration, error) {
	var rendered [2]string
	var took time.Duration
	for j, t := range s.targets {
		asked := time.Now()
		resp, err := t.describeGroups(s.prefix)
		if err != nil {
			return "", 0, err
		}
		took = max(took, time.Since(asked))
		for i, g := range resp.Groups {
			if g.State == "Dead" || g.State == "Empty" { // only Kafka may have such a group (see hiddenGroup)
				resp.Groups[i] = kmsg.DescribeGroupsResponseGroup{Group: g.Group}
			}
		}
		rendered[j] = t.render(answer{resp: resp}, s.prefix)
	}
	if rendered[0] == rendered[1] {
		return "", took, nil
	}
	return fmt.Sprintf("kafka  %s\n        kcoord %s", rendered[0], rendered[1]), took, nil
}

// checkParked reports whether parked requests have reached the groups of both targets. If that takes too long, it also
// returns the difference.
func (s *sequence) checkParked(i int, sent time.Time, slow bool) (bool, string) {
	apart, took, err := s.groupDifference()
	since := time.Since(sent)
	switch {
	case err != nil:
		return false, err.Error()
	case apart == "":
		return since > min(slower*took, missing), ""
	case since <= missing, !slow && s.mayStillAnswer(sent):
		return false, ""
	case slow:
		return false, inconclusive
	}
	return false, fmt.Sprintf("op %d: groups %s", i, apart)
}

package restore

import (
	"cmp"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// move is the change of one partition's offset in one event. Its other fields hold conclusions from the partition's earlier and
// later changes.
type move struct {
	*history.Change
	event *history.Event
	// next is the partition's position before its next change. If there is no next change, it is the current position.
	next history.Position

	wentOn     bool // the sender has committed again, as the same member or on the same connection
	isOutsider bool // the commit looks like a tool's, and its sender has made only a few commits; see findOutsiders
	// isWhileEmpty means that this commit was made while the group had no members, although members normally commit the
	// partition's offset.
	isWhileEmpty    bool
	replacesMembers bool     // a non-member has committed where members normally do, but it behaves like a consumer
	isSecondTry     bool     // both this change and the previous one were commits to an empty group (see isWhileEmpty)
	toolRun         *toolRun // nil unless its sender has a tool's client id

	usual    int64 // how many records an ordinary commit advances the offset; 0: unknown
	pace     int64 // the largest of: the field usual, and the advances of the same sender's previous and next commits
	expected int64 // the larger of pace and the estimated number of records that arrived since the previous commit
	// These flags explain why a commit may advance the offset unusually far. isRereading means that the consumer reads records
	// again. followsReset means that this is its first commit after a reset.
	isRereading, followsReset bool
	followsTool               bool              // followsReset is true, and the previous event's stored kind is not Committed, but for example Reset
	isKeptByTool              bool              // clients with a tool's id have committed the partition before, and no consumer has
	isJump                    bool              // the commit advances the offset much further than the commits before and after it
	isLone                    bool              // a large advance with a consumer's client id, by a sender that has committed only once
	isOtherSender             bool              // a new sender has advanced the offset once, by any amount; see findOtherSenders
	mayBeRetry, isOneStep     bool              // the offset goes back by the size of a few commits (mayBeRetry), or of one (isOneStep)
	isMadeUp                  bool              // the offset went back, but the consumer has since reached its previous offset again
	isMinor                   bool              // the offset has since advanced further than this change moved it
	crossesStart              bool              // the offset moves past the log's current start offset, or past the earlier one in move.start
	start                     *history.LogStart // the log start offset that the change passed, as recorded at that time, or nil
}

// isForward reports whether the change advances an existing offset. It is false for the first commit of a partition.
func (m *move) isForward() bool { return 0 <= m.Before.Offset && m.Before.Offset < m.After.Offset }
func (m *move) isBack() bool    { return m.After.Offset < m.Before.Offset }
func (m *move) isFirst() bool   { return m.Before.Offset < 0 }

// step returns how many records the offset has moved, in any direction.
func (m *move) step() int64 {
	from, to := max(m.Before.Offset, 0), max(m.After.Offset, 0)
	return max(to-from, from-to)
}

// client identifies the sender of commits across its connections and member ids.
type client struct {
	principal, id string
	isMember      bool
}

func clientOf(e *history.Event) client {
	return client{e.Sender().Principal, e.Sender().ClientID, e.Sender().IsMember()}
}

// track lists the changes of one partition's offset, oldest first.
type track []*move

// link sets the fields next and wentOn. The argument current is nil if the partition has no offset now.
func (t track) link(current *history.Position) {
	for i, m := range t {
		m.next = m.After
		if i+1 < len(t) {
			next := t[i+1]
			isSame := m.leadsTo(next) && (m.event.Sender().IsMember() || next.isBack()) && m.event.Sender().MemberID == next.event.Sender().MemberID // this check also works if kcoord restarted between the two commits
			hasSameSession := next.event.IsCommit && next.Committer == history.SameCommitter
			m.next, m.wentOn = next.Before, isSame || hasSameSession
		} else if current != nil && !current.Committed.Before(m.After.Committed) {
			m.next = *current
		}
		// A commit by another client would have left an event in the history. So if the offset has advanced without an event, the
		// same client has committed again. That does not hold after a Reset: the history keeps a Reset longer than other events,
		// so the events after the Reset may already be deleted.
		hasFurtherCommits := m.event.Kind != history.Reset && (m.next.Offset > m.After.Offset || m.event.Count > 1)
		m.wentOn = m.wentOn || hasFurtherCommits
	}
}

// findOutsiders sets isOutsider for the commits that seem to come from a tool. It starts from the commits that were stored as a
// Reset. A commit is stored that way if it has a tool's client id, or comes from a non-member in a group that has had members. A
// sender with two or three commits still counts as a tool, because a script or a web page may keep its connection for several
// resets.
func (t track) findOutsiders() {
	const mostCommits = 3
	for i, m := range t {
		if !m.event.IsCommit || m.event.Kind != history.Reset {
			continue
		}
		m.isOutsider = !m.wentOn
		if i > 0 && t[i-1].event.IsCommit && !t[i-1].event.Sender().IsMember() {
			continue
		}
		last := i
		for last+1 < len(t) && t[last].wentOn && t[last].leadsTo(t[last+1]) {
			last++
		}
		for j := i; j <= last && last-i < mostCommits && !t[last].wentOn; j++ {
			t[j].isOutsider, t[j].wentOn = true, false
		}
	}
}

// toolRun counts the forward commits of one client that has a tool's client id. The count ends when a consumer commits an offset
// for the partition. The field repeats counts the commits from the same member or connection as the commit before.
type toolRun struct{ commits, repeats int }

// isConsumer reports whether the client commits so often that it must be an application. MirrorMaker, for example, commits
// through an admin client.
func (r *toolRun) isConsumer() bool { return r.repeats >= 4 || r.commits >= 16 }

// isShort reports whether the client has made so few commits that it is certainly an operator's tool.
func (r *toolRun) isShort() bool { return r.commits <= 2 }

func hasToolID(e *history.Event) bool { return e.Sender().HasToolID() && !e.IsTransactional() }

// countToolRuns sets the field toolRun.
func (t track) countToolRuns(consumers map[client]bool) {
	type tool struct {
		client
		host string
	}
	runs := map[tool]*toolRun{}
	for _, m := range t {
		switch key := (tool{clientOf(m.event), m.event.Sender().Host}); {
		case !m.event.IsCommit:
		case consumers[key.client]:
			clear(runs)
		case hasToolID(m.event):
			if runs[key] == nil {
				runs[key] = new(toolRun)
			}
			m.toolRun = runs[key]
			if m.isForward() {
				m.toolRun.commits++
			}
			if m.isForward() && m.Committer == history.SameCommitter {
				m.toolRun.repeats++
			}
		}
	}
}

// A batch job commits only once in each run, like a tool. It counts as a consumer after runsOfOneClient runs in a row with the
// same client id. With changing client ids, it needs runsOfAnyClient runs that each advance the offset by a usual amount.
const (
	runsOfOneClient = 3
	runsOfAnyClient = 5
)

// findConsumers adds the clients that count as consumers of the partition to the map consumers. A client counts if it has
// committed several times on one connection, or has reconnected many times to commit.
//
// If no client has kept committing, the client that made the partition's first commit counts. For a group at the broker, the
// first commit is the oldest one that is still in the broker's log.
func (t track) findConsumers(consumers map[client]bool) {
	var visitors []client
	var latest client
	inRow, usualRuns, hasOne := 0, 0, false
	wentOn := map[client]bool{}
	for _, m := range t {
		if m.event.IsCommit && m.wentOn {
			wentOn[clientOf(m.event)] = true
		}
	}
	for i, m := range t {
		if !m.event.IsCommit || hasToolID(m.event) {
			continue
		}
		c := clientOf(m.event)
		// The history omits a consumer's routine commits. So a client is a consumer if its previous commit is missing from the
		// track. SameCommitter shows that there was such a previous commit.
		wasOrdinary := m.event.Source == history.Coordinated && m.Committer == history.SameCommitter && (i == 0 || !t[i-1].leadsTo(m))
		if m.wentOn || wasOrdinary || m.event.IsTransactional() {
			consumers[c], hasOne = true, true
		}
		if m.wentOn || m.isBack() || m.isOutsider {
			inRow = 0
			continue
		}
		if c != latest {
			latest, inRow = c, 0
		}
		if inRow++; inRow >= runsOfOneClient {
			consumers[c] = true
		}
		if wentOn[c] { // this client has also committed repeatedly, so it is a consumer that lost its connection, and not a batch job
			continue
		}
		if m.step()/history.JumpFactor < m.Usual.Records() {
			visitors, usualRuns = append(visitors, c), usualRuns+1
		} else if m.Usual == 0 {
			visitors = append(visitors, c)
		}
	}
	for i := 0; usualRuns >= runsOfAnyClient && i < len(visitors); i++ {
		consumers[visitors[i]] = true
	}
	if first := t[0]; !hasOne && (first.isFirst() || first.event.Source != history.Coordinated) && first.event.Kind == history.Committed {
		consumers[clientOf(first.event)] = true
	}
}

// findWhileEmpty sets the fields isWhileEmpty and isKeptByTool of each commit in the track. Both depend on who committed the
// partition's offset before.
func (t track) findWhileEmpty(isConsumer func(*move) bool) {
	const (
		unknown = iota
		members
		assigned
		tools
	)
	usual := unknown
	for i, m := range t {
		if !m.event.IsCommit {
			continue
		}
		isTool := hasToolID(m.event)
		if usual == unknown && m.isOutsider && !isTool { // the commit looks like a reset, but has no tool's client id, so it came from outside a group that has had members
			usual = members
		}
		keepsClientID := m.Committer == history.SameCommitter || m.Committer == history.NewSession
		m.isKeptByTool = usual == tools || (usual == unknown && keepsClientID)
		isVisitor := (m.isOutsider && !isTool) || !isConsumer(m)
		isFirstKnownClient := usual == unknown && (m.isFirst() || m.isKeptByTool)
		m.replacesMembers = usual == members && !isVisitor && m.event.Kind == history.Reset && m.event.Source != history.BrokerPoll
		switch {
		case m.event.Sender().IsMember():
			if usual == unknown || !isVisitor { // a tool can join the group too, so a member replaces an earlier value of usual only if it is a known consumer
				usual = members
			}
		case usual == members && isVisitor:
			// A poll of the broker can miss a member that joins, commits and leaves between two polls, so the group may only seem
			// empty. But such a member's commit would include a leader epoch. So a polled commit gets isWhileEmpty only if it
			// moves the offset back or drops the leader epoch.
			m.isWhileEmpty = m.event.Source != history.BrokerPoll || m.isBack() || m.dropsEpoch()
			m.isSecondTry = i > 0 && t[i-1].isWhileEmpty && t[i-1].After.Offset == m.Before.Offset
		case isTool && (isFirstKnownClient || !isVisitor):
			usual = tools
		case !isVisitor:
			usual = assigned
		}
	}
}

// dropsEpoch reports whether a commit has no leader epoch, although the previous commit had one. Consumers include the epoch in
// their commits, and most tools do not. The result is false for the topics of Kafka Streams, because Streams itself only
// sometimes commits a leader epoch there.
func (m *move) dropsEpoch() bool {
	return m.Before.LeaderEpoch >= 0 && m.After.LeaderEpoch < 0 && !IsPurged(m.Topic)
}

// minRateTime is the shortest period over which backlog measures a rate of records. A shorter period gives no useful rate.
const minRateTime = 10 * time.Second

// backlog estimates how many records arrive in the partition within the given duration. It derives the rate from how far the
// offset advanced after m: up to the partition's next recorded change, or else up to its current offset.
func (m *move) backlog(in time.Duration) int64 {
	records, took := m.next.Offset-m.After.Offset, m.next.Committed.Sub(m.event.At)
	if m.After.Offset < 0 || records <= 0 || took < minRateTime {
		return 0
	}
	return int64(min(float64(records)*in.Seconds()/took.Seconds(), 1<<60))
}

// measure compares each change of the offset with the ordinary commits before and after it. It sets move.usual, move.pace and
// move.expected, and the flags that depend on them, such as move.isJump.
func (t track) measure(isConsumer func(*move) bool) {
	var usual, highest int64
	var steady *move // the latest change after which the consumer has advanced for long enough to measure a rate
	for i, m := range t {
		if i > 0 {
			m.followsReset = !isConsumer(t[i-1]) && t[i-1].event.Kind != history.Taken && t[i-1].After.Offset == m.Before.Offset
			m.followsTool = m.followsReset && t[i-1].event.Kind != history.Committed
		}
		usual = cmp.Or(m.Usual.Records(), usual)
		m.usual, m.expected, m.isRereading = usual, usual, m.Before.Offset < highest
		if pause := m.event.At.Sub(m.Before.Committed); m.isForward() {
			m.pace = max(usual, t.stepAfter(i))
			if i > 0 && t[i-1].leadsTo(m) && t[i-1].isForward() && !t[i-1].isJump {
				m.pace = max(m.pace, t[i-1].step())
			}
			m.expected = max(m.pace, m.backlog(pause))
			m.isMinor = t[len(t)-1].next.Offset-m.After.Offset > m.step()
			if steady != nil {
				m.expected = max(m.expected, steady.backlog(pause))
			}
		}
		if isTopicDeletion(*m.event) {
			highest = 0
		} else if !m.followsReset { // after a reset, m.Before is the offset that the reset chose, which does not show how far the group has read
			highest = max(highest, m.Before.Offset)
		}
		if !isConsumer(m) {
			continue
		}
		if m.isForward() && !m.followsReset && m.step() > history.MinJump {
			m.isJump = m.expected > 0 && m.step()/history.JumpFactor > m.expected
			m.isLone = m.step()/history.JumpFactor > m.usual && !m.isRereading &&
				m.Committer != history.SameCommitter && !m.event.IsTransactional() && !t.hasSuccessor(i)
		}
		if m.backlog(time.Hour) > 0 {
			steady = m
		}
		switch progress := m.next.Offset - m.After.Offset; {
		case m.isForward() && !m.isJump && !m.isRereading && !m.followsReset:
			usual = cmp.Or(usual, m.step())
		case m.event.Origin() == history.FirstCommit: // the whole progress since the first commit is an upper bound for the advance of one commit
			usual = max(progress, 0)
		case m.isFirst() && progress > 0: // in a group at the broker, the history would have recorded a commit that advanced by more than MinJump, so MinJump is an upper bound
			usual = min(progress, history.MinJump)
		}
	}
	t.findRetries()
	t.excuseBursts()
	t.findOtherSenders()
}

// hasSuccessor reports whether the client that made the commit t[i] has committed an offset for this partition again.
func (t track) hasSuccessor(i int) bool { return t[i].wentOn || i+1 < len(t) && t[i].leadsTo(t[i+1]) }

// findOtherSenders sets isOtherSender for the commits that may come from a tool that uses the consumer's client id. It marks a
// commit if a new sender makes it and never commits again. In addition, the previous sender must have committed repeatedly, or
// the previous commit must have isOtherSender too.
func (t track) findOtherSenders() {
	if t.oftenCommitsOnce() {
		return
	}
	for i := 1; i < len(t); i++ {
		m, previous := t[i], t[i-1]
		if !m.isForward() || m.followsReset || m.event.IsTransactional() || t.hasSuccessor(i) {
			continue
		}
		// After a restart, kcoord does not know who made the previous commit. So only the hosts of the two events can be
		// compared.
		hasOtherHost := m.Committer == history.UnknownCommitter && m.event.Sender().Host != previous.event.Sender().Host
		isOther := m.Committer > history.SameCommitter || hasOtherHost
		wasSteadyBeforeRestart := previous.Committer == history.UnknownCommitter && i > 1 && t.hasSuccessor(i-2)
		wasSteady := previous.wentOn || previous.Committer == history.SameCommitter || wasSteadyBeforeRestart
		// If the previous commit has isOtherSender, it may in fact be the consumer's last commit, sent on a new connection. The
		// tool's commit may then be m, so m can get isOtherSender too.
		m.isOtherSender = isOther && (wasSteady || previous.isOtherSender)
	}
}

// oftenCommitsOnce reports whether it is normal in this partition that a sender commits only once.
func (t track) oftenCommitsOnce() bool {
	const few = 4
	senders, once := 0, 0
	for i, m := range t {
		if m.event.Kind != history.Committed || m.Committer == history.SameCommitter {
			continue
		}
		senders++
		if !t.hasSuccessor(i) {
			once++
		}
	}
	return once > max(few, senders/4)
}

// leadsTo reports whether next is the very next commit of the same sender. A restart of kcoord may lie between them.
func (m *move) leadsTo(next *move) bool {
	return m.event.IsCommit && next.event.IsCommit && m.After.Offset == next.Before.Offset && m.event.Sender().Host == next.event.Sender().Host &&
		clientOf(m.event) == clientOf(next.event) && next.Committer != history.NewSession
}

// stepAfter returns how far the client of t[i] advanced the offset with its next commit. If the track has no such commit, it
// normally returns 0. But if the size of a usual commit is unknown too, it returns the client's whole progress after t[i].
func (t track) stepAfter(i int) int64 {
	m := t[i]
	if i+1 < len(t) && m.leadsTo(t[i+1]) && t[i+1].isForward() {
		return t[i+1].step()
	}
	if m.usual == 0 {
		return max(m.next.Offset-m.After.Offset, 0)
	}
	return 0
}

// excuseBursts stops treating a commit as a jump if jumps are common in the partition, that is, if several others are at least
// half as large.
func (t track) excuseBursts() {
	const others = 3
	var steps []int64
	for _, m := range t {
		if m.isJump || m.isLone {
			steps = append(steps, m.step())
		}
	}
	if len(steps) <= others {
		return
	}
	slices.Sort(steps)
	for _, m := range t {
		if m.step()/2 <= steps[len(steps)-1-others] {
			m.isJump, m.isLone = false, false
		}
	}
}

// hasPassedLost reports whether this change is known to have skipped deleted records, because the old offset was below the log's
// start offset. The evidence is weaker if kcoord saw that start offset only just after the commit: the consumer may have read the
// oldest records just before their deletion. In that case, the commit must also advance unusually far.
func (m *move) hasPassedLost() bool {
	isUnexplained := m.isLarge() && !m.isRereading && !m.followsTool
	return m.start != nil && (m.start.WasSeenBefore || isUnexplained)
}

// isPastDeleted reports whether a change skips deleted records, as a consumer does when it falls back to auto.offset.reset.
func (m *move) isPastDeleted() bool {
	passesStoredStart := m.start != nil && !m.isRereading
	passesPresentStart := m.crossesStart && m.mayBePastDeleted()
	return m.hasPassedLost() || passesStoredStart || passesPresentStart
}

// mayBePastDeleted reports whether a commit is suspicious enough to be compared with the current start offset of its partition.
// Comparing all commits would give false alarms: retention keeps advancing the start offset, so at some time it lies between the
// old and the new offset of any commit.
func (m *move) mayBePastDeleted() bool {
	isRunningMember := m.event.Sender().IsMember() && m.Committer == history.SameCommitter
	return m.event.IsCommit && m.isForward() && m.isLarge() && !isRunningMember && !IsPurged(m.Topic)
}

func (m *move) isLarge() bool { return m.step()/2 > m.pace }

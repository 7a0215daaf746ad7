package ownership

import (
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// TxnCommits describes the transactional commits to a group that have passed through kcoord, and that the broker has accepted.
type TxnCommits struct {
	WithMember time.Time // the time of the latest commit that named a member, or zero
	// WithoutMember is the time of the latest commit that named no member, or zero. Such a commit is forgotten once a later
	// commit of the same transactional id names a member.
	WithoutMember                   time.Time
	TransactionalID, ClientID, Host string // the sender of the commit that WithoutMember refers to
}

// maxTxnCommits limits the length of each list in passedCommits. A full list drops its oldest entry.
const maxTxnCommits = 64

// passedCommits tracks the transactional commits of a group that kcoord forwards to the broker. Followers report their forwarded
// commits to the leader.
type passedCommits struct {
	inFlight      []passedCommit
	withoutMember []passedCommit // one for each transactional id
	withMember    time.Time
}

type passedCommit struct {
	passage               uint64
	txnID, clientID, host string
	hasMember             bool
	at                    time.Time
}

// notePassage records a forwarded transactional commit, or its outcome. It ignores other forwarded requests. p may be nil.
func (o *outside) notePassage(now time.Time, p *history.Passage) {
	switch {
	case p == nil:
	case p.Outcome == history.InFlight && p.By.TransactionalID != "":
		if o.commits == nil {
			o.commits = new(passedCommits)
		}
		commit := passedCommit{p.ID, strings.Clone(p.By.TransactionalID), strings.Clone(p.By.ClientID), p.By.Host, p.By.IsMember(), now}
		o.commits.inFlight = appendCommit(o.commits.inFlight, commit)
	case p.Outcome != history.InFlight && o.commits != nil:
		o.commits.noteOutcome(p)
	}
}

func (c *passedCommits) noteOutcome(p *history.Passage) {
	i := slices.IndexFunc(c.inFlight, func(other passedCommit) bool { return other.passage == p.ID })
	if i < 0 {
		return
	}
	commit := c.inFlight[i]
	c.inFlight = slices.Delete(c.inFlight, i, i+1)
	if p.Outcome != history.Accepted {
		return
	}
	c.withoutMember = slices.DeleteFunc(c.withoutMember, func(other passedCommit) bool { return other.txnID == commit.txnID })
	if commit.hasMember {
		c.withMember = commit.at
	} else {
		c.withoutMember = appendCommit(c.withoutMember, commit)
	}
}

func appendCommit(list []passedCommit, commit passedCommit) []passedCommit {
	if len(list) == maxTxnCommits {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, commit)
}

// commitTimeout is Kafka's default of offsets.commit.timeout.ms. A commit that is older no longer counts as in flight. It stays
// in the list for good if the broker's connection breaks, or if the follower that has forwarded it dies.
const commitTimeout = 5 * time.Second

func (s *State) hasCommitInFlight(now time.Time) bool {
	return s.outside != nil && s.outside.commits != nil &&
		slices.ContainsFunc(s.outside.commits.inFlight, func(c passedCommit) bool { return now.Sub(c.at) < commitTimeout })
}

// TxnCommits summarizes the group's transactional commits that kcoord has forwarded to the broker. The result is zero unless the
// broker owns the group.
func (s *State) TxnCommits() (seen TxnCommits) {
	if s.outside == nil || s.outside.commits == nil {
		return seen
	}
	c := s.outside.commits
	seen.WithMember = c.withMember
	if n := len(c.withoutMember); n > 0 {
		last := c.withoutMember[n-1]
		seen.WithoutMember, seen.TransactionalID, seen.ClientID, seen.Host = last.at, last.txnID, last.clientID, last.host
	}
	return seen
}

// size returns the memory in bytes. It accepts a nil receiver.
func (c *passedCommits) size() int {
	if c == nil {
		return 0
	}
	size := mapEntry
	for _, list := range [][]passedCommit{c.inFlight, c.withoutMember} {
		size += mapEntry * cap(list)
		for _, commit := range list {
			size += len(commit.txnID) + len(commit.clientID) + len(commit.host)
		}
	}
	return size
}

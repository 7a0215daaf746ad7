// Package regexes finds the topics that match the regular expressions of consumer groups. It works in the background,
// within limits that all groups share. It may drop any job, because the group asks again.
package regexes

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/topicregex"
)

const (
	// maxJobs limits the groups whose expressions are being resolved or wait for that.
	maxJobs = 1024
	// maxRunning limits the jobs that take turns at matching, each with a compiled expression in memory.
	maxRunning = 32
	// timeSlice is how long a job matches names before it lets other jobs use the processor.
	timeSlice = 5 * time.Millisecond
	// maxMatchTime limits the processor time of one job.
	maxMatchTime = 10 * time.Second
	// maxNames limits the matches that all jobs hold together.
	maxNames = 4 << 20
	// rightsBatch is how many names are checked at a time. The member's requests wait meanwhile.
	rightsBatch = 500
)

var (
	errTooSlow = errors.New("matching takes more than " + maxMatchTime.String())
	errTooMany = errors.New("the expressions that are being resolved match too many topics")
)

// Topics is an *upstream.Topics.
type Topics interface {
	Catalog() *group.Catalog
	RefreshCatalog(context.Context)
}

// Job asks for the topics of one group.
type Job struct {
	Group    string
	Patterns []string
	// IsNew means that a member has just subscribed. It may have created its topics a moment ago.
	IsNew bool
	// Denied returns the names that the member may not describe. It is nil if the member may describe all topics.
	Denied func(names []string) (map[string]bool, error)
	// Send passes the result to the group.
	Send func(group.Request, func(group.Response, error))
}

// Resolver runs jobs.
type Resolver struct {
	ctx        context.Context
	topics     Topics
	log        zerolog.Logger
	running    chan struct{} // has an element for each job that takes turns
	processors chan struct{} // has an element for each job that is matching names
	names      atomic.Int64  // the matches that all jobs hold
	done       sync.WaitGroup

	mu     sync.Mutex
	groups map[string]struct{} // the groups that have a job
}

// New returns a resolver whose jobs end with the context. Matching takes at most half of the processors.
func New(ctx context.Context, topics Topics, log zerolog.Logger) *Resolver {
	return &Resolver{
		ctx: ctx, topics: topics, log: log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute}), groups: map[string]struct{}{},
		running: make(chan struct{}, maxRunning), processors: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
	}
}

// Start starts a job, unless its group has one or there are too many. It does not wait.
func (r *Resolver) Start(j Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, hasJob := r.groups[j.Group]; hasJob || len(r.groups) == maxJobs {
		return
	}
	r.groups[j.Group] = struct{}{}
	r.done.Go(func() {
		var result group.ResolveRegex
		err := panics.Try(func() (err error) {
			result, err = r.resolve(j)
			return err
		})
		r.mu.Lock()
		delete(r.groups, j.Group) // before the group learns of the result, because it may then ask for the next job
		r.mu.Unlock()
		if err == nil {
			j.Send(result, func(group.Response, error) {})
		} else if errors.Is(err, errTooSlow) || errors.Is(err, errTooMany) {
			r.log.Warn().Err(err).Str("group", j.Group).Msg("the regular expressions of a group cannot be resolved: subscribe with simpler ones, or with names")
		}
	})
}

// Wait waits for all jobs. End the context first.
func (r *Resolver) Wait() { r.done.Wait() }

func (r *Resolver) resolve(j Job) (result group.ResolveRegex, err error) {
	if j.IsNew {
		r.topics.RefreshCatalog(r.ctx)
	}
	catalog := r.topics.Catalog()
	if catalog == nil {
		return result, errors.New("the topics are not known yet")
	}
	var held int64
	defer func() { r.names.Add(-held) }()
	matches, err := r.match(j.Patterns, catalog, &held)
	if err == nil && j.Denied != nil {
		err = removeDenied(matches, j.Denied)
	}
	return group.ResolveRegex{Group: j.Group, Topics: matches, Version: catalog.Version()}, err
}

// match returns the sorted names that match each pattern. As in Kafka, an invalid pattern matches nothing. It adds
// their number to held and to Resolver.names, even if it fails.
func (r *Resolver) match(patterns []string, catalog *group.Catalog, held *int64) (map[string][]string, error) {
	r.running <- struct{}{}
	defer func() { <-r.running }()
	r.processors <- struct{}{}
	defer func() { <-r.processors }()
	matches, began, used := make(map[string][]string, len(patterns)), time.Now(), time.Duration(0)
	takeTurns := func() error {
		took := time.Since(began)
		if took < timeSlice {
			return nil
		}
		if used += took; used > maxMatchTime {
			return errTooSlow
		}
		<-r.processors
		r.processors <- struct{}{}
		began = time.Now()
		return r.ctx.Err()
	}
	for _, pattern := range patterns {
		var names []string
		regex, invalid := topicregex.Compile(pattern)
		for topic := range catalog.All() {
			if err := takeTurns(); err != nil {
				return nil, err
			}
			if invalid == nil && regex.Match(topic.Name) {
				names = append(names, topic.Name)
			}
		}
		if *held += int64(len(names)); r.names.Add(int64(len(names))) > maxNames {
			return nil, errTooMany
		}
		slices.Sort(names)
		matches[pattern] = names
	}
	return matches, nil
}

// removeDenied removes the names that the member may not describe.
func removeDenied(matches map[string][]string, deniedOf func([]string) (map[string]bool, error)) error {
	isDenied := map[string]bool{}
	for _, names := range matches {
		for _, name := range names {
			isDenied[name] = false
		}
	}
	for batch := range slices.Chunk(slices.Collect(maps.Keys(isDenied)), rightsBatch) {
		denied, err := deniedOf(batch)
		if err != nil {
			return err
		}
		maps.Copy(isDenied, denied)
	}
	for pattern, names := range matches {
		matches[pattern] = slices.DeleteFunc(names, func(name string) bool { return isDenied[name] })
	}
	return nil
}

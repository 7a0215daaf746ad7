// Package regexes finds the topics that match the regular expressions of consumer groups. It works in the background,
// within limits that all groups share. It may drop any job, because the group asks again.
//
// A group's job gives each expression only a short time. An expression that needs more gets a slow job of its own, with
// its own result. So it delays neither the other members of its group nor other groups.
package regexes

import (
	"cmp"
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
	// maxJobs limits the jobs of each queue.
	maxJobs = 1024
	// maxRunning and maxSlowRunning limit how many ordinary and slow jobs run at the same time. Each running job keeps a compiled
	// expression in memory.
	maxRunning, maxSlowRunning = 32, 4
	// timeSlice is how long a job matches names before it lets other jobs use the processor.
	timeSlice = 5 * time.Millisecond
	// These constants limit the processor time for matching one expression. maxQuickTime applies in a group's job. An expression
	// that needs more gets a slow job of its own, in which maxMatchTime applies.
	maxQuickTime, maxMatchTime = 100 * time.Millisecond, 10 * time.Second
	// maxCharge limits how much of one time slice counts against an expression's time limit. Otherwise a pause of the process
	// could make the expression count as too slow.
	maxCharge = 500 * time.Millisecond
	// maxNames limits the total number of matching topic names that all jobs keep in memory.
	maxNames = 4 << 20
	// rightsBatch is the number of topics in one check of the member's rights. The member's requests wait during each check.
	rightsBatch = 500
)

var (
	errTooSlow = errors.New("matching takes more than " + maxMatchTime.String())
	errTooMany = errors.New("the expressions that are being resolved match too many topics")
)

// Topics provides the catalog of the cluster's topics. *upstream.Topics implements it.
type Topics interface {
	Catalog() *group.Catalog
	RefreshCatalog(context.Context)
}

// Job asks a Resolver for the topics that match the regular expressions of one group.
type Job struct {
	Group    string
	Patterns []string
	// IsNew means that a member has just subscribed. The resolver then refreshes its list of the cluster's topics before it
	// matches the patterns, because the member may have created its topics a moment ago.
	IsNew bool
	// Denied returns the names that the member may not describe. It is nil if the member may describe all topics.
	Denied func(names []string) (map[string]bool, error)
	// Send passes a result to the group. One job may call it several times.
	Send func(group.Request, func(group.Response, error))
}

// Resolver runs jobs.
type Resolver struct {
	ctx        context.Context
	topics     Topics
	log        zerolog.Logger
	compile    func(pattern string) (matches func(name string) bool)
	processors chan struct{} // has an element for each job that is matching names
	names      atomic.Int64  // the number of matching topic names that all jobs keep in memory
	done       sync.WaitGroup

	mu          sync.Mutex
	quick, slow queue
}

// queue contains the jobs that have the same time limit.
type queue struct {
	limit   time.Duration    // for each expression
	running chan struct{}    // has an element for each running job
	jobs    map[key]struct{} // guarded by Resolver.mu
}

// key identifies a job. The field pattern is set only for a slow job, which matches a single expensive expression.
type key struct{ group, pattern string }

// New returns a resolver whose jobs end with the context. Matching takes at most half of the processors.
func New(ctx context.Context, topics Topics, log zerolog.Logger) *Resolver {
	return &Resolver{
		ctx: ctx, topics: topics, log: log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute}), compile: compile,
		processors: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		quick:      queue{maxQuickTime, make(chan struct{}, maxRunning), map[key]struct{}{}},
		slow:       queue{maxMatchTime, make(chan struct{}, maxSlowRunning), map[key]struct{}{}},
	}
}

// compile returns the test for a pattern. As in Kafka, an invalid pattern matches nothing.
func compile(pattern string) func(name string) bool {
	regex, err := topicregex.Compile(pattern)
	return func(name string) bool { return err == nil && regex.Match(name) }
}

// Start starts a job, unless the group already has a job or there are too many jobs. It does not wait for the result.
func (r *Resolver) Start(j Job) { r.start(&r.quick, key{group: j.Group}, j) }

func (r *Resolver) start(q *queue, k key, j Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, hasJob := q.jobs[k]; hasJob || len(q.jobs) == maxJobs {
		return
	}
	q.jobs[k] = struct{}{}
	r.done.Go(func() {
		var result group.ResolveRegex
		err := panics.Try(func() (err error) {
			result, err = r.resolve(q, j)
			return err
		})
		r.mu.Lock()
		delete(q.jobs, k) // delete the job before the group gets the result, because the group may then ask for the next job
		r.mu.Unlock()
		if errors.Is(err, errTooMany) || err == nil && len(result.TooSlow) > 0 {
			r.log.Warn().Err(cmp.Or(err, errTooSlow)).Str("group", j.Group).
				Msg("a regular expression of a group cannot be resolved: subscribe with a simpler one, or with names")
		}
		if err == nil {
			j.Send(result, func(group.Response, error) {})
		}
	})
}

// Wait waits for all jobs. End the context first.
func (r *Resolver) Wait() { r.done.Wait() }

func (r *Resolver) resolve(q *queue, j Job) (result group.ResolveRegex, err error) {
	if j.IsNew {
		r.topics.RefreshCatalog(r.ctx)
	}
	result = group.ResolveRegex{Group: j.Group, Topics: make(map[string][]string, len(j.Patterns))}
	held := 0
	defer func() { r.names.Add(-int64(held)) }()
	if err = r.matchAll(q, j, &result, &held); err == nil && j.Denied != nil {
		err = removeDenied(result.Topics, j.Denied)
	}
	return result, err
}

// matchAll fills the result of a job. It adds the number of matching names to the counters *held and Resolver.names, even if it
// fails.
func (r *Resolver) matchAll(q *queue, j Job, result *group.ResolveRegex, held *int) error {
	q.running <- struct{}{}
	defer func() { <-q.running }()
	catalog := r.topics.Catalog()
	if catalog == nil {
		return errors.New("the topics are not known yet")
	}
	result.Version = catalog.Version()
	for _, pattern := range j.Patterns {
		k := key{j.Group, pattern}
		if q == &r.quick && r.hasSlowJob(k) {
			continue
		}
		switch names, err := r.match(pattern, catalog, q.limit); {
		case errors.Is(err, errTooSlow) && q == &r.quick:
			r.start(&r.slow, k, Job{Group: j.Group, Patterns: []string{pattern}, Denied: j.Denied, Send: j.Send})
		case errors.Is(err, errTooSlow):
			result.TooSlow = append(result.TooSlow, pattern)
		case err != nil:
			return err
		default:
			*held += len(names)
			if r.names.Add(int64(len(names))) > maxNames {
				return errTooMany
			}
			result.Topics[pattern] = names
		}
	}
	return nil
}

func (r *Resolver) hasSlowJob(k key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, has := r.slow.jobs[k]
	return has
}

// match returns the sorted names of the catalog's topics that match a pattern. It returns errTooSlow if matching uses more time
// than limit.
func (r *Resolver) match(pattern string, catalog *group.Catalog, limit time.Duration) (names []string, err error) {
	r.processors <- struct{}{}
	defer func() { <-r.processors }()
	if err := r.ctx.Err(); err != nil {
		return nil, err
	}
	began := time.Now()
	matches := r.compile(pattern)
	for topic := range catalog.All() {
		if took := time.Since(began); took >= timeSlice {
			if limit -= min(took, maxCharge); limit < 0 {
				return nil, errTooSlow
			}
			<-r.processors
			r.processors <- struct{}{}
			began = time.Now()
			if r.ctx.Err() != nil {
				return nil, r.ctx.Err()
			}
		}
		if matches(topic.Name) {
			names = append(names, topic.Name)
		}
	}
	slices.Sort(names)
	return names, nil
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

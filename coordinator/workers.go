package coordinator

import "sync"

// workers run the second part of an operation that involves two shards. The first shard delivers its reply on a storage goroutine
// that all shards share. That goroutine must not wait while the second shard loads a group, so it passes the work to a worker.
// Each workerKey has its own worker while there is work for that key. A worker runs its functions in order.
type workers struct {
	mu      sync.Mutex
	queues  map[workerKey][]func() // a key is present while its worker runs
	idle    []chan job             // the channels of the idle goroutines, the most recently used one last
	running sync.WaitGroup
	closed  bool
}

// maxIdleWorkers limits the idle goroutines that are kept for reuse. Reuse pays off because a new goroutine has to grow its stack
// several times. That growth costs about as much as the work that the goroutine does.
const maxIdleWorkers = 64

// job is a message to an idle goroutine. It tells the goroutine to become the worker for key, and to run f first.
type job struct {
	key workerKey
	f   func()
}

// workerKey names a group. If the field group is empty, it stands for all groups of a shard.
type workerKey struct {
	shard int32
	group string
}

// run queues f for the worker of a key. If close has been called and the key has no running worker, run calls f directly.
func (w *workers) run(key workerKey, f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	queue, running := w.queues[key]
	switch {
	case running:
		w.queues[key] = append(queue, f)
	case w.closed:
		w.mu.Unlock()
		f()
		w.mu.Lock()
	default:
		if w.queues == nil {
			w.queues = map[workerKey][]func(){}
		}
		w.queues[key] = nil
		w.takeIdle() <- job{key, f}
	}
}

// takeIdle returns the channel of an idle goroutine, or of a new one. REQUIRES mu.
func (w *workers) takeIdle() chan job {
	if last := len(w.idle) - 1; last >= 0 {
		jobs := w.idle[last]
		w.idle = w.idle[:last]
		return jobs
	}
	jobs := make(chan job, 1)
	w.running.Go(func() {
		for j := range jobs {
			for f := j.f; f != nil; f = w.next(j.key, jobs) {
				f()
			}
		}
	})
	return jobs
}

// next takes the next function from a queue. If the queue is empty, next returns nil, and the calling worker becomes idle or
// ends. The argument jobs is that worker's channel.
func (w *workers) next(key workerKey, jobs chan job) func() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if queue := w.queues[key]; len(queue) > 0 {
		w.queues[key] = queue[1:]
		return queue[0]
	}
	delete(w.queues, key)
	if w.closed || len(w.idle) == maxIdleWorkers {
		close(jobs)
	} else {
		w.idle = append(w.idle, jobs)
	}
	return nil
}

// close waits until all workers have ended.
func (w *workers) close() {
	w.mu.Lock()
	w.closed = true
	for _, jobs := range w.idle {
		close(jobs)
	}
	w.idle = nil
	w.mu.Unlock()
	w.running.Wait()
}

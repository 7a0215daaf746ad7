package wait

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestDurable(t *testing.T) {
	type report struct {
		end int64
		err error
	}
	for name, c := range map[string]struct {
		reports []report
		want    error
	}{
		"no report":                 {nil, context.DeadlineExceeded},
		"a part of the records":     {[]report{{1, nil}}, context.DeadlineExceeded},
		"all records":               {[]report{{1, nil}, {2, nil}}, nil},
		"a failure":                 {[]report{{1, nil}, {0, io.EOF}}, io.EOF},
		"a failure after a success": {[]report{{2, nil}, {0, io.EOF}}, nil},
		"a failure with an offset":  {[]report{{2, io.EOF}}, io.EOF},
		"a success after a failure": {[]report{{0, io.EOF}, {2, nil}}, io.EOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			d, result := NewDurable[int64](), make(chan error, 1)
			go func() { result <- d.Await(ctx, 2) }()
			for _, r := range c.reports {
				synctest.Wait()
				d.Report(r.end, r.err)
			}
			during := <-result
			if after := d.Await(ctx, 2); !errors.Is(during, c.want) || !errors.Is(after, c.want) {
				t.Errorf("%s: got %v during the reports and %v after them, want %v", name, during, after, c.want)
			}
		})
	}
}

// fakeLog has five records when it opens. Its first appends become durable at once, and the next one fails.
type fakeLog struct {
	end       int64
	successes int
	report    func(int64, error)
}

func (l *fakeLog) open(_ int, report func(int64, error)) (*fakeLog, error) {
	l.end, l.report = 5, report
	return l, nil
}

func (l *fakeLog) End() int64 { return l.end }

func (l *fakeLog) Append(records []string) error {
	if l.successes--; l.successes < 0 {
		l.report(0, io.EOF)
		return nil
	}
	l.end += int64(len(records))
	l.report(l.end, nil)
	return nil
}

func TestStore(t *testing.T) {
	two := [][]string{{"a", "b"}, {"c"}}
	for name, c := range map[string]struct {
		steps     [][]string
		successes int
		want      error
	}{
		"no steps":             {nil, 0, nil},
		"all steps succeed":    {two, 2, nil},
		"the first step fails": {two, 0, io.EOF},
		"the last step fails":  {two, 1, io.EOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			log := &fakeLog{successes: c.successes}
			if err := Store(t.Context(), log.open, 0, c.steps...); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}

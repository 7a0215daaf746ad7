package web

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/shell"
)

// view is one request for a view. The data of each template embeds it.
type view struct {
	Name, Title string
	Node        *adminpb.DescribeNodeResponse
	Now         time.Time
	Health      string
	NeedsToken  bool // commands need KCOORD_TOKEN

	api     api
	query   url.Values
	canWait bool   // the script has sent the request, or the visitor has chosen to wait
	admin   string // the address of the admin API, for commands
	hasTLS  bool
	status  int

	calls    sync.WaitGroup
	mu       sync.Mutex
	failures map[string][]string // the missing parts of the view, by reason
	deferred []string            // the parts that the first update adds
}

func (p *Page) newView(r *http.Request, name string, node *adminpb.DescribeNodeResponse) *view {
	return &view{
		Name: name, Node: node, Now: time.Now(), Health: p.Health(), NeedsToken: p.Access.Tokens != nil,
		api: p.api, query: r.URL.Query(), canWait: r.Header.Get("Kcoord-Update") != "" || r.URL.Query().Has("wait"),
		admin: p.Access.addressFor(r), hasTLS: p.Access.TLS != nil, status: http.StatusOK, failures: map[string][]string{},
	}
}

// patience is how long a visitor waits for the broker before the view opens.
const patience = 400 * time.Millisecond

// timeout returns how long the view waits for its data. It leaves out the parts that take longer.
func (v *view) timeout() time.Duration {
	switch {
	case v.canWait: // the admin API can time out first and give the reason
		return 8 * time.Second
	case v.Health != "":
		return patience
	}
	return 2 * time.Second
}

// load loads a part of the view in the background. After a panic, the part is missing.
func (v *view) load(part string, work func()) {
	v.calls.Go(func() {
		if err := panics.Catch(work); err != nil && part != "" {
			v.fail(part, err)
		}
	})
}

// fetch calls the admin API in the background. After v.calls.Wait, *resp is the response. If the call has failed, it is
// nil, and the view names the missing part. An empty part is optional.
func fetch[Req, Resp any](ctx context.Context, v *view, part string, resp **Resp, call func(context.Context, *Req, ...grpc.CallOption) (*Resp, error), req *Req) {
	v.load(part, func() {
		var err error
		if *resp, err = call(ctx, req); err != nil && part != "" {
			v.fail(part, err)
		}
	})
}

// fetchOrDefer is like fetch, but leaves a slow part to the first update.
func fetchOrDefer[Req, Resp any](ctx context.Context, v *view, part string, resp **Resp, call func(context.Context, *Req, ...grpc.CallOption) (*Resp, error), req *Req) {
	if v.canWait || v.Health != "" {
		fetch(ctx, v, part, resp, call, req)
		return
	}
	v.load(part, func() {
		ctx, cancel := context.WithDeadline(ctx, v.Now.Add(patience))
		defer cancel()
		switch answer, err := call(ctx, req); {
		case time.Since(v.Now) >= patience: // an answer may blame the broker for the deadline
			v.mu.Lock()
			defer v.mu.Unlock()
			v.deferred = append(v.deferred, part)
		case err != nil:
			v.fail(part, err)
		default:
			*resp = answer
		}
	})
}

// Deferred names the parts that the first update adds, or returns "".
func (v *view) Deferred() string {
	if len(v.deferred) == 0 {
		return ""
	}
	return enumerate(slices.Sorted(slices.Values(v.deferred)))
}

func (v *view) fail(part string, err error) {
	reason := status.Convert(err).Message()
	switch code := status.Code(err); {
	case code == codes.DeadlineExceeded && v.Health != "":
		reason = v.Health
	case code == codes.DeadlineExceeded:
		reason = "kcoord needs more time to answer"
	case code == codes.Unimplemented:
		reason = "the quorum's leader runs an older release of kcoord"
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.failures[reason] = append(v.failures[reason], part)
}

// Failures returns a sentence for each reason why parts of the view are missing.
func (v *view) Failures() (sentences []string) {
	for _, reason := range slices.Sorted(maps.Keys(v.failures)) {
		parts := slices.Compact(slices.Sorted(slices.Values(v.failures[reason])))
		sentences = append(sentences, fmt.Sprintf("Cannot show %s: %s.", enumerate(parts), reason))
	}
	return sentences
}

// Param returns a parameter of the URL. Protobuf refuses invalid UTF-8, so it is replaced, as in the names from clients.
func (v *view) Param(name string) string { return strings.ToValidUTF8(v.query.Get(name), "\uFFFD") }

// With returns a link to this view with other parameters, given as names and values. An empty value removes its
// parameter.
func (v *view) With(pairs ...any) string {
	query := maps.Clone(v.query)
	for pair := range slices.Chunk(pairs, 2) {
		name, value := fmt.Sprint(pair[0]), fmt.Sprint(pair[1])
		if query.Set(name, value); value == "" {
			query.Del(name)
		}
	}
	return "?" + query.Encode()
}

// Ago returns the time since a time in milliseconds, such as "3 min".
func (v *view) Ago(ms int64) string { return duration(max(v.Now.Sub(time.UnixMilli(ms)), 0)) }

// Command returns a command for this kcoord. The format and the values are those of shell.Command.
func (v *view) Command(format string, values ...any) string {
	switch {
	case v.hasTLS:
		return shell.Command(format+" --admin %s --tls", append(values, v.admin)...)
	case v.admin != cli.DefaultAdmin:
		return shell.Command(format+" --admin %s", append(values, v.admin)...)
	}
	return shell.Command(format, values...)
}

// addressFor returns the address at which the sender of a request reaches the admin API.
func (a Access) addressFor(r *http.Request) string {
	host := a.Host
	if a.Address.Addr().Unmap().IsUnspecified() {
		host = hostOf(r)
	}
	return net.JoinHostPort(host, strconv.Itoa(int(a.Address.Port())))
}

const rowsPerPage = 25

// pager divides a list into pages.
type pager struct {
	First, Last, Total int    // the first item is 1
	Previous, Next     string // links; "" if there is no such page
}

// pageNumber returns the requested page of a list. The first one is 1.
func (v *view) pageNumber(param string) int {
	n, _ := strconv.Atoi(v.Param(param))
	return min(max(n, 1), 1_000_000)
}

// pager returns the requested page of a list, or the last one if the list has become shorter.
func (v *view) pager(param string, total, size int) pager {
	pages := max((total+size-1)/size, 1)
	n := min(v.pageNumber(param), pages)
	p := pager{First: (n-1)*size + 1, Last: min(n*size, total), Total: total}
	if n > 1 {
		p.Previous = v.With(param, n-1)
	}
	if n < pages {
		p.Next = v.With(param, n+1)
	}
	return p
}

// paged is one page of a list.
type paged[T any] struct {
	pager
	Items []T
}

func pageOf[T any](v *view, param string, all []T, size int) paged[T] {
	p := v.pager(param, len(all), size)
	return paged[T]{p, all[p.First-1 : p.Last]}
}

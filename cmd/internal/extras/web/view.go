package web

import (
	"context"
	"crypto/tls"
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
	"github.com/kcoord/kcoord/cmd/internal/server/httpaccess"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// view is the state of one HTTP request for a page. The data of each template embeds it.
type view struct {
	Name, Title      string
	Node             *adminpb.DescribeNodeResponse
	Now              time.Time
	Zone             *time.Location
	Health           string // the result of Options.Health
	NeedsToken       bool   // commands need KCOORD_TOKEN
	NeedsCertificate bool   // commands need KCOORD_TLS_CERT

	api        cli.API
	query      url.Values
	isUpdate   bool   // the page's JavaScript has sent the request
	canWait    bool   // isUpdate is set, or the visitor has chosen to wait for slow data
	adminFlags string // the flags that connect a command to this kcoord
	status     int    // the HTTP status code of the response

	calls    sync.WaitGroup // see fetch
	mu       sync.Mutex
	failures map[string][]string // the missing parts of the view, by reason
	deferred []string            // the parts that were too slow; the page's first update loads them
}

func (p *Page) newView(r *http.Request, name string, node *adminpb.DescribeNodeResponse) *view {
	isUpdate := r.Header.Get("Kcoord-Update") != ""
	return &view{
		Name: name, Node: node, Now: time.Now(), Zone: zoneOf(r), Health: p.Health(), NeedsToken: p.Access.Tokens != nil && !p.Access.AdmitsOperators(),
		api: p.api, query: r.URL.Query(), isUpdate: isUpdate, canWait: isUpdate || r.URL.Query().Has("wait"),
		NeedsCertificate: p.Access.NeedsCertificates() && (p.Access.Tokens == nil || p.Access.TLS.ClientAuth == tls.RequireAndVerifyClientCert),
		adminFlags:       flagsFor(p.Access, r), status: http.StatusOK, failures: map[string][]string{},
	}
}

const (
	// patience is how long the server waits for data before it sends a view. The page's first update then loads the missing
	// parts.
	patience = 300 * time.Millisecond
	// updateTimeout is long enough for the admin API to time out first and give the reason.
	updateTimeout = 8 * time.Second
)

// timeout returns how long the view waits for its data. Parts that take longer are left out of the view.
func (v *view) timeout() time.Duration {
	if v.canWait {
		return updateTimeout
	}
	return patience
}

// fetch calls the admin API in the background. After v.calls.Wait, *resp is the response. If the call is slow, fails or
// panics, *resp is unchanged, and the view names the missing part.
func fetch[Req, Resp any](ctx context.Context, v *view, part string, resp **Resp, call func(context.Context, *Req, ...grpc.CallOption) (*Resp, error), req *Req) {
	v.calls.Go(func() {
		var answer *Resp
		err := panics.Try(func() (err error) {
			answer, err = call(ctx, req)
			return err
		})
		switch {
		case !v.canWait && time.Since(v.Now) >= patience: // the view's time is up: ignore the answer, because it may blame the broker for the view's own timeout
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

// accept wraps a call of the admin API, so that an error with the given code does not count as a failure. For such an error, the
// wrapper returns a nil response, and stores the error's text in *message.
func accept[Req, Resp any](code codes.Code, message *string, call func(context.Context, *Req, ...grpc.CallOption) (*Resp, error)) func(context.Context, *Req, ...grpc.CallOption) (*Resp, error) {
	return func(ctx context.Context, req *Req, _ ...grpc.CallOption) (*Resp, error) {
		resp, err := call(ctx, req)
		if status.Code(err) == code {
			*message, err = status.Convert(err).Message(), nil
		}
		return resp, err
	}
}

// IsComplete reports whether the view has all of its parts.
func (v *view) IsComplete() bool { return len(v.deferred)+len(v.failures) == 0 }

// Deferred names the parts of the view that were too slow for the first response, or returns "". The page's first update loads
// them.
func (v *view) Deferred() string {
	if len(v.deferred) == 0 {
		return ""
	}
	return enumerate(slices.Compact(slices.Sorted(slices.Values(v.deferred))))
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
		sentences = append(sentences, fmt.Sprintf("Cannot show %s: %s.", enumerate(parts), v.Advice(reason)))
	}
	return sentences
}

// Param returns a query parameter of the URL. It replaces invalid UTF-8, which Protobuf would refuse. Names that come from
// clients get the same replacement.
func (v *view) Param(name string) string { return strings.ToValidUTF8(v.query.Get(name), "\uFFFD") }

// typed returns a parameter that comes from a text field. Pasted names often have spaces around them.
func (v *view) typed(name string) string { return strings.TrimSpace(v.Param(name)) }

// With returns a link to this view with some query parameters changed. The arguments alternate between names and values. An empty
// value removes its parameter.
func (v *view) With(pairs ...any) string {
	query := maps.Clone(v.query)
	for pair := range slices.Chunk(pairs, 2) {
		name, value := fmt.Sprint(pair[0]), fmt.Sprint(pair[1])
		query.Set(name, value)
		if value == "" {
			query.Del(name)
		}
	}
	return "?" + query.Encode()
}

// Ago formats how long ago a time was, such as "3 min". The time is in Unix milliseconds.
func (v *view) Ago(ms int64) string { return duration(max(v.Now.Sub(time.UnixMilli(ms)), 0)) }

// Command formats a shell command like shell.Command, with the flags that connect it to this kcoord's admin API.
func (v *view) Command(format string, values ...any) string {
	return v.Advice(shell.Command(format, values...))
}

// Advice adds the flags that connect a command to this kcoord to each command in a text.
func (v *view) Advice(text string) string { return cli.AddFlags(text, v.adminFlags) }

// flagsFor returns the value of view.adminFlags. With TLS, the flags include the fingerprint of kcoord's certificate, because the
// page cannot know the path of the visitor's CA file.
func flagsFor(a httpaccess.Access, r *http.Request) string {
	switch address := addressFor(a, r); {
	case a.TLS != nil:
		return shell.Command("--admin %s --tls-fingerprint %s", address, cli.Fingerprint(a.Certificate()))
	case address != cli.DefaultAdmin, address != cli.InstalledAdmin(): // the visitor may be unable to read the installed settings
		return shell.Command("--admin %s", address)
	}
	return ""
}

// addressFor returns the address at which the sender of a request reaches the admin API.
func addressFor(a httpaccess.Access, r *http.Request) string {
	host := a.Host
	if a.Address.Addr().Unmap().IsUnspecified() {
		host = httpaccess.HostOf(r)
	}
	return net.JoinHostPort(host, strconv.Itoa(int(a.Address.Port())))
}

const (
	rowsPerPage   = 25
	topicsPerPage = 10
)

// pager divides a list into pages.
type pager struct {
	First, Last, Total int    // the first item is 1
	Previous, Next     string // links; "" if there is no such page
}

// anchors maps a list's pagination parameter to the list's HTML anchor. Only lists that may begin far down in their view need an
// entry.
var anchors = map[string]string{"page": "#groups", "topics": "#topics", "partitions": "#partitions", "members": "#members", "checks": "#refusals"}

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
		p.Previous = v.With(param, n-1) + anchors[param]
	}
	if n < pages {
		p.Next = v.With(param, n+1) + anchors[param]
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

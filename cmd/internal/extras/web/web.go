package web

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"html/template"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/server/httpaccess"
	"github.com/kcoord/kcoord/internal/panics"
)

//go:embed templates static/page.css static/page.js static/icon.svg
var files embed.FS

// templates are parsed on first use, so that they delay neither the start nor kcoord's commands.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(functions).ParseFS(files, "templates/*.html"))
})

// Options configures a Page.
type Options struct {
	Admin  grpc.ClientConnInterface // from admin.Server.InProcess
	Access httpaccess.Access
	// Status returns the problems that need attention. It must have its own timeout, because its context may have none.
	Status func(context.Context) (*adminpb.DescribeStatusResponse, error)
	// Health returns what /readyz reports about this node, or "" if all is well.
	Health func() string
}

// Page serves the views and their files.
type Page struct {
	Options
	api     cli.API
	renders chan struct{} // one element for each view in flight
	plans   *plans
}

const (
	maxRenders = 16
	// renderWait is how long a request waits for its turn if maxRenders views are being rendered. Then it fails with errBusy.
	renderWait = time.Second
)

var errBusy = errors.New("kcoord is serving too many views of its page: try again")

// New returns a page. Call Close to end its work in the background.
func New(o Options) *Page {
	return &Page{Options: o, renders: make(chan struct{}, maxRenders), plans: newPlans(), api: cli.NewAPI(o.Admin)}
}

// Close cancels the downgrade plan that is being computed.
func (p *Page) Close() { p.plans.cancel() }

// Register adds the routes of the page. All their URLs are in the same directory, so that links can be relative.
func (p *Page) Register(mux *http.ServeMux) {
	mux.Handle("GET /{$}", p.view("now", p.loadNow))
	mux.Handle("GET /group", p.view("group", loadGroup))
	mux.Handle("GET /records", p.view("records", loadRecords))
	mux.Handle("GET /events", p.view("events", loadFeed))
	mux.Handle("GET /transactions", p.view("transactions", loadTransactions))
	mux.Handle("GET /versions", p.view("versions", p.loadVersions))
	for name, contentType := range map[string]string{
		"page.css": "text/css; charset=utf-8", "page.js": "text/javascript; charset=utf-8", "icon.svg": "image/svg+xml",
	} {
		mux.Handle("GET /"+name, p.guard(func(w http.ResponseWriter, r *http.Request, _ *adminpb.DescribeNodeResponse) {
			w.Header().Set("Content-Type", contentType)
			http.ServeFileFS(w, r, files, "static/"+name)
		}))
	}
}

// view returns the handler of a view. The function load returns the data for the template of that name.
func (p *Page) view(name string, load func(context.Context, *view) any) http.Handler {
	return p.guard(func(w http.ResponseWriter, r *http.Request, node *adminpb.DescribeNodeResponse) {
		page, status, err := p.render(r, name, node, load)
		if err != nil {
			http.Error(w, err.Error(), status)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(status)
		_, _ = w.Write(page) // fails only if the browser has left
	})
}

func (p *Page) render(r *http.Request, name string, node *adminpb.DescribeNodeResponse, load func(context.Context, *view) any) (page []byte, status int, err error) {
	select {
	case p.renders <- struct{}{}:
		defer func() { <-p.renders }()
	case <-time.After(renderWait):
		return nil, http.StatusServiceUnavailable, errBusy
	}
	v := p.newView(r, name, node)
	ctx, cancel := context.WithTimeout(r.Context(), v.timeout())
	defer cancel()
	var out bytes.Buffer
	err = panics.Catch(func() {
		data := load(ctx, v)
		if v.Health != "" { // the problem may have ended while the calls waited, and the view must not show it above their answers
			v.Health = p.Health()
		}
		if err := templates().ExecuteTemplate(&out, name+".html", data); err != nil {
			panic(err) // ExecuteTemplate returns a panic in a template function as an error; handle it like any other panic
		}
	})
	if err != nil {
		return nil, http.StatusInternalServerError, err
	}
	return out.Bytes(), v.status, nil
}

package web

import (
	"net/http"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

var securityHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
	"Cache-Control":                "no-store",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
}

// guard serves the requests of visitors who may read the admin API. The context of such a request has their
// credentials.
func (p *Page) guard(serve func(http.ResponseWriter, *http.Request, *adminpb.DescribeNodeResponse)) http.Handler {
	guarded := p.Access.Guard("the page", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		node, err := p.api.DescribeNode(r.Context(), &adminpb.DescribeNodeRequest{})
		if err != nil {
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
			return
		}
		serve(w, r, node)
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range securityHeaders {
			w.Header().Set(name, value)
		}
		if !p.Access.Address.IsValid() {
			http.Error(w, "the page is off, because the admin API is off: start kcoord with --admin 127.0.0.1:9094", http.StatusForbidden)
			return
		}
		guarded.ServeHTTP(w, r)
	})
}

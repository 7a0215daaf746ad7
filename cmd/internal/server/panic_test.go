package server

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

func TestPanicsOnTheHTTPPort(t *testing.T) {
	panicstest.Expect(t, 1, 1)
	mux := http.NewServeMux()
	mux.HandleFunc("/handler", func(http.ResponseWriter, *http.Request) { panic("bug") })
	mux.HandleFunc("/coordinator", func(http.ResponseWriter, *http.Request) { (*coordinator.Node)(nil).Stats() })
	s := httptest.NewServer(newHTTP(mux).Handler)
	defer s.Close()
	for _, path := range []string{"/handler", "/coordinator"} {
		if resp, err := s.Client().Get(s.URL + path); err == nil {
			resp.Body.Close()
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
}

func TestPanicOfTheCoordinatorInAScrape(t *testing.T) {
	panicstest.Expect(t, 0, 1)
	r := registry{prometheus.NewRegistry()}
	r.MustRegister(&coordinatorMetrics{(*coordinator.Node)(nil).Stats, nil})
	r.Gather()
}

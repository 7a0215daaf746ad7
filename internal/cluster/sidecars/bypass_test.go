package sidecars

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnserved(t *testing.T) {
	const internal = "INTERNAL://k1:9091,CONTROLLER://k1:9090,"
	for _, c := range []struct{ listeners, advertised, want string }{
		{internal + "CLIENT://127.0.0.1:19093", internal + "CLIENT://k1:9093", "[]"},
		{internal + "client://:9093, other://:9094", "", "[OTHER]"},
		{internal + "CLIENT://:9093,TOOLS://localhost:9099", "", "[]"},
		{internal + "CLIENT://:9093,PROXIED://127.0.0.1:9099", "CLIENT://k1:9093,PROXIED://proxy:9099", "[PROXIED]"},
		{"", "", "[]"},
	} {
		settings := map[string]string{listenersKey: c.listeners, advertisedKey: c.advertised, interBrokerKey: "INTERNAL", controllersKey: "OLD, controller"}
		if got := fmt.Sprint(Unserved(settings, []string{"k1:9093"})); got != c.want {
			t.Errorf("%s: got %s, want %s", c.listeners, got, c.want)
		}
	}
}

func TestTakeNeedsMovedBrokers(t *testing.T) {
	for name, c := range map[string]struct {
		listeners string // empty: they are unknown
		isDown    bool
		areTaken  bool
		want      string
	}{
		"moved":                 {listeners: "CLIENT://127.0.0.1:19093", areTaken: true},
		"moved and down":        {listeners: "CLIENT://localhost:19093", isDown: true},
		"moved and hidden":      {areTaken: true},
		"unmoved":               {listeners: "CLIENT://:9093", want: "has not moved"},
		"unmoved and hidden":    {want: "has not moved"},
		"a sidecar that died":   {listeners: "CLIENT://:9093", areTaken: true, want: "has not moved"},
		"open to the network":   {listeners: "CLIENT://:19093", areTaken: true, want: "has not moved"},
		"down, and never shown": {isDown: true, want: "is down"},
		"a second listener":     {listeners: "CLIENT://127.0.0.1:19093,OTHER://:9094", areTaken: true, want: "listener OTHER of broker 1"},
	} {
		f := Facts{
			Placement: Placement{Live: []int32{1}, Replicas: map[string][]int32{OffsetsTopic: {1}}},
			Sidecars:  map[int32][]string{1: {"k1:9093"}}, Shared: map[int32]SharedPorts{1: {[]string{"127.0.0.1:19093"}, c.areTaken}},
		}
		if c.isDown {
			f.Live = nil
		}
		if c.listeners != "" {
			advertised := "CLIENT://k1:9093," + strings.Join(strings.Split(c.listeners, ",")[1:], ",")
			f.Settings = map[int32]map[string]string{1: {listenersKey: c.listeners, advertisedKey: advertised}}
		}
		if err := f.CheckGroups(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		f.Shared = nil
		if err := f.CheckGroups(); err != nil {
			t.Errorf("%s, with a port of its own: %v", name, err)
		}
	}
}

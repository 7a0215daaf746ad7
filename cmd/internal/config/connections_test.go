package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestConnectionLimits(t *testing.T) {
	const overrides = "max.connections.per.ip.overrides="
	for lines, want := range map[string]string{
		"connections.max.idle.ms=-1":                      "idle -1ms",
		"connections.max.idle.ms=-9223372036854775808":    "idle -1ms",
		"connections.max.idle.ms=9223372036854775807":     "idle 2562047h",
		"connections.max.idle.ms=0":                       "or -1 for no limit",
		overrides + "a.example : 5 , ::1:7,[fe80::1]:0,":  "map[::1:7 a.example:5 fe80::1:0]",
		overrides + "a:1,a:2":                             "map[a:2]",
		overrides + "100":                                 "HOST:COUNT",
		overrides + "10.0.0.0/8:5":                        "HOST:COUNT",
		overrides + "a:many":                              "HOST:COUNT",
		"max.connections.per.ip=0":                        "lets no client connect",
		"max.connections.per.ip=0\n" + overrides + "a:10": "map[a:10]",
		"listener.name.plaintext.max.connections=3":       "all 2147483647, listener 2147483647", // it belongs to the broker
		"max.connections=5":                               "all 5, listener 2147483647",
	} {
		c, err := loadLines(t, lines)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("idle %v, %v, all %d, listener %d", c.MaxIdle, c.MaxConnectionsOfHost, c.MaxConnections, c.Listeners[0].MaxConnections)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", lines, got, want)
		}
	}
	if c := load(t, Sources{Flags: flags("listener.name.plaintext.max.connections=3")}); c.Listeners[0].MaxConnections != 3 || c.MaxConnections != maxInt32 {
		t.Errorf("the listener allows %d of %d connections", c.Listeners[0].MaxConnections, c.MaxConnections)
	}
}

package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestPorts(t *testing.T) {
	for setting, want := range map[string]string{
		"":                                       "map[] <nil>",
		"1=a:1":                                  "map[1:a:1] <nil>",
		"1=a:1, 22=[::1]:2":                      "map[1:a:1 22:[::1]:2] <nil>",
		"*=:9100":                                "map[] :9100",
		"1=0.0.0.0:1,*=a:9100":                   "map[1:0.0.0.0:1] a:9100",
		"1=a:0,2=a:0":                            "map[1:a:0 2:a:0] <nil>",
		"a:1":                                    "error",
		"x=a:1":                                  "error",
		"-1=a:1":                                 "error",
		"1=a":                                    "error",
		"1=a:65536":                              "error",
		"1=a:1,1=a:2":                            "error",
		"*=a:1,*=a:2":                            "error",
		"1=a:1,2=a:1":                            "error",
		"1=a:1,":                                 "error",
		"1=a:http":                               "error",
		strings.Repeat("9", 30) + "=127.0.0.1:1": "error",
	} {
		p, err := parsePorts(setting)
		got := fmt.Sprint(p.Nodes, " ", p.Rest)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", setting, got, want)
		}
		if err == nil && p.Empty() != (setting == "") {
			t.Errorf("%q: Empty returned %t", setting, p.Empty())
		}
	}
}

func TestContradictingAddresses(t *testing.T) {
	for name, tc := range map[string]struct {
		flags []string
		want  string
	}{
		"a sidecar with two brokers": {[]string{"upstream=a:1,b:2"},
			`config: upstream names several brokers, but a sidecar has only one: set gateway.listen to run a gateway`},
		"kcoord as its own broker": {[]string{"upstream=127.0.0.1:9092"},
			`config: listen and upstream are both 127.0.0.1:9092, but upstream must be the broker's address: choose another port with listen`},
		"only gateway.advertise": {[]string{"gateway.advertise=1=a:1"},
			`config: gateway.advertise has no effect without gateway.listen: set gateway.listen too`},
		"the same port twice": {[]string{"gateway.listen=1=127.0.0.1:9092"},
			`config: gateway.listen gives broker 1 the address 127.0.0.1:9092, but listen uses that port: choose another port for one of them`},
		"kcoord's port for all interfaces": {[]string{"listen=:9100", "gateway.listen=2=127.0.0.1:9100"},
			`config: gateway.listen gives broker 2 the address 127.0.0.1:9100, but listen uses that port: choose another port for one of them`},
		"broker 0 at kcoord's port": {[]string{"listen=0.0.0.0:9100", "gateway.listen=*=0.0.0.0:9100"},
			`config: gateway.listen gives broker 0 the address 0.0.0.0:9100, but listen uses that port: choose another port for one of them`},
		"another broker at the admin port": {[]string{"listen=127.0.0.1:9099", "admin=127.0.0.1:9107", "gateway.listen=*=0.0.0.0:9100"},
			`config: gateway.listen gives broker 7 the address 0.0.0.0:9107, but admin uses that port: choose another port for one of them`},
		"the port of a listed broker": {[]string{"gateway.listen=5=0.0.0.0:9101,*=0.0.0.0:9100"},
			`config: gateway.listen gives broker 1 the address 0.0.0.0:9101, but broker 5 uses that port: choose another port for one of them`},
		"one address for two brokers": {[]string{"gateway.listen=*=0.0.0.0:9100", "gateway.advertise=5=a:9101,*=a:9100"},
			`config: gateway.advertise gives broker 1 the address a:9101, but broker 5 uses that port: choose another port for one of them`},
		"broker 0 at another port":  {[]string{"listen=0.0.0.0:9100", "gateway.listen=0=0.0.0.0:9099,*=0.0.0.0:9100"}, `<nil>`},
		"another interface":         {[]string{"listen=127.0.0.1:9100", "gateway.listen=*=127.0.0.2:9100"}, `<nil>`},
		"a conflict with a high id": {[]string{"listen=0.0.0.0:9300", "gateway.listen=*=0.0.0.0:9100"}, `<nil>`},
		"free ports":                {[]string{"listen=127.0.0.1:0", "gateway.listen=0=127.0.0.1:0,1=127.0.0.1:0"}, `<nil>`},
		"not a list": {[]string{"gateway.listen=9092"},
			`config: gateway.listen = "9092" : must be a comma-separated list of ID=HOST:PORT, or empty; one ID can be *`},
		"not an address": {[]string{"upstream=a"}, `config: upstream = "a" : must be a comma-separated list of HOST:PORT, or empty`},
		"valid":          {[]string{"upstream=a:1, b:2", "gateway.listen=1=127.0.0.1:9101"}, `<nil>`},
	} {
		t.Run(name, func(t *testing.T) {
			var sources Sources
			for _, f := range tc.flags {
				key, value, _ := strings.Cut(f, "=")
				sources.Flags = append(sources.Flags, Setting{Key: key, Value: value})
			}
			if _, err := Load(sources); fmt.Sprint(err) != tc.want {
				t.Errorf("got  %v\nwant %s", err, tc.want)
			}
		})
	}
}

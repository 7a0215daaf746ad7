package config

import (
	"strings"
	"testing"
)

func TestDoubtfulValuesGetWarnings(t *testing.T) {
	for want, settings := range map[string][]string{
		"write a|b":       {"broker.groups=billing,shop", "broker.groups=billing | shop", "broker.transactional.ids=tx-{a,b}"},
		"write .*":        {"broker.groups=connect-*", "lag.rules=a=1h,test-*=ignore", "broker.transactional.ids=a.*|shop*"},
		"remove them":     {`broker.groups="connect-.*"`, "broker.groups=/connect-.*/"},
		"not a pattern":   {"legacy.clients.ids=app-*=deny", "transaction.offset.commit.legacy.groups=*=allow", "quorum.node.principals=User:*", "advertise=*.example:9092"},
		"use a semicolon": {"quorum.node.principals=User:CN=a, User:CN=b"},
		"expand variables": {
			"advertise=$HOSTNAME:9192", "advertise=$host:9192", "advertise=${HOSTNAME}:9192", "advertise=%COMPUTERNAME%:9192", "upstream=$(hostname):9093",
			"data=/var/lib/$USER", "cluster.id={{ id }}", "broker.groups=$GROUPS", "upstream.sasl.password=$PASSWORD",
		},
		"": {
			"broker.groups=.*", `broker.groups=^(a|b)*\d*[,* ]*x{1,3}\,\p{L}*$`, "advertise=[fe80::1%eth0]:9192", "legacy.clients.ids=a=deny,b=warn",
			"upstream.sasl.username=$ConnectionString", "upstream.sasl.password=a$BC{{", "quorum.node.principals=User:CN=a,O=b;User:CN=c",
		},
	} {
		for _, setting := range settings {
			key, value, _ := strings.Cut(setting, "=")
			c, err := Load(Sources{Flags: []Setting{{Key: key, Value: value, Source: "as --set"}}})
			got := strings.Join(c.Warnings, "\n")
			if err != nil || (got == "") != (want == "") || !strings.Contains(got, want) || got != "" && !strings.HasPrefix(got, key+" as --set ") {
				t.Errorf("%s: got %q, %v; want a warning with %q", setting, got, err, want)
			}
		}
	}
}

// TestYAMLValuesThatBeginWithStar checks that they need quotes, but do not stop a start.
func TestYAMLValuesThatBeginWithStar(t *testing.T) {
	save := func(text string) Sources {
		return Sources{YAML: write(t, t.TempDir(), "a.yaml", "upstream: kafka1:9093\n"+text)}
	}
	for text, where := range map[string]string{
		"gateway.listen: *=0.0.0.0:9200\n":           `line 2: the value after "gateway.listen:"`,
		"gateway:\n  listen: *=0.0.0.0:9200 # all\n": `line 3: the value after "listen:"`,
		"gateway.listen:\n- *=0.0.0.0:9200":          `line 3: the value after "-"`,
	} {
		sources, want := save(text), where+" begins with *: put it in quotes"
		expectRefusal(t, sources, want)
		sources.MustStart = true
		if c := load(t, sources); c.GatewayListen.Rest == nil || c.GatewayListen.Rest.Port != 9200 || !strings.Contains(strings.Join(c.Warnings, ""), want) {
			t.Errorf("%q: a start reads %v, with the warnings %q", text, c.GatewayListen, c.Warnings)
		}
	}
	sources := save("broker:\n  groups: *\n")
	sources.MustStart = true
	expectRefusal(t, sources, `broker.groups = "*"`)
}
